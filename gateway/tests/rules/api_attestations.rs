//! Storing and listing attestations.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::hash::sha256;
use quorate_memory::MemoryCluster;
use quorate_sigstore::{Log, PublicKey, Rule, Setup};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};

use crate::harness::Server;

pub(crate) fn statement(run: u32) -> String {
    let subject = json!([{"digest": {"sha256": sha256(&[b"app"]).to_string()}}]);
    json!({"_type": "https://in-toto.io/Statement/v1", "predicateType": "https://example.org/built", "subject": subject, "predicate": {"run": run}})
        .to_string()
}

fn envelope(key: &KeyPair, run: u32) -> String {
    let kind = "application/vnd.in-toto+json";
    let payload = statement(run);
    let signature =
        key.sign(format!("DSSEv1 {} {kind} {} {payload}", kind.len(), payload.len()).as_bytes()).unwrap();
    let signatures = json!([{"sig": BASE64_STANDARD.encode(signature)}]);
    json!({"payloadType": kind, "payload": BASE64_STANDARD.encode(payload), "signatures": signatures})
        .to_string()
}

fn listing() -> String {
    format!("GET attestations/sha256:{}", sha256(&[b"app"]))
}

fn statuses(result: &Value) -> Vec<&str> {
    let attestations = result["attestations"].as_array().unwrap().iter();
    attestations.map(|it| it["signers"][0]["status"].as_str().unwrap_or("unsigned")).collect()
}

#[tokio::test]
async fn attestations_are_verified_stored_once_and_returned_unchanged() {
    let cluster = MemoryCluster::new();
    cluster.create_ledger(Log::DEFAULT_LEDGER);
    let directory = tempfile::tempdir().unwrap();
    let setup =
        Setup { url: "http://127.0.0.1".to_owned(), directory: directory.path().into(), ..Setup::default() };
    let log = setup.run(&cluster.client(), Log::DEFAULT_LEDGER).await.unwrap();
    let [release, stranger] =
        [(); 2].map(|()| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    let rule = Rule::key(&PublicKey::from_der(&release.subject_public_key_info()).unwrap());
    log.change_signers(|signers| signers.allow("release", &rule)).await.unwrap();
    let gateway = Server::api(&cluster).await;

    let [registered, unregistered] = [envelope(&release, 1), envelope(&stranger, 2)];
    let mixed = gateway
        .post("POST attestations", &json!({"document": format!("{registered}\n{unregistered}")}))
        .await;
    mixed.assert_problem(400, "invalid_argument", "document: attestation 2: no registered or given key");
    assert_eq!(gateway.call(&listing()).await.json(200)["attestations"], json!([]));

    let lines = json!({"document": format!("{registered}\n{}", statement(3)), "keys": null});
    let stored = gateway.post("POST attestations", &lines).await.json(200);
    let pem = format!(
        "-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----\n",
        BASE64_STANDARD.encode(stranger.subject_public_key_info())
    );
    gateway.post("POST attestations", &json!({"document": unregistered, "keys": [pem]})).await.json(200);
    let size = async || {
        gateway.call("GET keys?limit=1").await.json(200)["checkpoint"]["size"].as_str().unwrap().to_owned()
    };
    let before = size().await;
    assert_eq!(gateway.post("POST attestations", &lines).await.json(200), stored);
    assert_eq!(size().await, before);
    assert_eq!(
        statuses(&gateway.call(&listing()).await.json(200)),
        ["registered", "unsigned", "unregistered"]
    );
    let download = format!("{}/{}", listing(), sha256(&[registered.as_bytes()]));
    assert_eq!(gateway.call(&download).await.text(), registered);

    let part = format!("PUT keys/attestation-document/{}/0", sha256(&[registered.as_bytes()]));
    gateway.post(&part, &json!({"value": envelope(&release, 4)})).await.json(200);
    let listed = gateway.call(&listing()).await.json(200);
    assert_eq!(statuses(&listed), ["unsigned", "unregistered"]);
    assert!(listed["invalid"][0]["reason"].as_str().unwrap().contains("was changed"));
    gateway.call(&download).await.assert_problem(404, "not_found", "no valid attestation");
}

#[tokio::test]
async fn a_malformed_request_names_its_field() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    for (line, body, status, field) in [
        ("POST attestations", json!({"document": "{}"}), 400, "document"),
        ("POST attestations", json!({"document": ""}), 400, "document"),
        ("POST attestations", json!({"document": statement(1).repeat(101)}), 400, "document"),
        ("POST attestations", json!({"document": statement(1), "keys": [""]}), 400, "keys[0]"),
        ("POST attestations?log=default", json!({"document": statement(1)}), 404, "log"),
        ("GET attestations/sha256:abc", Value::Null, 400, "subject"),
        (&format!("{}/abc", listing()), Value::Null, 400, "sha256"),
    ] {
        assert_eq!(gateway.post(line, &body).await.json(status)["field"], field, "{line}");
    }
    assert_eq!(
        statuses(&gateway.post("POST attestations", &json!({"document": statement(1)})).await.json(200)),
        ["unsigned"]
    );
}
