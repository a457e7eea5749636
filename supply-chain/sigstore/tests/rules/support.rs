//! A log with one registered signer, and the documents that cosign would write.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::TryStreamExt as _;
use quorate_client::{Ledger, LogIndex, LogRecord, Micros};
use quorate_core::hash::sha256;
use quorate_memory::MemoryCluster;
use quorate_sigstore::{
    Bundle, Error, Log, PublicKey, Replay, Rule, Search, SecretKey, Sequencer, Setup, SignerId, Submission,
};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, PublicKeyData as _, SanType, SigningKey as _,
};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) const ALL_TIMES: std::ops::Range<Micros> = Micros::new(0)..Micros::new(u64::MAX);
const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";
const KEY_DETAILS: &str = "PKIX_ECDSA_P256_SHA_256";
const ISSUER: &str = "https://issuer.example";

pub(crate) struct Key(KeyPair);

impl Key {
    pub(crate) fn generate() -> Self {
        Self(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
    }

    pub(crate) fn public(&self) -> PublicKey {
        PublicKey::from_der(&self.0.subject_public_key_info()).unwrap()
    }

    pub(crate) fn id(&self) -> SignerId {
        SignerId::key(self.public().id())
    }

    pub(crate) fn sign(&self, message: &str) -> String {
        STANDARD.encode(self.0.sign(message.as_bytes()).unwrap())
    }

    pub(crate) fn verifier(&self) -> Value {
        json!({"keyDetails": KEY_DETAILS, "publicKey": {"rawBytes": STANDARD.encode(self.public().der())}})
    }

    /// ECDSA is randomised, so each call returns another entry.
    pub(crate) fn submission(&self, message: &str) -> Submission {
        hashed_rekord(message, &self.sign(message), &self.verifier())
    }

    pub(crate) fn envelope(&self, statement: &str) -> Value {
        envelope(statement, &[&self.sign(&signed_message(statement))])
    }

    /// Logs a signature of the message, and returns its bundle.
    pub(crate) async fn sign_blob(&self, sequencer: &Sequencer, message: &str) -> Value {
        let signature = self.sign(message);
        let inclusion = sequencer.submit(hashed_rekord(message, &signature, &self.verifier())).await.unwrap();
        let digest = json!({"algorithm": "SHA2_256", "digest": sha256(&[message.as_bytes()]).to_base64()});
        json!({
            "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
            "verificationMaterial": {"tlogEntries": [inclusion.to_json()]},
            "messageSignature": {"messageDigest": digest, "signature": signature},
        })
    }
}

/// Issues certificates as Fulcio does.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn generate() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(
            CertifiedIssuer::self_signed(
                params,
                KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            )
            .unwrap(),
        )
    }

    pub(crate) fn rule(&self, pattern: &str) -> Rule {
        Rule::identity(pattern, ISSUER, self.0.pem().as_bytes()).unwrap()
    }

    /// A verifier with a new certificate for the key.
    pub(crate) fn verifier(&self, key: &Key, email: &str) -> Value {
        let mut params = CertificateParams::default();
        params.subject_alt_names = vec![SanType::Rfc822Name(email.try_into().unwrap())];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning];
        params.custom_extensions =
            vec![CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 57264, 1, 1], ISSUER.into())];
        let certificate = params.signed_by(&key.0, &self.0).unwrap();
        json!({"keyDetails": KEY_DETAILS, "x509Certificate": {"rawBytes": STANDARD.encode(certificate.der())}})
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
    /// The files of the log.
    pub(crate) directory: TempDir,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        Self::create(tempfile::tempdir().unwrap(), Key::generate()).await
    }

    /// An empty log with the same keys in another cluster.
    pub(crate) async fn twin(&self) -> Self {
        let directory = tempfile::tempdir().unwrap();
        std::fs::copy(self.directory.path().join(Setup::KEY), directory.path().join(Setup::KEY)).unwrap();
        Self::create(directory, Key(KeyPair::from_pem(&self.release.0.serialize_pem()).unwrap())).await
    }

    async fn create(directory: TempDir, release: Key) -> Self {
        let cluster = MemoryCluster::new();
        let client = cluster.client();
        let url = "https://log.example".to_owned();
        let setup = Setup { url, directory: directory.path().to_owned(), ..Setup::default() };
        let log = setup.run(&client, Log::DEFAULT_LEDGER).await.unwrap();
        let log_key = SecretKey::from_pem(&std::fs::read(setup.directory.join(Setup::KEY)).unwrap()).unwrap();
        log.change_signers(|signers| signers.allow("release", &Rule::key(&release.public()))).await.unwrap();
        Self { cluster, ledger: client.ledger(Log::DEFAULT_LEDGER), log, log_key, release, directory }
    }

    /// The same log in a cluster that was restored just now, with a new client.
    pub(crate) async fn restore(self) -> Self {
        self.cluster.mark_restored();
        Self { log: Log::open(self.cluster.client().ledger(Log::DEFAULT_LEDGER)).await.unwrap(), ..self }
    }

    pub(crate) fn sequencer(&self) -> Sequencer {
        Sequencer::start(self.log.clone(), self.log_key.clone()).unwrap()
    }
}

pub(crate) fn hashed_rekord(message: &str, signature: &str, verifier: &Value) -> Submission {
    let request = json!({"hashedRekordRequestV002": {
        "digest": sha256(&[message.as_bytes()]).to_base64(),
        "signature": {"content": signature, "verifier": verifier},
    }});
    Submission::parse(request.to_string().as_bytes()).unwrap()
}

pub(crate) fn statement(subjects: &[String]) -> String {
    let subjects: Vec<_> = subjects.iter().map(|digest| json!({"digest": {"sha256": digest}})).collect();
    let kind = "https://slsa.dev/provenance/v1";
    json!({"_type": "https://in-toto.io/Statement/v1", "predicateType": kind, "subject": subjects})
        .to_string()
}

/// What the signatures of an envelope with this payload sign.
pub(crate) fn signed_message(payload: &str) -> String {
    format!("DSSEv1 {} {PAYLOAD_TYPE} {} {payload}", PAYLOAD_TYPE.len(), payload.len())
}

pub(crate) fn envelope(payload: &str, signatures: &[&str]) -> Value {
    let signatures: Vec<_> = signatures.iter().map(|signature| json!({"sig": signature})).collect();
    json!({"payloadType": PAYLOAD_TYPE, "payload": STANDARD.encode(payload), "signatures": signatures})
}

pub(crate) async fn replay(ledger: &Ledger, from: LogIndex) -> Result<(), Error> {
    let mut replay = Replay::resume(ledger, from).await?;
    let mut records = ledger.transactions(from, None, true);
    while let Some(record) = records.try_next().await? {
        if let LogRecord::Transaction(transaction) = record {
            replay.apply(&transaction)?;
        }
    }
    Ok(())
}

pub(crate) fn parse_bundle(bundle: &Value) -> Bundle {
    Bundle::parse_all(bundle.to_string().as_bytes()).unwrap().remove(0)
}

pub(crate) fn by_digest(message: &str) -> Search {
    Search::Digest(sha256(&[message.as_bytes()]).as_bytes().into())
}
