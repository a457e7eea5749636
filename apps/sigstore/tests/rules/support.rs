//! A log with one registered signer, and the documents that cosign would write.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_client::{Ledger, Micros};
use quorate_core::hash::sha256;
use quorate_memory::MemoryCluster;
use quorate_sigstore::{
    Bundle, Log, PublicKey, Rule, Search, SecretKey, Sequencer, Setup, SignerId, Submission,
};
use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use serde_json::{Value, json};

pub(crate) const ALL_TIMES: std::ops::Range<Micros> = Micros::new(0)..Micros::new(u64::MAX);

pub(crate) struct Key(KeyPair);

impl Key {
    pub(crate) fn generate() -> Self {
        Self(KeyPair::generate().unwrap())
    }

    pub(crate) fn public(&self) -> PublicKey {
        PublicKey::from_der(&self.0.subject_public_key_info()).unwrap()
    }

    pub(crate) fn id(&self) -> SignerId {
        SignerId::key(self.public().id())
    }

    fn sign(&self, message: &str) -> String {
        STANDARD.encode(self.0.sign(message.as_bytes()).unwrap())
    }

    fn submission_of(&self, message: &str, signature: &str) -> Submission {
        let key = json!({"rawBytes": STANDARD.encode(self.public().der())});
        let request = json!({"hashedRekordRequestV002": {
            "digest": sha256(&[message.as_bytes()]).to_base64(),
            "signature": {"content": signature, "verifier": {"keyDetails": "PKIX_ECDSA_P256_SHA_256", "publicKey": key}},
        }});
        Submission::parse(request.to_string().as_bytes()).unwrap()
    }

    /// ECDSA is randomised, so each call returns another entry.
    pub(crate) fn submission(&self, message: &str) -> Submission {
        self.submission_of(message, &self.sign(message))
    }

    pub(crate) fn envelope(&self, statement: &str) -> Value {
        let kind = "application/vnd.in-toto+json";
        let signature = self.sign(&format!("DSSEv1 {} {kind} {} {statement}", kind.len(), statement.len()));
        json!({"payloadType": kind, "payload": STANDARD.encode(statement), "signatures": [{"sig": signature}]})
    }

    /// Logs a signature of the message, and returns its bundle.
    pub(crate) async fn sign_blob(&self, sequencer: &Sequencer, message: &str) -> Value {
        let signature = self.sign(message);
        let inclusion = sequencer.submit(self.submission_of(message, &signature)).await.unwrap();
        let digest = json!({"algorithm": "SHA2_256", "digest": sha256(&[message.as_bytes()]).to_base64()});
        json!({
            "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
            "verificationMaterial": {"tlogEntries": [inclusion.to_json()]},
            "messageSignature": {"messageDigest": digest, "signature": signature},
        })
    }
}

pub(crate) struct Fixture {
    pub(crate) cluster: MemoryCluster,
    /// The ledger that holds the log.
    pub(crate) ledger: Ledger,
    pub(crate) log: Log,
    pub(crate) log_key: SecretKey,
    /// It is registered as `release`.
    pub(crate) release: Key,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        let cluster = MemoryCluster::new();
        let client = cluster.client();
        let directory = tempfile::tempdir().unwrap();
        let url = "https://log.example".to_owned();
        let setup = Setup { url, directory: directory.path().to_owned(), ..Setup::default() };
        let log = setup.run(&client, Log::DEFAULT_LEDGER).await.unwrap();
        let log_key = SecretKey::from_pem(&std::fs::read(setup.directory.join(Setup::KEY)).unwrap()).unwrap();
        let release = Key::generate();
        log.change_signers(|signers| signers.allow("release", &Rule::key(&release.public()))).await.unwrap();
        Self { cluster, ledger: client.ledger(Log::DEFAULT_LEDGER), log, log_key, release }
    }

    pub(crate) fn sequencer(&self) -> Sequencer {
        Sequencer::start(self.log.clone(), self.log_key.clone()).unwrap()
    }
}

pub(crate) fn parse_bundle(bundle: &Value) -> Bundle {
    Bundle::parse_all(bundle.to_string().as_bytes()).unwrap().remove(0)
}

pub(crate) fn by_digest(message: &str) -> Search {
    Search::Digest(sha256(&[message.as_bytes()]).as_bytes().into())
}
