//! An OpenVEX document denies an advisory only where an exception with a justification is in force.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_core::hash::{Hash, sha256};
use quorate_mirror::NoVex;
use quorate_notary::rule::Justification;
use quorate_notary::{
    Advisory, Artifact, Grounds, Identity, ImportOptions, Kind, NotarizeOptions, PackageRange,
};
use serde_json::{Value, json};

use crate::impact::sbom;
use crate::sample::Sample;

const JUSTIFIED: Grounds<'_> =
    Grounds { reason: "never called", justification: Some(Justification::VulnerableCodeNotInExecutePath) };

impl Sample {
    async fn exempt_with(&self, artifact: &Artifact, grounds: Grounds<'_>) {
        let expires = clock::from_now(Duration::from_secs(200));
        self.notary().exempt(artifact, "A", expires, grounds).await.unwrap();
    }

    async fn vex(&self) -> Result<Value, NoVex> {
        self.impact(&[]).await.to_openvex("Example Ltd", 1_800_000_000)
    }

    /// The product without its version, and the status, of each statement.
    async fn statements(&self) -> Vec<String> {
        let document = self.vex().await.unwrap();
        let line = |it: &Value| {
            let (product, _) = it["products"][0]["@id"].as_str().unwrap().split_once('@').unwrap();
            format!("{product} {}", it["status"].as_str().unwrap())
        };
        let mut lines: Vec<_> = document["statements"].as_array().unwrap().iter().map(line).collect();
        lines.sort();
        lines
    }

    /// The digests that any statement calls not affected.
    async fn denied(&self) -> BTreeSet<String> {
        let document = self.vex().await.unwrap();
        let denials =
            document["statements"].as_array().unwrap().iter().filter(|it| it["status"] == "not_affected");
        denials.map(|it| it["products"][0]["hashes"]["sha-256"].as_str().unwrap().to_owned()).collect()
    }

    async fn build_image(&self, name: &str, manifest: Hash) -> Artifact {
        let image = Artifact {
            aliases: vec![Identity::Digest(manifest)],
            manifests: vec![manifest],
            ..Artifact::new(
                format!("registry://r.example:5000/team/{name}:1.0"),
                Kind::Image,
                sha256(&[name.as_bytes()]),
            )
        };
        fs::write(self.path("sbom"), sbom(&["pkg:npm/a@1.0.0"]).to_string()).unwrap();
        let options = NotarizeOptions { sboms: vec![self.path("sbom")], ..NotarizeOptions::default() };
        self.notary().notarize(&vec![image.clone()].into(), &options).await.unwrap();
        image
    }
}

#[tokio::test]
async fn only_a_justified_exception_in_force_states_not_affected() {
    let mut sample = Sample::empty().await;
    let app = sample.build("My App.tar", Some(sbom(&["pkg:npm/a@1.0.0", "pkg:npm/b@1.0.0"]))).await;
    let risky = sample.build("risky", Some(sbom(&["pkg:npm/a@1.0.0"]))).await;
    sample.build("vague", Some(sbom(&["pkg:npm/a"]))).await;
    sample.untrust("pkg:npm/b@1.0.0", None).await;
    assert_eq!(sample.vex().await, Err(NoVex::Empty), "an untrust of one version is not an advisory");

    sample.untrust("pkg:npm/a@<2.0.0", Some("A")).await;
    sample.exempt_with(&app, JUSTIFIED).await;
    sample.exempt_with(&risky, "a secret plan".into()).await;
    let others = ["pkg:generic/risky affected", "pkg:generic/vague under_investigation"];
    assert_eq!(sample.statements().await, ["pkg:generic/my%20app.tar not_affected", others[0], others[1]]);
    let document = sample.vex().await.unwrap();
    assert!(!document.to_string().contains("a secret plan"));
    let denial =
        document["statements"].as_array().unwrap().iter().find(|it| it["status"] == "not_affected").unwrap();
    let product = json!({
        "@id": format!("pkg:generic/my%20app.tar@sha256%3A{}", app.sha256),
        "hashes": {"sha-256": app.sha256.to_string()},
        "subcomponents": [{"@id": "pkg:npm/a@1.0.0"}],
    });
    assert_eq!([&denial["vulnerability"], &denial["products"]], [&json!({"name": "A"}), &json!([product])]);
    assert_eq!(
        [&denial["justification"], &denial["impact_statement"]],
        ["vulnerable_code_not_in_execute_path", "never called"]
    );

    sample.notary().end_exception(app.sha256, "A").await.unwrap();
    assert_eq!(sample.statements().await, ["pkg:generic/my%20app.tar affected", others[0], others[1]]);
    sample.cluster.mark_restore_pending();
    sample.ledger = sample.cluster.ledger().await;
    assert_eq!(sample.vex().await, Err(NoVex::AwaitsAcceptance));
}

#[tokio::test]
async fn the_exception_of_a_package_says_nothing_about_the_artifacts_that_contain_it() {
    let sample = Sample::empty().await;
    let package = sample.hash("pkg:npm/a@1.0.0").await;
    sample.notary().notarize(&package, &NotarizeOptions::default()).await.unwrap();
    sample.build("app", Some(sbom(&["pkg:npm/a@1.0.0"]))).await;
    sample.untrust("pkg:npm/a@<2.0.0", Some("A")).await;
    sample.exempt_with(&package.all()[0], JUSTIFIED).await;
    assert_eq!(sample.statements().await, ["pkg:generic/app affected"]);
}

#[tokio::test]
async fn a_builder_cannot_extend_a_denial_by_claiming_manifests() {
    let sample = Sample::empty().await;
    let app = sample.build_image("app", sha256(&[b"manifest"])).await;
    sample.untrust("pkg:npm/a@<2.0.0", Some("A")).await;
    sample.exempt_with(&app, JUSTIFIED).await;
    assert_eq!(sample.statements().await, ["pkg:oci/app not_affected"; 2]);
    let granted = BTreeSet::from_iter(app.content_digests().map(|digest| digest.to_string()));
    assert_eq!(sample.denied().await, granted);

    let claimed = sha256(&[b"another manifest"]);
    sample.build_image("app", claimed).await;
    assert!(sample.vex().await.unwrap().to_string().contains(&claimed.to_string()));
    assert_eq!(sample.denied().await, granted);
    sample.build_image("borrower", app.sha256).await;
    assert!(sample.denied().await.is_subset(&granted));
}

#[tokio::test]
async fn the_exception_of_a_component_is_not_a_denial_for_its_container() {
    let sample = Sample::empty().await;
    let library = sample.build("lib", Some(sbom(&["pkg:npm/a"]))).await;
    let mut contents = sbom(&["pkg:npm/a@1.0.0"]);
    let nested =
        json!({"name": "lib", "hashes": [{"alg": "SHA-256", "content": library.sha256.to_string()}]});
    contents["components"].as_array_mut().unwrap().push(nested);
    sample.build("app", Some(contents)).await;
    sample.untrust("pkg:npm/a@<2.0.0", Some("A")).await;
    sample.exempt_with(&library, JUSTIFIED).await;
    let expected = ["app affected", "app under_investigation", "lib not_affected"];
    assert_eq!(sample.statements().await, expected.map(|it| format!("pkg:generic/{it}")));
}

#[tokio::test]
async fn a_denial_omits_the_aliases_of_an_advisory_that_still_applies() {
    let sample = Sample::empty().await;
    let app = sample.build("app", Some(sbom(&["pkg:npm/a@1.0.0"]))).await;
    let advisory = |id: &str, aliases: &[&str]| Advisory {
        id: id.to_owned(),
        aliases: aliases.iter().map(ToString::to_string).collect(),
        ranges: vec![PackageRange::parse("pkg:npm/a@*").unwrap().unwrap()],
        ..Advisory::default()
    };
    let feed = [advisory("A", &["CVE-1", "CVE-2"]), advisory("B", &["cve-1"])];
    sample.notary().import(&feed, ImportOptions::default()).await.unwrap();
    sample.exempt_with(&app, JUSTIFIED).await;
    let document = sample.vex().await.unwrap();
    assert_eq!(document["statements"][0]["vulnerability"], json!({"name": "A", "aliases": ["CVE-2"]}));
    assert_eq!(document["statements"][1]["vulnerability"], json!({"name": "B", "aliases": ["cve-1"]}));
}
