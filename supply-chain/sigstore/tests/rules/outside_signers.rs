//! Signers whose bundles a trusted root proves, and what their untrust affects.

use quorate_client::{LogIndex, Micros, Transaction};
use quorate_core::hash::sha256;
use quorate_memory::MemoryCluster;
use quorate_notary::{Artifact, NotarizeOptions, Notary, Requirements, Verdict};
use quorate_sigstore::{
    Attestations, Error, Log, RootId, Rule, Search, Setup, SignerId, SignerRegistry, Signers, authenticate,
};
use rcgen::KeyPair;
use serde_json::{Value, json};

use crate::support::{self, ALL_TIMES, Fixture, parse_bundle, replay};
use crate::vendor::{DAY, ISSUER, Signature, Vendor, WORKFLOW, document, now_secs};

pub(crate) const PROVENANCE: &str = "https://slsa.dev/provenance/v1";
const REGISTERED: &str = "registered as vendor";

/// A cluster without a log, in which [`WORKFLOW`] is registered as `vendor`.
pub(crate) struct Consumer {
    pub(crate) cluster: MemoryCluster,
    pub(crate) registry: SignerRegistry,
    pub(crate) vendor: Vendor,
}

fn digest(name: &str) -> String {
    sha256(&[name.as_bytes()]).to_string()
}

fn days_ago(days: u64) -> u64 {
    now_secs() - days * DAY
}

fn allow(signers: &mut Signers, name: &str, vendor: &Vendor, pattern: &str) {
    let rule = vendor.rule(signers, pattern);
    signers.allow(name, &rule).unwrap();
}

impl Consumer {
    pub(crate) async fn new() -> Self {
        let cluster = MemoryCluster::new();
        let registry = SignerRegistry::create(&cluster.client(), Log::DEFAULT_LEDGER).await.unwrap();
        let consumer = Self { cluster, registry, vendor: Vendor::new() };
        consumer.change(|signers| allow(signers, "vendor", &consumer.vendor, WORKFLOW)).await;
        consumer
    }

    async fn change(&self, change: impl Fn(&mut Signers)) -> Signers {
        let change = |signers: &mut Signers| {
            change(signers);
            Ok(())
        };
        self.registry.change_signers(change).await.unwrap()
    }

    async fn untrust(&self, signer: &SignerId, since_secs: u64) {
        self.change(|it| it.untrust(signer, Micros::from_secs(since_secs).unwrap()).unwrap()).await;
    }

    async fn attestations(&self) -> Attestations {
        Attestations::open(self.cluster.ledger().await, Some(self.registry.clone())).await.unwrap()
    }

    pub(crate) async fn store(&self, bundle: &Value) {
        let store = self.attestations().await;
        store.store(&store.verify(document(bundle), &[]).await.unwrap()).await.unwrap();
    }

    /// The status of the signer of the only stored attestation of `name`.
    async fn standing(&self, name: &str) -> String {
        let listed = self.attestations().await.list(&[digest(name)]).await.unwrap().remove(0);
        listed.verified.unwrap().signers[0].standing.to_string()
    }

    async fn verdict(&self, name: &str, bundle: &Value) -> Result<Verdict, Error> {
        let bundles = [self.registry.verify_bundle(&parse_bundle(bundle)).await?];
        let notary = Notary::new(self.cluster.ledger().await);
        let artifacts = vec![Artifact::from_hash(sha256(&[name.as_bytes()]))].into();
        let result = authenticate(&notary, &artifacts, &Requirements::default(), &bundles, &[]).await?;
        Ok(result.findings[0].assessment.verdict)
    }
}

#[tokio::test]
async fn an_old_bundle_counts_only_with_the_proof_of_its_rules_own_root() {
    let consumer = Consumer::new().await;
    let other = Vendor::new();
    consumer.change(|signers| allow(signers, "other", &other, "https://other.example/*")).await;
    let good = consumer.vendor.sign("good", PROVENANCE, days_ago(30));
    consumer.store(&good).await;
    assert_eq!(consumer.standing("good").await, REGISTERED);
    assert_eq!(consumer.verdict("good", &good).await.unwrap(), Verdict::Trusted);
    assert_eq!(consumer.verdict("another", &good).await.unwrap(), Verdict::Unknown);

    // Its certificate is still valid, which would be enough for a rule with only the authority.
    let mut stripped = consumer.vendor.sign("stripped", PROVENANCE, now_secs());
    stripped["verificationMaterial"]["tlogEntries"] = json!([]);
    let foreign = other.sign("foreign", PROVENANCE, days_ago(30));
    let future = consumer.vendor.sign("future", PROVENANCE, now_secs() + DAY);
    for (name, bundle, words) in [
        ("stripped", stripped, "no entry"),
        ("foreign", foreign, "no entry"),
        ("future", future, "later than"),
    ] {
        consumer.store(&bundle).await;
        let standing = consumer.standing(name).await;
        assert!(standing.starts_with("not registered") && standing.contains(words), "{standing}");
        assert_eq!(consumer.verdict(name, &bundle).await.unwrap(), Verdict::OtherAuthor);
    }

    let mut altered = good.clone();
    altered["dsseEnvelope"]["payload"] = Signature::new("altered", PROVENANCE).envelope()["payload"].clone();
    assert!(matches!(consumer.verdict("altered", &altered).await, Err(Error::Unverified(_))));

    consumer.change(|signers| signers.remove("vendor").unwrap()).await;
    assert_eq!(consumer.standing("good").await, "not registered");
    assert!(matches!(consumer.verdict("good", &good).await, Err(Error::SignerRefused(_))));
}

#[tokio::test]
async fn only_the_expiry_of_a_short_lived_certificate_keeps_a_bundle_clear_of_an_untrust() {
    let consumer = Consumer::new().await;
    let vendor = &consumer.vendor;
    let since = days_ago(10);
    let mut long_lived = Signature::new("long-lived", PROVENANCE);
    vendor.certify(&mut long_lived, days_ago(30), |it| it.not_after += std::time::Duration::from_secs(DAY));
    let by_key = Signature::new("by-key", PROVENANCE);
    consumer
        .change(|signers| {
            let rule = Rule::outside_key(&by_key.public_key(), signers.add_root(&vendor.root()).unwrap());
            signers.rotate("vendor", &rule).unwrap();
        })
        .await;
    let bundles = [
        ("before", vendor.sign("before", PROVENANCE, days_ago(30))),
        ("straddling", vendor.sign("straddling", PROVENANCE, since - 60)),
        ("after", vendor.sign("after", PROVENANCE, days_ago(5))),
        ("long-lived", vendor.log(&long_lived, days_ago(30) + 60)),
        ("by-key", vendor.log(&by_key, days_ago(30))),
    ];
    for (_, bundle) in &bundles {
        consumer.store(bundle).await;
    }
    let expect_trusted = async |trusted: &[&str]| {
        for (name, bundle) in &bundles {
            let (standing, verdict) = match trusted.contains(name) {
                true => (REGISTERED, Verdict::Trusted),
                false => ("untrusted", Verdict::Untrusted),
            };
            assert!(consumer.standing(name).await.starts_with(standing), "{name}");
            assert_eq!(consumer.verdict(name, bundle).await.unwrap(), verdict, "{name}");
        }
    };
    expect_trusted(&bundles.each_ref().map(|(name, _)| *name)).await;

    let identity = SignerId::identity(WORKFLOW);
    consumer.untrust(&identity, since).await;
    consumer.untrust(&SignerId::key(by_key.public_key().id()), since).await;
    expect_trusted(&["before"]).await;
    let exposure = consumer.attestations().await.exposure(&identity, &[]).await.unwrap();
    let mut affected = ["straddling", "after", "long-lived"].map(digest);
    affected.sort();
    assert_eq!(exposure.artifacts.into_iter().map(|it| it.digest).collect::<Vec<_>>(), affected);

    consumer.untrust(&identity, 0).await;
    expect_trusted(&[]).await;
}

#[tokio::test]
async fn a_root_is_stored_once_and_updated_for_all_its_rules() {
    let mut consumer = Consumer::new().await;
    let signers =
        consumer.change(|it| allow(it, "wide", &consumer.vendor, "https://git.example/vendor/*")).await;
    assert_eq!(json!(signers)["roots"].as_object().unwrap().len(), 1);
    consumer.store(&consumer.vendor.sign("old", PROVENANCE, days_ago(30))).await;
    let old_root = consumer.vendor.root();
    consumer.vendor.log_key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    consumer.store(&consumer.vendor.sign("new", PROVENANCE, days_ago(1))).await;
    assert!(consumer.standing("new").await.starts_with("not registered"));

    let both = [old_root, consumer.vendor.root()].concat();
    consumer.change(|it| it.update_root(RootId(1), &both).unwrap()).await;
    for name in ["old", "new"] {
        assert_eq!(consumer.standing(name).await, "registered as vendor, wide");
    }
    let mut signers = consumer.change(|it| it.update_root(RootId(1), &consumer.vendor.root()).unwrap()).await;
    assert!(consumer.standing("old").await.starts_with("not registered"));
    assert!(signers.update_root(RootId(2), &both).is_err());

    // Without these rules, earlier releases can read the signers again.
    signers.remove("vendor").unwrap();
    assert_eq!(signers.roots().len(), 1);
    signers.remove("wide").unwrap();
    assert_eq!(json!(signers), json!({"rules": {}, "untrusted": {}}));
}

#[tokio::test]
async fn a_reconciliation_repeats_restrictions_of_outside_signers_but_trusts_no_new_root() {
    let consumer = Consumer::new().await;
    let bundle = consumer.vendor.sign("app", PROVENANCE, days_ago(30));
    let restored = consumer.registry.signers().await.unwrap();
    let next = Vendor::new();
    let extended = [consumer.vendor.root(), next.root()].concat();
    let narrow = |signers: &mut Signers| {
        let rule = consumer.vendor.rule(signers, WORKFLOW).with_source(None, Some("refs/tags/*"))?;
        signers.replace("vendor", &rule)
    };
    type Change<'a> = &'a dyn Fn(&mut Signers) -> Result<(), Error>;
    let lost: [(Change<'_>, Option<Verdict>); 5] = [
        (&|it| it.untrust(&SignerId::identity(WORKFLOW), Micros::new(0)), Some(Verdict::Untrusted)),
        (&|it| it.remove("vendor"), None),
        (&narrow, None),
        (&|it| it.update_root(RootId(1), &next.root()), Some(Verdict::OtherAuthor)),
        (&|it| it.update_root(RootId(1), &extended), Some(Verdict::Trusted)),
    ];
    for (change, verdict) in lost {
        let mut revisions = [restored.clone(), restored.clone()];
        change(&mut revisions[1]).unwrap();
        let mut reconciled = restored.clone();
        assert_eq!(reconciled.restrict_as(&revisions).is_empty(), verdict == Some(Verdict::Trusted));
        assert_eq!(reconciled.restrict_as(&revisions), [""; 0]);
        consumer.change(|signers| signers.clone_from(&reconciled)).await;
        assert_eq!(consumer.verdict("app", &bundle).await.ok(), verdict);
        let by_next = next.sign("app", PROVENANCE, days_ago(1));
        assert_ne!(consumer.verdict("app", &by_next).await.ok(), Some(Verdict::Trusted));
    }
}

#[tokio::test]
async fn a_later_log_keeps_the_outside_signers_and_takes_no_entries_from_them() {
    let consumer = Consumer::new().await;
    let key = support::Key::generate();
    let signers =
        consumer.change(|it| it.allow("keyed", &Rule::outside_key(&key.public(), RootId(1))).unwrap()).await;
    let client = consumer.cluster.client();
    let directory = tempfile::tempdir().unwrap();
    let setup =
        Setup { url: "https://log.example".into(), directory: directory.path().into(), ..Setup::default() };
    let log = setup.run(&client, Log::DEFAULT_LEDGER).await.unwrap();
    assert_eq!(log.signers().await.unwrap(), signers);
    assert!(log.is_sealed().await.unwrap());
    replay(&client.ledger(Log::DEFAULT_LEDGER), LogIndex::new(0)).await.unwrap();

    let log_key = std::fs::read(directory.path().join(Setup::KEY)).unwrap();
    let log_key = quorate_sigstore::SecretKey::from_pem(&log_key).unwrap();
    let refusal =
        quorate_sigstore::Sequencer::start(log, log_key).unwrap().submit(key.submission("app")).await;
    assert!(matches!(*refusal.unwrap_err(), Error::SignerRefused(_)));
}

#[tokio::test]
async fn an_identity_counts_only_if_no_stricter_signer_refuses_the_signature() {
    let consumer = Consumer::new().await;
    let bundle = consumer.vendor.sign("app", PROVENANCE, now_secs());
    let names = async || {
        let attestation = consumer.attestations().await.verify(document(&bundle), &[]).await.unwrap();
        attestation.signers[0].names().map(str::to_owned).collect::<Vec<_>>()
    };
    let other = Vendor::new();
    consumer.change(|signers| allow(signers, "anyone", &other, "*")).await;
    assert_eq!(names().await, ["vendor", WORKFLOW]);
    let add_strict = |signers: &mut Signers| {
        let rule = consumer.vendor.rule(signers, WORKFLOW).with_source(None, Some("refs/tags/*")).unwrap();
        signers.allow("releases", &rule).unwrap();
    };
    consumer.change(add_strict).await;
    assert_eq!(names().await, ["vendor"]);
}

#[tokio::test]
async fn a_proof_does_not_make_an_approval_for_a_rule_without_that_root() {
    let consumer = Consumer::new().await;
    let local = Rule::identity(WORKFLOW, ISSUER, consumer.vendor.authority_pem().as_bytes()).unwrap();
    consumer.change(|signers| signers.allow("local", &local).unwrap()).await;
    let bundle = consumer.vendor.sign("app", PROVENANCE, now_secs());
    let attestation = consumer.attestations().await.verify(document(&bundle), &[]).await.unwrap();
    assert_eq!(attestation.signers[0].standing.names(), ["local", "vendor"]);
    assert_eq!(attestation.approval(&[]).unwrap().0[0].standing.names(), ["vendor"]);
}

#[tokio::test]
async fn an_untrust_resolves_entries_to_artifacts_and_names_what_it_cannot() {
    let fixture = Fixture::new().await;
    let ledger = fixture.cluster.ledger().await;
    let sequencer = fixture.sequencer();
    let key = &fixture.release;
    let statement = |name| support::statement(&[digest(name)]);
    let messages =
        ["recorded".to_owned(), "unrecorded".to_owned(), support::signed_message(&statement("attested"))];
    for message in messages {
        sequencer.submit(key.submission(&message)).await.unwrap();
    }
    let recorded = vec![Artifact::from_hash(sha256(&[b"recorded"]))].into();
    Notary::new(ledger.clone()).notarize(&recorded, &NotarizeOptions::default()).await.unwrap();
    fixture.log.change_signers(|it| it.untrust(&key.id(), Micros::new(0))).await.unwrap();
    let store = Attestations::open(ledger.clone(), Some(fixture.log.clone().into())).await.unwrap();
    let stranger = support::Key::generate();
    let mut hashes = Vec::new();
    for (by, name) in [(key, "deleted"), (key, "attested"), (key, "unlogged"), (&stranger, "unrelated")] {
        let attestation =
            store.verify(document(&by.envelope(&statement(name))), &[by.public()]).await.unwrap();
        store.store(&attestation).await.unwrap();
        hashes.push(attestation.sha256.to_string());
    }
    ledger
        .commit(Transaction::new().delete(format!("attestation/{}/{}", digest("deleted"), hashes[0])))
        .await
        .unwrap();

    let entries = fixture.log.search(&Search::Signer(key.id()), ALL_TIMES).await.unwrap();
    let exposure = store.exposure(&key.id(), &entries).await.unwrap();
    let found: Vec<_> =
        exposure.artifacts.iter().map(|it| (it.digest.clone(), it.log_entry.as_deref())).collect();
    let mut expected =
        [(digest("recorded"), Some("0")), (digest("attested"), Some("2")), (digest("unlogged"), None)];
    expected.sort();
    assert_eq!(found, expected);
    assert_eq!(exposure.unresolved, [1]);
    assert_eq!(exposure.unreadable.into_keys().collect::<Vec<_>>(), hashes[..1]);
}
