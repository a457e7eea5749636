//! A signed VEX statement lifts one vulnerability from one artifact, and nothing that a builder writes or replays does.

use quorate_base::time::{clock, rfc3339};
use quorate_client::Micros;
use quorate_gate::Gate;
use quorate_notary::{
    Advisory, Claim, ImportOptions, NotarizeOptions, PackageRange, Record, Release, Retractable,
};
use quorate_sigstore::PublicKey;
use rcgen::{KeyPair, PublicKeyData as _};
use serde_json::{Value, json};

use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, broken_rules, statement};

const HOUR: u64 = 3_600 * Micros::PER_SECOND;

/// `app` is the approved release `shop@1`, and the vulnerability `GHSA-1` covers its component.
struct Scene {
    fixture: Fixture,
    key: KeyPair,
    gate: Gate,
}

/// An attestation of `app` with one statement, which is made this long ago, and which `change` can alter.
fn vex(status: &str, ago: u64, change: impl FnOnce(&mut Value)) -> Value {
    let mut only = json!({
        "vulnerability": {"name": "CVE-2099-1"},
        "products": [{"@id": format!("pkg:generic/app@sha256%3A{}", artifact("app").all()[0].key())}],
        "status": status,
        "justification": "vulnerable_code_not_present",
        "timestamp": rfc3339(Micros::new(clock::now().get() - ago)),
    });
    change(&mut only);
    statement("app", "https://openvex.dev/ns/v0.2.0", &json!({"statements": [only]}))
}

fn grant(ago: u64) -> Value {
    vex("not_affected", ago, |_| {})
}

impl Scene {
    async fn new(is_approved: bool, change: impl FnOnce(&mut Advisory)) -> Self {
        let fixture = Fixture::new();
        let key = fixture.signer("sigstore").await.key;
        let release = Release::parse("shop@1").unwrap();
        let options = NotarizeOptions { release: Some(release.clone()), ..fixture.listing(COMPONENT) };
        fixture.notary.notarize(&artifact("app"), &options).await.unwrap();
        if is_approved {
            fixture
                .notary
                .approve_release(&release, &artifact("app"), &Claim::default(), false)
                .await
                .unwrap();
        }
        let mut advisory = Advisory {
            id: "GHSA-1".to_owned(),
            aliases: vec!["CVE-2099-1".to_owned()],
            modified: Micros::new(1),
            ranges: vec![PackageRange::parse("pkg:npm/left@*").unwrap().unwrap()],
            is_complete: true,
            is_vulnerability: true,
            ..Advisory::default()
        };
        change(&mut advisory);
        fixture.notary.import(&[advisory], ImportOptions::default()).await.unwrap();
        let id = PublicKey::from_der(&key.subject_public_key_info()).unwrap().id();
        let gate = fixture.gate(&format!("[[vex]]\nkeys = ['{id}']\nproducts = ['Shop']\nmax_age = '1d'"));
        Self { fixture, key, gate }
    }

    async fn usual() -> Self {
        Self::new(true, |_| {}).await
    }

    async fn passes(&self) -> bool {
        broken_rules(&self.gate, "app").await.is_empty()
    }

    async fn passes_with(&self, document: &Value) -> bool {
        self.fixture.store_signed(&self.key, document).await;
        self.passes().await
    }
}

#[tokio::test]
async fn a_statement_yields_to_a_later_one_in_any_order_of_storing() {
    let scene = Scene::usual().await;
    assert!(!scene.passes().await);
    assert!(scene.passes_with(&grant(5 * HOUR)).await);
    assert!(!broken_rules(&scene.fixture.gate(DEFAULTS), "app").await.is_empty());
    let explained = scene.gate.explain(&artifact("app"), "app").await.unwrap();
    assert!(explained.artifacts[0].advisories[0].exception.is_some());
    assert!(scene.passes_with(&vex("affected", 6 * HOUR, |_| {})).await);
    assert!(!scene.passes_with(&vex("affected", 3 * HOUR, |_| {})).await);
    assert!(!scene.passes_with(&grant(4 * HOUR)).await);
    assert!(scene.passes_with(&grant(2 * HOUR)).await);
    // A statement against the artifact needs no signature.
    scene.fixture.store_as("ci", &vex("under_investigation", HOUR, |_| {})).await;
    assert!(!scene.passes().await);
}

#[tokio::test]
async fn a_statement_counts_only_for_its_key_digest_advisory_component_and_time() {
    let other = format!("pkg:generic/app@sha256:{}", artifact("other").all()[0].key());
    let scene = Scene::usual().await;
    scene.fixture.store_as("ci", &grant(HOUR)).await;
    scene
        .fixture
        .store_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), &grant(HOUR))
        .await;
    assert!(!scene.passes().await);
    let subcomponent = |url| move |it: &mut Value| it["products"][0]["subcomponents"] = json!([{"@id": url}]);
    for useless in [
        grant(25 * HOUR),
        vex("not_affected", 9 * HOUR, |it| it["products"][0]["@id"] = json!(other)),
        vex("not_affected", 8 * HOUR, |it| it["products"][0]["@id"] = json!("pkg:generic/app")),
        vex("not_affected", 7 * HOUR, |it| it["vulnerability"]["name"] = json!("CVE-2099-2")),
        vex("not_affected", 6 * HOUR, |it| it["justification"] = json!("trust_me")),
        vex("not_affected", 5 * HOUR, subcomponent("pkg:npm/right@1.0.0")),
        vex("not_affected", 4 * HOUR, subcomponent("left")),
    ] {
        assert!(!scene.passes_with(&useless).await, "{useless}");
    }
    assert!(scene.passes_with(&vex("not_affected", 3 * HOUR, subcomponent(COMPONENT))).await);
    assert!(
        !scene
            .passes_with(&vex("not_affected", 0, |it| it["timestamp"] = json!("2999-01-01T00:00:00Z")))
            .await
    );
}

#[tokio::test]
async fn a_statement_overrides_only_an_imported_vulnerability_of_an_approved_release() {
    assert!(!Scene::new(false, |_| {}).await.passes_with(&grant(0)).await);
    assert!(!Scene::new(true, |malware| malware.is_vulnerability = false).await.passes_with(&grant(0)).await);
    assert!(
        !Scene::new(true, |it| it.aliases.push("CVE-2099-2".to_owned())).await.passes_with(&grant(0)).await
    );
    let under_its_id =
        Claim { attributes: vec![(Record::ADVISORY.to_owned(), "GHSA-1".to_owned())], ..Claim::default() };
    for (subject, claim) in
        [(COMPONENT, Claim::default()), (COMPONENT, under_its_id), ("app", Claim::default())]
    {
        let scene = Scene::usual().await;
        assert!(scene.passes_with(&grant(0)).await);
        scene.fixture.notary.untrust(&artifact(subject), &claim).await.unwrap();
        assert!(!scene.passes().await, "{subject} {claim:?}");
    }
}

#[tokio::test]
async fn removing_a_later_statement_does_not_revive_an_earlier_one() {
    let scene = Scene::usual().await;
    let earlier = grant(2 * HOUR);
    assert!(scene.passes_with(&earlier).await);
    scene.fixture.store_as("ci", &vex("affected", HOUR, |_| {})).await;
    scene.fixture.retract(Retractable::Author("ci".to_owned(), Micros::new(0))).await;
    assert!(!scene.passes().await);
    assert!(!scene.passes_with(&earlier).await);
    // Block time can be slightly ahead of the clock.
    let renewed = rfc3339(clock::from_now(std::time::Duration::from_secs(60)));
    assert!(scene.passes_with(&vex("not_affected", 0, |it| it["timestamp"] = json!(renewed))).await);
}
