//! A cluster, and short forms of what builds and administrators write to it.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::Client;
use quorate_core::hash::sha256;
use quorate_gate::{Decision, Gate, Rule};
use quorate_memory::MemoryCluster;
use quorate_notary::{Artifact, Artifacts, Claim, NotarizeOptions, Notary, Retractable};
use quorate_sigstore::{Attestations, Document, Log, PublicKey, SecretKey, Sequencer, Setup, Submission};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) const DEFAULTS: &str = "mode = 'enforce'";
pub(crate) const COMPONENT: &str = "pkg:npm/left@1.0.0";

pub(crate) struct Fixture {
    pub(crate) cluster: MemoryCluster,
    pub(crate) client: Client,
    pub(crate) notary: Notary,
    pub(crate) directory: TempDir,
}

/// A package if the name is a package URL, and otherwise the hash of the name.
pub(crate) fn artifact(name: &str) -> Artifacts {
    if name.starts_with("pkg:") {
        vec![quorate_notary::identify(name).unwrap()].into()
    } else {
        vec![Artifact::from_hash(sha256(&[name.as_bytes()]))].into()
    }
}

/// An SBOM that lists one package or artifact.
pub(crate) fn sbom(component: &str) -> Value {
    let component = if component.starts_with("pkg:") {
        json!({"name": "package", "purl": component})
    } else {
        json!({"name": component, "hashes": [{"alg": "SHA-256", "content": artifact(component).all()[0].key()}]})
    };
    json!({"bomFormat": "CycloneDX", "components": [component]})
}

/// An in-toto statement about an artifact.
pub(crate) fn statement(name: &str, predicate_type: &str, predicate: &Value) -> Value {
    json!({
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"digest": {"sha256": artifact(name).all()[0].key()}}],
        "predicateType": predicate_type,
        "predicate": predicate,
    })
}

pub(crate) async fn decide(gate: &Gate, name: &str) -> Decision {
    let mut report = gate.check(&artifact(name)).await;
    assert!(report.failure.is_none(), "{report:?}");
    report.decisions.remove(0)
}

pub(crate) fn rules(decision: &Decision) -> Vec<Rule> {
    decision.refusals.iter().map(|refusal| refusal.rule).collect()
}

pub(crate) async fn broken_rules(gate: &Gate, name: &str) -> Vec<Rule> {
    rules(&decide(gate, name).await)
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let cluster = MemoryCluster::new();
        let client = cluster.client();
        let notary = Notary::new(client.ledger("default"));
        Self { cluster, client, notary, directory: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn gate(&self, policy: &str) -> Gate {
        gate_of(&self.client, policy)
    }

    pub(crate) async fn notary_as(&self, principal: &str) -> Notary {
        Notary::new(self.cluster.ledger_as(principal).await)
    }

    pub(crate) async fn notarize_as(&self, principal: &str, name: &str) {
        self.notary_as(principal).await.notarize(&artifact(name), &NotarizeOptions::default()).await.unwrap();
    }

    pub(crate) async fn notarize(&self, name: &str) {
        self.notary.notarize(&artifact(name), &NotarizeOptions::default()).await.unwrap();
    }

    pub(crate) async fn retrust_as(&self, principal: &str, name: &str) {
        let options = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
        self.notary_as(principal).await.notarize(&artifact(name), &options).await.unwrap();
    }

    /// Options that attach an SBOM with this component.
    pub(crate) fn listing(&self, component: &str) -> NotarizeOptions {
        let path = self.directory.path().join("sbom.json");
        fs::write(&path, sbom(component).to_string()).unwrap();
        NotarizeOptions { sboms: vec![path], ..NotarizeOptions::default() }
    }

    pub(crate) async fn notarize_with_sbom(&self, name: &str) {
        self.notary.notarize(&artifact(name), &self.listing(COMPONENT)).await.unwrap();
    }

    pub(crate) async fn retract(&self, what: Retractable) {
        let plan = self.notary.plan_retraction(&what).await.unwrap();
        self.notary.retract(&plan, "a test").await.unwrap();
    }

    pub(crate) async fn untrust(&self, name: &str) {
        self.notary.untrust(&artifact(name), &Claim::default()).await.unwrap();
    }

    pub(crate) async fn unsupport(&self, name: &str) {
        self.notary.unsupport(&artifact(name), &Claim::default()).await.unwrap();
    }

    /// Stores an unsigned attestation.
    pub(crate) async fn attest(&self, name: &str, predicate_type: &str, predicate: Value) {
        self.store_as("anonymous", &statement(name, predicate_type, &predicate)).await;
    }

    /// Stores an unsigned statement.
    pub(crate) async fn store_as(&self, principal: &str, document: &Value) {
        self.store(principal, document, &[]).await;
    }

    /// Signs a statement, and stores its DSSE envelope.
    pub(crate) async fn store_signed(&self, key: &KeyPair, statement: &Value) {
        let (kind, payload) = ("application/vnd.in-toto+json", statement.to_string());
        let signed = format!("DSSEv1 {} {kind} {} {payload}", kind.len(), payload.len());
        let signature = STANDARD.encode(key.sign(signed.as_bytes()).unwrap());
        let envelope = json!({"payloadType": kind, "payload": STANDARD.encode(payload), "signatures": [{"sig": signature}]});
        self.store("anonymous", &envelope, &[PublicKey::from_der(&key.subject_public_key_info()).unwrap()])
            .await;
    }

    async fn store(&self, principal: &str, document: &Value, keys: &[PublicKey]) {
        let document = Document::parse_all(document.to_string().into()).unwrap().remove(0);
        let store = Attestations::open(self.cluster.ledger_as(principal).await, None).await.unwrap();
        store.store(&store.verify(document, keys).await.unwrap()).await.unwrap();
    }

    /// Creates a Sigstore log in a ledger, and registers a signer as `release`.
    pub(crate) async fn signer(&self, ledger: &str) -> Signer {
        let directory = self.directory.path().join("log");
        let setup = Setup { url: "https://log.example".to_owned(), directory, ..Setup::default() };
        let log = setup.run(&self.client, ledger).await.unwrap();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let rule = quorate_sigstore::Rule::key(&PublicKey::from_der(&key.subject_public_key_info()).unwrap());
        log.change_signers(|signers| signers.allow("release", &rule)).await.unwrap();
        let log_key = SecretKey::from_pem(&fs::read(setup.directory.join(Setup::KEY)).unwrap()).unwrap();
        Signer { key, sequencer: Sequencer::start(log, log_key).unwrap() }
    }
}

pub(crate) struct Signer {
    pub(crate) key: KeyPair,
    sequencer: Sequencer,
}

impl Signer {
    pub(crate) fn log(&self) -> &Log {
        self.sequencer.log()
    }

    /// Logs a signature, as `cosign sign-blob` does.
    pub(crate) async fn sign(&self, name: &str) {
        let key = json!({"rawBytes": STANDARD.encode(self.key.subject_public_key_info())});
        let request = json!({"hashedRekordRequestV002": {
            "digest": sha256(&[name.as_bytes()]).to_base64(),
            "signature": {
                "content": STANDARD.encode(self.key.sign(name.as_bytes()).unwrap()),
                "verifier": {"keyDetails": "PKIX_ECDSA_P256_SHA_256", "publicKey": key},
            },
        }});
        self.sequencer.submit(Submission::parse(request.to_string().as_bytes()).unwrap()).await.unwrap();
    }
}

pub(crate) fn gate_of(client: &Client, policy: &str) -> Gate {
    Gate::new(client, quorate_gate::parse_policy(policy).unwrap(), "default", None)
}
