//! Version ranges in the JSON API.

use quorate_core::hash::sha256;
use quorate_memory::MemoryCluster;
use quorate_notary::{Artifact, Artifacts, NotarizeOptions, Notary};
use serde_json::{Value, json};

use crate::harness::Server;

fn body(id: &str) -> Value {
    json!({"artifacts": [{"id": id}]})
}

async fn authenticate(gateway: &Server, id: &str) -> Value {
    gateway.post("POST authenticate", &body(id)).await.json(200)["artifacts"][0].take()
}

/// Notarizes an artifact whose SBOM lists `component`, and returns its id.
async fn notarize_with(cluster: &MemoryCluster, component: &str) -> String {
    let sbom = tempfile::NamedTempFile::new().unwrap();
    let listed = json!({"bomFormat": "CycloneDX", "components": [{"name": "demo", "purl": component}]});
    std::fs::write(&sbom, listed.to_string()).unwrap();
    let digest = sha256(&[b"app"]);
    let options = NotarizeOptions { sboms: vec![sbom.path().to_owned()], ..NotarizeOptions::default() };
    let artifacts = Artifacts::from(vec![Artifact::from_hash(digest)]);
    Notary::new(cluster.ledger().await).notarize(&artifacts, &options).await.unwrap();
    format!("sha256:{digest}")
}

#[tokio::test]
async fn an_untrusted_range_stops_its_versions_and_verdicts_name_the_advisory() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let app = notarize_with(&cluster, "pkg:npm/demo@1.1.0").await;
    let range = "pkg:npm/demo@>=1.0.0|<1.2.0";
    let request = json!({"artifacts": [{"id": range}], "advisory": "ACME-1", "reason": "backdoor"});
    let untrusted = gateway.post("POST untrust", &request).await.json(200);
    let lift = "quorate advisory withdraw ACME-1 --ledger default";
    assert_eq!(untrusted["ranges"], json!([{"advisory": "ACME-1", "range": range, "lift": lift}]));

    let covered = authenticate(&gateway, "pkg:npm/demo@1.1.9").await;
    assert_eq!([&covered["status"], &covered["advisory"]], ["untrusted", "ACME-1"]);
    assert!(covered["index"].is_string() && covered["index"] == untrusted["artifacts"][0]["index"]);
    let fixed = authenticate(&gateway, "pkg:npm/demo@1.2.0").await;
    assert_eq!((&fixed["status"], &fixed["advisory"]), (&json!("unknown"), &Value::Null));
    assert_eq!(authenticate(&gateway, &app).await["concerns"][0]["advisory"], "ACME-1");
    let request = json!({"artifacts": [{"id": app}], "policy": "mode = 'enforce'"});
    let refused = gateway.post("POST gate", &request).await.json(200);
    assert_eq!(refused["allowed"], false);
    assert!(refused["artifacts"][0]["refusals"][0]["reason"].as_str().unwrap().contains("ACME-1"));
}

#[tokio::test]
async fn a_range_in_a_qualifier_is_not_dropped() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let untrusted =
        gateway.post("POST untrust", &body("pkg:npm/demo?vers=vers:npm/%3C1.2.0")).await.json(200);
    let id = untrusted["ranges"][0]["advisory"].as_str().unwrap();
    assert!(id.starts_with("RANGE-"), "{id}");
    assert_eq!(authenticate(&gateway, "pkg:npm/demo@1.0.0").await["advisory"], id);
}

#[tokio::test]
async fn a_request_with_a_bad_range_writes_nothing() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let exact = "pkg:npm/other@1.0.0";
    for (line, id, advisory, words) in [
        ("POST untrust", "pkg:npm/demo@>=", None, "artifacts[1].id"),
        ("POST untrust", "pkg:npm/demo", None, "pkg:npm/demo@*"),
        ("POST untrust", "pkg:generic/demo@<2", None, "artifacts[1].id"),
        ("POST untrust", "pkg:npm/demo@<2.0.0", Some("two words"), "id of an advisory"),
        ("POST notarize", "pkg:npm/demo@<2.0.0", None, "cannot be trusted"),
        ("POST notarize", "pkg:npm/demo?vers=vers:npm/%3C1.2.0", None, "cannot be trusted"),
        ("POST notarize", "pkg:npm/demo@2.0.0", Some("ACME-1"), "only to untrust"),
    ] {
        let request = json!({"artifacts": [{"id": exact}, {"id": id}], "advisory": advisory});
        gateway.post(line, &request).await.assert_problem(400, "invalid_argument", words);
        assert_eq!(authenticate(&gateway, exact).await["status"], "unknown", "{id}");
    }
}

#[tokio::test]
async fn a_version_with_a_comma_can_be_notarized() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let id = "pkg:brew/x@1.2,345";
    assert_eq!(gateway.post("POST notarize", &body(id)).await.json(200)["artifacts"][0]["name"], id);
    assert_eq!(authenticate(&gateway, id).await["status"], "trusted");
}
