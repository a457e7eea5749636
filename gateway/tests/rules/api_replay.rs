//! A request that is repeated with its `Idempotency-Key` returns the first result and writes nothing.

use quorate_client::{CheckpointOptions, TreeSize};
use quorate_memory::MemoryCluster;
use quorate_notary::{Artifact, Artifacts, NotarizeOptions, Notary};
use serde_json::{Value, json};

use crate::harness::{Reply, Server, send, with_json};

const PACKAGE: &str = "pkg:npm/demo@1.0.0";

async fn post(gateway: &Server, line: &str, body: &Value) -> Reply {
    send(with_json(gateway.request(line), body).header("idempotency-key", "build-17")).await
}

async fn size(cluster: &MemoryCluster) -> TreeSize {
    cluster.ledger().await.checkpoint(CheckpointOptions::latest()).await.unwrap().checkpoint().size
}

async fn assert_replays(cluster: &MemoryCluster, line: &str, body: &Value, first: &Value) {
    let before = size(cluster).await;
    let again = post(&Server::api(cluster).await, line, body).await.json(200);
    assert_eq!([&first["replayed"], &again["replayed"]], [false, true]);
    for field in ["artifacts", "ranges", "warnings"] {
        assert_eq!(again[field], first[field], "{field}");
    }
    assert_eq!(size(cluster).await, before);
}

#[tokio::test]
async fn a_notarize_is_replayed_after_an_untrust() {
    let body = json!({"artifacts": [{"id": PACKAGE}]});
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let first = post(&gateway, "POST notarize", &body).await.json(200);
    // The same key does not stand in the way of an untrust.
    assert_eq!(post(&gateway, "POST untrust", &body).await.json(200)["replayed"], false);
    assert_replays(&cluster, "POST notarize", &body, &first).await;
    post(&gateway, "POST notarize", &json!({"artifacts": [{"id": PACKAGE}], "signer": "other"}))
        .await
        .json(409);
    assert_eq!(gateway.post("POST authenticate", &body).await.json(200)["verdict"], "untrusted");
}

#[tokio::test]
async fn a_replayed_notarize_repeats_the_warning_about_a_range() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    gateway.post("POST untrust", &json!({"artifacts": [{"id": "pkg:npm/demo@<2.0.0"}]})).await.json(200);
    let body = json!({"artifacts": [{"id": PACKAGE}]});
    let first = post(&gateway, "POST notarize", &body).await.json(200);
    assert!(first["warnings"][0].as_str().unwrap().contains("stays untrusted"));
    assert_replays(&cluster, "POST notarize", &body, &first).await;
}

#[tokio::test]
async fn a_replayed_untrust_does_not_undo_a_lift() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    let package = json!({"artifacts": [{"id": PACKAGE}], "metadata": {"build": "1"}});
    gateway.post("POST notarize", &package).await.json(200);
    let body = json!({"artifacts": [{"id": PACKAGE}, {"id": "pkg:npm/other@<2.0.0"}], "reason": "backdoor"});
    let first = post(&gateway, "POST untrust", &body).await.json(200);
    assert_replays(&cluster, "POST untrust", &body, &first).await;

    let artifacts = Artifacts::from(Vec::from_iter(Artifact::from_url(PACKAGE)));
    let lift = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
    Notary::new(cluster.ledger().await).notarize(&artifacts, &lift).await.unwrap();
    assert_replays(&cluster, "POST untrust", &body, &first).await;
    let other = json!({"artifacts": [{"id": "pkg:npm/third@1.0.0"}]});
    post(&gateway, "POST untrust", &other).await.assert_problem(409, "idempotency_key_reused", "");
}

#[tokio::test]
async fn every_transaction_of_a_large_request_is_replayed() {
    let cluster = MemoryCluster::new();
    let gateway = Server::api(&cluster).await;
    // An untrust keeps the metadata of each record, so these three do not fit into one transaction with the fourth.
    let artifacts: Vec<_> = (0..4).map(|number| json!({"id": format!("sha256:{number:064x}")})).collect();
    for artifact in &artifacts[..3] {
        let body = json!({"artifacts": [artifact], "metadata": {"notes": "x".repeat(360_000)}});
        gateway.post("POST notarize", &body).await.json(200);
    }
    let body = json!({"artifacts": artifacts});
    let first = post(&gateway, "POST untrust", &body).await.json(200);
    assert_ne!(first["artifacts"][0]["index"], first["artifacts"][3]["index"]);
    assert_replays(&cluster, "POST untrust", &body, &first).await;
}

#[tokio::test]
async fn log_records_are_appended_once() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let body = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"intValue": 1}}]}]}]});
    for _ in 0..2 {
        post(&gateway, "POST /v1/logs", &body).await.json(200);
    }
    assert_eq!(gateway.call("GET keys?prefix=events/").await.json(200)["items"].as_array().unwrap().len(), 1);
}
