//! The Rekor v2 interface.

use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::hash::sha256;
use quorate_gateway::{Config, LogConfig};
use quorate_memory::MemoryCluster;
use quorate_sigstore::{PublicKey, Rotation, Rule, SecretKey, Setup};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};

use crate::harness::{Server, config, eventually};

const SUBMIT: &str = "POST /api/v2/log/entries";

/// A gateway with a new log, and the only registered signer.
async fn start() -> (Server, KeyPair) {
    let (cluster, directory) = (MemoryCluster::new(), tempfile::tempdir().unwrap());
    let signer = create_log(&cluster, directory.path()).await;
    (serve(&cluster, directory.path()).await, signer)
}

pub(crate) async fn create_log(cluster: &MemoryCluster, directory: &Path) -> KeyPair {
    let setup = Setup { url: "http://127.0.0.1".to_owned(), directory: directory.into(), ..Setup::default() };
    let log = setup.run(&cluster.client(), "default").await.unwrap();
    let signer = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let rule = Rule::key(&PublicKey::from_der(&signer.subject_public_key_info()).unwrap());
    log.change_signers(|signers| signers.allow("release", &rule)).await.unwrap();
    signer
}

pub(crate) async fn serve(cluster: &MemoryCluster, directory: &Path) -> Server {
    let path = directory.join(Setup::KEY);
    let key = SecretKey::from_pem(&std::fs::read(&path).unwrap()).unwrap();
    let log = Some(LogConfig { ledger: "default".to_owned(), key, key_file: Some(path), required: true });
    Server::start(cluster.builder(), Config { log, ..config() }).await
}

async fn rotate(cluster: &MemoryCluster, directory: &Path) {
    Rotation { directory: directory.into(), ..Rotation::default() }
        .run(&cluster.client(), "default")
        .await
        .unwrap();
}

/// The gateway signs nothing and says why, but is otherwise in service.
async fn assert_closed(gateway: &Server, signer: &KeyPair, words: &str) {
    eventually(async || gateway.warnings.lock().unwrap().contains(words)).await;
    gateway.post(SUBMIT, &hashed(signer)).await.assert_problem(503, "log_closed", words);
    gateway.call("GET /api/v2/checkpoint").await.assert_problem(503, "log_closed", words);
    for line in ["GET /readyz", "GET /api/v2/tile/0/000.p/1", "GET keys/sigstore%2Flog"] {
        assert_eq!(gateway.call(line).await.status, 200, "{line}");
    }
}

fn verifier(key: &KeyPair) -> Value {
    json!({"keyDetails": "PKIX_ECDSA_P256_SHA_256", "publicKey": {"rawBytes": BASE64_STANDARD.encode(key.subject_public_key_info())}})
}

pub(crate) fn hashed(key: &KeyPair) -> Value {
    let signature =
        json!({"content": BASE64_STANDARD.encode(key.sign(b"app").unwrap()), "verifier": verifier(key)});
    json!({"hashedRekordRequestV002": {"digest": sha256(&[b"app"]).to_base64(), "signature": signature}})
}

fn dsse(signers: &[&KeyPair], verifiers: [&KeyPair; 2]) -> Value {
    let kind = "application/vnd.in-toto+json";
    let subject = json!([{"name": "app", "digest": {"sha256": sha256(&[b"app"]).to_string()}}]);
    let payload = json!({"_type": "https://in-toto.io/Statement/v1", "predicateType": "https://slsa.dev/provenance/v1", "subject": subject, "predicate": {}}).to_string();
    let message = format!("DSSEv1 {} {kind} {} {payload}", kind.len(), payload.len());
    let sign = |key: &&KeyPair| json!({"sig": BASE64_STANDARD.encode(key.sign(message.as_bytes()).unwrap())});
    let signatures: Value = signers.iter().map(sign).collect();
    let envelope =
        json!({"payloadType": kind, "payload": BASE64_STANDARD.encode(payload), "signatures": signatures});
    json!({"dsseRequestV002": {"envelope": envelope, "verifiers": verifiers.map(verifier)}})
}

async fn size(gateway: &Server) -> String {
    gateway.call("GET /api/v2/checkpoint").await.text().lines().nth(1).unwrap().to_owned()
}

#[tokio::test]
async fn an_entry_is_logged_once_and_served_in_tiles() {
    let (gateway, signer) = start().await;
    let request = hashed(&signer);
    assert_eq!(gateway.post(SUBMIT, &request).await.json(201)["logIndex"], "0");
    let again = gateway.post(SUBMIT, &request).await;
    again.assert_problem(409, "already_exists", "");
    assert_eq!(again.header("x-log-index"), Some("0"));
    assert_eq!(size(&gateway).await, "1");
    assert_eq!(gateway.call("GET /api/v2/checkpoint").await.header("cache-control"), Some("no-store"));

    let tile = gateway.call("GET /api/v2/tile/0/000.p/1").await;
    assert_eq!((tile.status, tile.body.len()), (200, 32));
    assert_eq!(tile.header("cache-control"), Some("max-age=31536000, immutable"));
    for path in ["tile/0/000.p/2", "tile/x", "log", ""] {
        let reply = gateway.call(&format!("GET /api/v2/{path}")).await;
        reply.assert_problem(404, "not_found", "");
        assert_eq!(reply.header("cache-control"), Some("no-store"));
    }
    for (line, allowed) in [
        ("GET /api/v2/log/entries", "POST"),
        ("PUT /api/v2/checkpoint", "GET, HEAD"),
        ("POST /api/v2/x", "GET, HEAD"),
    ] {
        assert_eq!(gateway.call(line).await.header("allow"), Some(allowed));
    }
    let found = gateway.call(&format!("GET signatures/digest:{}?limit=5", sha256(&[b"app"]))).await.json(200);
    assert_eq!(found["entries"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn bad_submissions_leave_no_entry() {
    let (gateway, key) = start().await;
    let [stranger, third] = [(); 2].map(|()| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    let verifiers = [&key, &stranger];
    let changed = |parent: &str, field: &str, value: Value| {
        let mut request = hashed(&key);
        request["hashedRekordRequestV002"].pointer_mut(parent).unwrap()[field] = value;
        request
    };
    let too_long = [sha256(&[b"app"]).as_bytes().as_slice(), &[0]].concat();
    for (request, status, words) in [
        (hashed(&stranger), 403, &*sha256(&[&stranger.subject_public_key_info()]).to_string()),
        (dsse(&verifiers, verifiers), 403, "not registered"),
        (dsse(&[], verifiers), 400, "1 to 10 signatures"),
        (dsse(&[&third], verifiers), 400, "does not match"),
        (changed("", "digest", BASE64_STANDARD.encode([b'x'; 32]).into()), 400, "does not match"),
        (changed("", "digest", BASE64_STANDARD.encode(too_long).into()), 400, "32 bytes"),
        (changed("/signature/verifier", "keyDetails", "PKIX_ECDSA_P384_SHA_384".into()), 400, "keyDetails"),
        (changed("/signature/verifier", "x509Certificate", json!({"rawBytes": ""})), 400, "either"),
        (json!({"kind": "hashedrekord"}), 400, "hashedRekordRequestV002"),
    ] {
        let reason = if status == 403 { "signer_refused" } else { "invalid_argument" };
        gateway.post(SUBMIT, &request).await.assert_problem(status, reason, words);
    }
    assert_eq!(size(&gateway).await, "0");
    gateway.post(SUBMIT, &dsse(&[&key], verifiers)).await.json(201);
}

#[tokio::test]
async fn a_missing_log_is_not_the_fault_of_the_caller() {
    let key = SecretKey::from_pem(SecretKey::generate_pem().unwrap().as_bytes()).unwrap();
    let log = Some(LogConfig { ledger: "default".to_owned(), key, key_file: None, required: false });
    let gateway = Server::start(MemoryCluster::new().builder(), Config { log, ..config() }).await;
    for line in [SUBMIT, "GET /api/v2/checkpoint", "PUT /api/v2/checkpoint"] {
        gateway.call(line).await.assert_problem(502, "log_unusable", "cannot use its log");
    }
}

#[tokio::test]
async fn a_gateway_follows_a_successor_once_its_key_file_is_replaced() {
    let (cluster, [own, other]) = (MemoryCluster::new(), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    let signer = create_log(&cluster, own.path()).await;
    let running = serve(&cluster, own.path()).await;
    let first = running.post(SUBMIT, &hashed(&signer)).await.json(201);

    rotate(&cluster, other.path()).await;
    let gateways = [running, serve(&cluster, own.path()).await];
    for gateway in &gateways {
        assert_closed(gateway, &signer, "replace the file of --sigstore-key").await;
    }
    std::fs::rename(other.path().join(Setup::KEY), own.path().join(Setup::KEY)).unwrap();
    for gateway in &gateways {
        assert_ne!(gateway.post(SUBMIT, &hashed(&signer)).await.json(201)["logId"], first["logId"]);
    }
    assert_eq!(size(&gateways[0]).await, "3");
}

#[tokio::test]
async fn after_a_restore_a_gateway_starts_but_signs_only_for_a_successor() {
    let (cluster, [own, lost]) = (MemoryCluster::new(), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    let signer = create_log(&cluster, own.path()).await;
    serve(&cluster, own.path()).await.post(SUBMIT, &hashed(&signer)).await.json(201);
    cluster.mark_restored();

    // The restored cluster does not know this key, as if its rotation had been lost.
    create_log(&MemoryCluster::new(), lost.path()).await;
    assert_closed(&serve(&cluster, lost.path()).await, &signer, "lost entries in a restore").await;
    let gateway = serve(&cluster, own.path()).await;
    assert_closed(&gateway, &signer, "rotate-log --out").await;
    rotate(&cluster, own.path()).await;
    assert_eq!(gateway.post(SUBMIT, &hashed(&signer)).await.json(201)["logIndex"], "1");
}
