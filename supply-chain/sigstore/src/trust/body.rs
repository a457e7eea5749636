//! Checks that a log entry is about the bundle that carries it. Otherwise any entry of the log could lend a bundle its time.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_signature::{HashAlgorithm, PublicKey};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use serde::Deserialize;
use serde_json::Value;

use super::rekor::Version;
use crate::format::bundle::{Bundle, Content};
use crate::format::entry::{self, Entry};
use crate::format::json::Base64;

/// A bundle whose only signature is valid under `key`.
pub(super) struct Signed<'a> {
    pub(super) bundle: &'a Bundle,
    pub(super) signature: &'a [u8],
    pub(super) key: &'a PublicKey,
}

impl Signed<'_> {
    /// Returns the version of Rekor that wrote the body, if it records this signature, signer and content.
    ///
    /// The kind comes from the body, because the bundle's `kindVersion` is unsigned.
    pub(super) fn match_entry(&self, body: &[u8]) -> Result<Version, &'static str> {
        const UNSUPPORTED: &str = "its log entry is of an unsupported kind";
        let parsed: Value = serde_json::from_slice(body).map_err(|_| UNSUPPORTED)?;
        let spec = &parsed["spec"];
        let (is_match, version) = match parsed["kind"].as_str().zip(parsed["apiVersion"].as_str()) {
            Some(("hashedrekord" | "dsse", entry::VERSION)) => (self.matches_v2(body), Version::V2),
            Some(("hashedrekord", "0.0.1")) => (self.matches_hashed_rekord(spec), Version::V1),
            Some(("dsse", "0.0.1")) => (self.matches_dsse(spec), Version::V1),
            Some(("intoto", "0.0.1")) => (self.matches_first_intoto(spec), Version::V1),
            Some(("intoto", "0.0.2")) => (self.matches_intoto(&spec["content"]), Version::V1),
            _ => return Err(UNSUPPORTED),
        };
        is_match.then_some(version).ok_or("its log entry records another signature, signer or content")
    }

    fn matches_v2(&self, body: &[u8]) -> bool {
        let Ok(entry) = Entry::parse(body) else { return false };
        let is_signer = match &self.bundle.certificate {
            Some(certificate) => entry.has_certificate(certificate),
            None => entry.credentials().iter().any(|it| it.key().der() == self.key.der()),
        };
        is_signer
            && match &self.bundle.content {
                Content::Message(it) => entry.verify_message(&it.message_digest, &it.signature).is_ok(),
                Content::Envelope(envelope) => entry.verify_envelope(envelope).is_ok(),
            }
    }

    fn matches_hashed_rekord(&self, spec: &Value) -> bool {
        let Content::Message(message) = &self.bundle.content else { return false };
        let digest = &message.message_digest;
        is_digest(&spec["data"]["hash"], digest.algorithm, &digest.digest.0)
            && bytes(&spec["signature"]["content"]).is_some_and(|it| it == self.signature)
            && self.is_signer(&spec["signature"]["publicKey"]["content"])
    }

    /// This kind omits the payload type, which the signature binds.
    fn matches_dsse(&self, spec: &Value) -> bool {
        let Some([logged]) = spec["signatures"].as_array().map(Vec::as_slice) else { return false };
        self.is_payload(&spec["payloadHash"])
            && bytes(&logged["signature"]).is_some_and(|it| it == self.signature)
            && self.is_signer(&logged["verifier"])
    }

    /// This kind records the signature only through the hash of the envelope's JSON.
    fn matches_first_intoto(&self, spec: &Value) -> bool {
        let digest = HashAlgorithm::Sha256.digest(&self.bundle.envelope_json);
        matches!(self.bundle.content, Content::Envelope(_))
            && is_digest(&spec["content"]["hash"], HashAlgorithm::Sha256, &digest)
            && self.is_signer(&spec["publicKey"])
    }

    fn matches_intoto(&self, content: &Value) -> bool {
        let signatures = content["envelope"]["signatures"].as_array();
        let Some([logged]) = signatures.map(Vec::as_slice) else { return false };
        // This kind applies base64 twice.
        let signature = bytes(&logged["sig"]).and_then(|once| STANDARD.decode(once).ok());
        self.is_payload(&content["payloadHash"])
            && signature.is_some_and(|it| it == self.signature)
            && self.is_signer(&logged["publicKey"])
    }

    fn is_payload(&self, hash: &Value) -> bool {
        let Content::Envelope(envelope) = &self.bundle.content else { return false };
        is_digest(hash, HashAlgorithm::Sha256, &HashAlgorithm::Sha256.digest(&envelope.payload.0))
    }

    fn is_signer(&self, pem: &Value) -> bool {
        let Some(pem) = bytes(pem) else { return false };
        match &self.bundle.certificate {
            Some(certificate) => CertificateDer::from_pem_slice(&pem).is_ok_and(|it| *it == **certificate),
            None => SubjectPublicKeyInfoDer::from_pem_slice(&pem)
                .is_ok_and(|der| PublicKey::from_der(&der).is_ok_and(|key| key.der() == self.key.der())),
        }
    }
}

fn bytes(base64: &Value) -> Option<Vec<u8>> {
    Base64::deserialize(base64).ok().map(|it| it.0)
}

fn is_digest(hash: &Value, algorithm: HashAlgorithm, digest: &[u8]) -> bool {
    hash["algorithm"] == format!("sha{}", 8 * algorithm.digest_len())
        && hash["value"].as_str().is_some_and(|value| hex::decode(value).is_ok_and(|it| it == digest))
}
