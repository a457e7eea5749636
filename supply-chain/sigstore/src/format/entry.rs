//! Rekor v2 entries, and the requests from which they are built.
//!
//! Clients rebuild an entry's body to compute its leaf hash, so it must be canonical JSON (RFC 8785). The fields of the serialised
//! types are therefore declared in alphabetical order. No string in a body needs escaping.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::entry::MAX_LEAF;
use quorate_core::hash::{Hash, leaf_hash};
use quorate_signature::{HashAlgorithm, PublicKey};
use serde::{Deserialize, Serialize};

use super::envelope::{Envelope, MAX_SIGNATURES};
use super::json::{self, Base64, Der};
use crate::error::Error;
use crate::signer::credential::Credential;

pub(crate) const VERSION: &str = "0.0.2";
const BAD_SIGNATURE: Error = Error::Unverified("the signature does not match the key and the signed content");

/// A well-formed entry. Its signatures are not necessarily valid.
#[derive(Debug, Clone)]
pub struct Entry {
    body: Vec<u8>,
    spec: Spec,
    /// One for each signature.
    credentials: Vec<Credential>,
}

/// An entry whose signatures have been verified.
#[derive(Debug, Clone)]
pub struct Submission(Entry);

#[derive(Deserialize)]
enum Request {
    #[serde(rename = "hashedRekordRequestV002", alias = "hashed_rekord_request_v002")]
    HashedRekord { digest: Base64, signature: Signature },
    /// cosign 3.0 sends this. Later versions log the hash of the envelope's signed message instead.
    #[serde(rename = "dsseRequestV002", alias = "dsse_request_v002")]
    Dsse { envelope: Envelope, verifiers: Vec<Verifier> },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Body {
    api_version: String,
    kind: String,
    spec: Spec,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Spec {
    #[serde(rename = "hashedRekordV002")]
    HashedRekord { data: Digest, signature: Signature },
    #[serde(rename = "dsseV002", rename_all = "camelCase")]
    Dsse { payload_hash: Digest, signatures: Vec<Signature> },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest {
    pub(crate) algorithm: HashAlgorithm,
    pub(crate) digest: Base64,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Signature {
    content: Base64,
    verifier: Verifier,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Verifier {
    #[serde(alias = "key_details")]
    key_details: String,
    #[serde(alias = "public_key", skip_serializing_if = "Option::is_none")]
    public_key: Option<Der>,
    #[serde(alias = "x509_certificate", skip_serializing_if = "Option::is_none")]
    x509_certificate: Option<Der>,
}

impl Digest {
    fn of(algorithm: HashAlgorithm, message: &[u8]) -> Self {
        Self { algorithm, digest: Base64(algorithm.digest(message)) }
    }
}

impl Verifier {
    fn parse(&self) -> Result<(Credential, HashAlgorithm), Error> {
        let credential = match (&self.public_key, &self.x509_certificate) {
            (Some(key), None) => {
                PublicKey::from_der(&key.bytes.0).map_err(|error| Error::invalid("publicKey", error))?.into()
            }
            (None, Some(certificate)) => Credential::from_certificate(&certificate.bytes.0)?,
            _ => return Err(Error::invalid("verifier", "expected either publicKey or x509Certificate")),
        };
        let algorithm = credential.key().hash_for(&self.key_details);
        let mismatch =
            || Error::invalid("keyDetails", "the algorithm is unsupported, or is not that of the key");
        Ok((credential, algorithm.ok_or_else(mismatch)?))
    }
}

impl Spec {
    fn parts(&self) -> (&'static str, &Digest, &[Signature]) {
        match self {
            Self::HashedRekord { data, signature } => ("hashedrekord", data, std::slice::from_ref(signature)),
            Self::Dsse { payload_hash, signatures } => ("dsse", payload_hash, signatures),
        }
    }
}

impl Submission {
    /// Parses the body of `POST /api/v2/log/entries`, and verifies its signatures.
    pub fn parse(request: &[u8]) -> Result<Self, Error> {
        match json::parse("request", request)? {
            Request::HashedRekord { digest, signature } => {
                let (credential, algorithm) = signature.verifier.parse()?;
                let entry = Entry::new(
                    Spec::HashedRekord { data: Digest { algorithm, digest }, signature },
                    vec![credential],
                )?;
                entry.verify_digest_signature()?;
                Ok(Self(entry))
            }
            Request::Dsse { envelope, verifiers } => Entry::of_envelope(&envelope, &verifiers).map(Self),
        }
    }

    /// The entry that the log would store.
    pub const fn entry(&self) -> &Entry {
        &self.0
    }
}

impl Entry {
    fn new(spec: Spec, credentials: Vec<Credential>) -> Result<Self, Error> {
        let (kind, digest, signatures) = spec.parts();
        if digest.digest.0.len() != digest.algorithm.digest_len() {
            return Err(Error::invalid(
                "digest",
                format!("expected {} bytes for this key", digest.algorithm.digest_len()),
            ));
        }
        if !(1..=MAX_SIGNATURES).contains(&signatures.len()) {
            return Err(Error::invalid("entry", format!("expected 1 to {MAX_SIGNATURES} signatures")));
        }
        let parts = Body { api_version: VERSION.to_owned(), kind: kind.to_owned(), spec };
        let body = json::encode(&parts);
        if body.len() > MAX_LEAF {
            return Err(Error::invalid(
                "entry",
                format!("its signatures and certificates exceed {MAX_LEAF} bytes"),
            ));
        }
        Ok(Self { body, spec: parts.spec, credentials })
    }

    /// Pairs every signature of the envelope with its verifier.
    fn of_envelope(envelope: &Envelope, verifiers: &[Verifier]) -> Result<Self, Error> {
        if verifiers.len() > MAX_SIGNATURES {
            return Err(Error::invalid("verifiers", format!("at most {MAX_SIGNATURES} are allowed")));
        }
        // The sender is not authorised yet, so a large message is hashed only once with each algorithm.
        let (message, mut digests, mut candidates) = (envelope.signed_message(), BTreeMap::new(), Vec::new());
        for verifier in verifiers {
            let (credential, algorithm) = verifier.parse()?;
            let digest = digests.entry(algorithm).or_insert_with(|| algorithm.digest(&message));
            candidates.push((verifier, credential, digest.clone()));
        }
        let (mut signatures, mut credentials) = (Vec::new(), Vec::new());
        for content in BTreeSet::from_iter(envelope.signatures()?) {
            let signer = candidates
                .iter()
                .find(|(_, credential, digest)| credential.key().verifies_digest(digest, &content.0));
            let (verifier, credential, _) = signer.ok_or(BAD_SIGNATURE)?;
            signatures.push(Signature { content: content.clone(), verifier: Verifier::clone(verifier) });
            credentials.push(credential.clone());
        }
        let payload_hash = Digest::of(HashAlgorithm::Sha256, &envelope.payload.0);
        Self::new(Spec::Dsse { payload_hash, signatures }, credentials)
    }

    /// Parses a canonical body.
    pub fn parse(body: &[u8]) -> Result<Self, Error> {
        let Body { spec, .. } = json::parse("entry", body)?;
        let credentials = spec.parts().2.iter().map(|signature| Ok(signature.verifier.parse()?.0));
        let credentials = credentials.collect::<Result<_, Error>>()?;
        Some(Self::new(spec, credentials)?)
            .filter(|entry| entry.body == body)
            .ok_or_else(|| Error::invalid("entry", "it is not in canonical form"))
    }

    /// The leaf of the log.
    pub fn body(&self) -> &[u8] {
        &self.body
    }

    /// `hashedrekord` or `dsse`.
    pub fn kind(&self) -> &'static str {
        self.spec.parts().0
    }

    /// The digest that was signed or, for `dsse`, that of the payload.
    pub fn digest(&self) -> &[u8] {
        &self.spec.parts().1.digest.0
    }

    /// The keys and certificates of its signers; at least one.
    pub fn credentials(&self) -> &[Credential] {
        &self.credentials
    }

    pub(crate) const fn is_envelope(&self) -> bool {
        matches!(self.spec, Spec::Dsse { .. })
    }

    /// The [ID](PublicKey::signature_id) of each signature, in the order of the credentials.
    pub(crate) fn signature_ids(&self) -> Vec<Hash> {
        let signatures = self.spec.parts().2.iter().zip(&self.credentials);
        signatures
            .map(|(signature, credential)| credential.key().signature_id(&signature.content.0))
            .collect()
    }

    /// Every [digest](Self::digest) under which the signatures of this entry can be logged, given the envelope that they sign.
    pub(crate) fn digests_of(&self, envelope: &Envelope) -> Vec<Vec<u8>> {
        let signatures = self.spec.parts().2.iter().zip(&self.credentials);
        let algorithms: BTreeSet<HashAlgorithm> = signatures
            .filter_map(|(signature, credential)| credential.key().hash_for(&signature.verifier.key_details))
            .collect();
        let message = envelope.signed_message();
        let mut digests: Vec<_> =
            algorithms.into_iter().map(|algorithm| algorithm.digest(&message)).collect();
        digests.push(HashAlgorithm::Sha256.digest(&envelope.payload.0));
        digests
    }

    pub(crate) fn has_certificate(&self, der: &[u8]) -> bool {
        self.spec
            .parts()
            .2
            .iter()
            .flat_map(|signature| &signature.verifier.x509_certificate)
            .any(|it| it.bytes.0 == der)
    }

    pub(crate) fn leaf_hash(&self) -> Hash {
        leaf_hash(&self.body)
    }

    /// Verifies a `hashedrekord`. A `dsse` entry passes, because it does not contain what was signed.
    pub(crate) fn verify_digest_signature(&self) -> Result<(), Error> {
        let Spec::HashedRekord { data, signature } = &self.spec else { return Ok(()) };
        let key = self.credentials[0].key();
        let is_valid = key.hash_for(&signature.verifier.key_details) == Some(data.algorithm)
            && key.verifies_digest(&data.digest.0, &signature.content.0);
        is_valid.then_some(()).ok_or(BAD_SIGNATURE)
    }

    /// Verifies that this is the entry of a valid signature over `digest`.
    pub(crate) fn verify_message(&self, digest: &Digest, content: &Base64) -> Result<(), Error> {
        match &self.spec {
            Spec::HashedRekord { data, signature } if data == digest && signature.content == *content => {
                self.verify_digest_signature()
            }
            _ => Err(BAD_SIGNATURE),
        }
    }

    /// Verifies that this is the entry of a validly signed envelope.
    pub(crate) fn verify_envelope(&self, envelope: &Envelope) -> Result<(), Error> {
        match (&self.spec, envelope.signatures()?.as_slice()) {
            (Spec::HashedRekord { data, .. }, [content]) => {
                self.verify_message(&Digest::of(data.algorithm, &envelope.signed_message()), content)
            }
            (Spec::HashedRekord { .. }, _) => Err(BAD_SIGNATURE),
            (Spec::Dsse { signatures, .. }, _) => {
                let verifiers: Vec<_> =
                    signatures.iter().map(|signature| signature.verifier.clone()).collect();
                (Self::of_envelope(envelope, &verifiers)?.body == self.body)
                    .then_some(())
                    .ok_or(BAD_SIGNATURE)
            }
        }
    }
}
