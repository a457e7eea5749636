//! Another party's Sigstore instance, with a Fulcio and a Rekor v1 log, and the bundles that it issues.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::hash::sha256;
use quorate_sigstore::{Document, PublicKey, Rule, Signers, TrustedRoot};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, PublicKeyData as _, SanType, SigningKey as _, date_time_ymd,
};
use serde_json::{Value, json};

pub(crate) const ISSUER: &str = "https://login.vendor.example";
pub(crate) const WORKFLOW: &str = "https://git.example/vendor/tool/release.yml@refs/heads/main";
pub(crate) const DAY: u64 = 86_400;
const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";

pub(crate) struct Vendor {
    authority: CertifiedIssuer<'static, KeyPair>,
    pub(crate) log_key: KeyPair,
}

/// A signature of a statement, before it is logged.
pub(crate) struct Signature {
    pub(crate) key: KeyPair,
    payload: String,
    signature: String,
    pub(crate) certificate: Option<rcgen::Certificate>,
}

pub(crate) fn now_secs() -> u64 {
    quorate_base::time::clock::now().as_secs()
}

pub(crate) fn document(bundle: &Value) -> Document {
    Document::parse_all(bundle.to_string().into()).unwrap().remove(0)
}

/// One of Fulcio's extensions, with a value of less than 128 bytes.
pub(crate) fn claim(number: u64, text: &str) -> CustomExtension {
    let der = [&[12, u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
    CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 57264, 1, number], der)
}

impl Signature {
    /// Signs, with a new key, that the SHA-256 of `name` is the subject of a statement.
    pub(crate) fn new(name: &str, predicate_type: &str) -> Self {
        let subject = json!([{"digest": {"sha256": sha256(&[name.as_bytes()]).to_string()}}]);
        let kind = "https://in-toto.io/Statement/v1";
        let payload = json!({"_type": kind, "predicateType": predicate_type, "subject": subject}).to_string();
        let message = format!("DSSEv1 {} {PAYLOAD_TYPE} {} {payload}", PAYLOAD_TYPE.len(), payload.len());
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let signature = STANDARD.encode(key.sign(message.as_bytes()).unwrap());
        Self { key, payload, signature, certificate: None }
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        PublicKey::from_der(&self.key.subject_public_key_info()).unwrap()
    }

    pub(crate) fn envelope(&self) -> Value {
        let payload = STANDARD.encode(&self.payload);
        json!({"payloadType": PAYLOAD_TYPE, "payload": payload, "signatures": [{"sig": self.signature}]})
    }
}

impl Vendor {
    pub(crate) fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
        .unwrap();
        Self { authority, log_key: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap() }
    }

    pub(crate) fn authority_pem(&self) -> String {
        self.authority.pem()
    }

    pub(crate) fn root(&self) -> Vec<TrustedRoot> {
        let valid_for = json!({"start": "2020-01-01T00:00:00Z"});
        let log_key = self.log_key.subject_public_key_info();
        let chain = json!({"certificates": [{"rawBytes": STANDARD.encode(self.authority.der())}]});
        let root = json!({
            "mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
            "tlogs": [{
                "baseUrl": "https://rekor.vendor.example",
                "logId": {"keyId": sha256(&[&log_key]).to_base64()},
                "publicKey": {"rawBytes": STANDARD.encode(&log_key), "validFor": valid_for},
            }],
            "certificateAuthorities": [{"certChain": chain, "validFor": valid_for}],
        });
        TrustedRoot::parse_all(root.to_string().as_bytes()).unwrap()
    }

    /// Stores its root in `signers`, and returns a rule for a pattern.
    pub(crate) fn rule(&self, signers: &mut Signers, pattern: &str) -> Rule {
        Rule::outside_identity(pattern, ISSUER, signers.add_root(&self.root()).unwrap()).unwrap()
    }

    /// Gives the signature a certificate of [`WORKFLOW`] that is valid for ten minutes from `issued_secs`.
    pub(crate) fn certify(
        &self,
        signature: &mut Signature,
        issued_secs: u64,
        change: impl FnOnce(&mut CertificateParams),
    ) {
        let mut params = CertificateParams::default();
        params.not_before = date_time_ymd(1970, 1, 1) + Duration::from_secs(issued_secs);
        params.not_after = params.not_before + Duration::from_secs(600);
        params.subject_alt_names = vec![SanType::URI(WORKFLOW.try_into().unwrap())];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning];
        params.custom_extensions = vec![claim(8, ISSUER)];
        change(&mut params);
        signature.certificate = Some(params.signed_by(&signature.key, &self.authority).unwrap());
    }

    /// Logs a signature at a time, which anyone can do, and returns the bundle.
    pub(crate) fn log(&self, signature: &Signature, time_secs: u64) -> Value {
        let certificate = signature.certificate.as_ref();
        let verifier = certificate.map_or_else(|| signature.key.public_key_pem(), rcgen::Certificate::pem);
        let spec = json!({
            "payloadHash": {"algorithm": "sha256", "value": sha256(&[signature.payload.as_bytes()]).to_string()},
            "signatures": [{"signature": signature.signature, "verifier": STANDARD.encode(verifier)}],
        });
        let body = STANDARD.encode(json!({"apiVersion": "0.0.1", "kind": "dsse", "spec": spec}).to_string());
        let id = sha256(&[&self.log_key.subject_public_key_info()]);
        let promise =
            format!(r#"{{"body":"{body}","integratedTime":{time_secs},"logID":"{id}","logIndex":7}}"#);
        let promise = STANDARD.encode(self.log_key.sign(promise.as_bytes()).unwrap());
        let mut material = json!({"tlogEntries": [{
            "logIndex": "7",
            "logId": {"keyId": id.to_base64()},
            "integratedTime": time_secs.to_string(),
            "inclusionPromise": {"signedEntryTimestamp": promise},
            "canonicalizedBody": body,
        }]});
        if let Some(certificate) = certificate {
            let chain = json!([{"rawBytes": STANDARD.encode(certificate.der())}]);
            material["x509CertificateChain"] = json!({"certificates": chain});
        }
        json!({
            "mediaType": "application/vnd.dev.sigstore.bundle+json;version=0.1",
            "verificationMaterial": material,
            "dsseEnvelope": signature.envelope(),
        })
    }

    /// The bundle of a keyless signature that was made and logged at a time.
    pub(crate) fn sign(&self, name: &str, predicate_type: &str, time_secs: u64) -> Value {
        let mut signature = Signature::new(name, predicate_type);
        self.certify(&mut signature, time_secs, |_| ());
        self.log(&signature, time_secs)
    }
}
