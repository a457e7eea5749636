//! Public keys of signers.

use p256::ecdsa::signature::hazmat::PrehashVerifier as _;
use p256::pkcs8::{DecodePublicKey, EncodePublicKey};
use quorate_core::hash::{Hash, sha256};
use rsa::traits::PublicKeyParts as _;
use sha2::digest::{FixedOutput, HashMarker, Output, OutputSizeUser, Update, consts::U64};

use crate::digest::HashAlgorithm;

/// A public key of one of the algorithms that Rekor v2 accepts.
#[derive(Debug, Clone)]
pub struct PublicKey {
    key: Key,
    der: Vec<u8>,
}

#[derive(Debug, Clone)]
enum Key {
    P256(p256::ecdsa::VerifyingKey),
    P384(p384::ecdsa::VerifyingKey),
    P521(p521::ecdsa::VerifyingKey),
    Rsa(rsa::PublicKey),
    Ed25519(ed25519_dalek::VerifyingKey),
}

/// A key is malformed, or uses another algorithm.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error(
    "expected a public key for ECDSA (P-256, P-384 or P-521), Ed25519, or RSA with 2048, 3072 or 4096 bits"
)]
pub struct UnsupportedKey;

impl PublicKey {
    /// Parses a `SubjectPublicKeyInfo`.
    pub fn from_der(der: &[u8]) -> Result<Self, UnsupportedKey> {
        let parsed = Self::parse(der, Key::P256)
            .or_else(|| Self::parse(der, Key::P384))
            .or_else(|| Self::parse(der, Key::P521))
            .or_else(|| Self::parse(der, Key::Ed25519))
            .or_else(|| Self::parse(der, Key::Rsa));
        let is_strong = |parsed: &Self| match &parsed.key {
            Key::Rsa(key) => matches!(key.size(), 256 | 384 | 512),
            Key::Ed25519(key) => !key.is_weak(),
            Key::P256(_) | Key::P384(_) | Key::P521(_) => true,
        };
        parsed.filter(is_strong).ok_or(UnsupportedKey)
    }

    fn parse<K: DecodePublicKey + EncodePublicKey>(der: &[u8], variant: fn(K) -> Key) -> Option<Self> {
        let key = K::from_public_key_der(der).ok()?;
        // A curve point has a compressed encoding too, which must not give an untrusted key a second ID.
        Some(Self { der: key.to_public_key_der().ok()?.into_vec(), key: variant(key) })
    }

    /// The canonical `SubjectPublicKeyInfo`.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// The SHA-256 of [`Self::der`].
    pub fn id(&self) -> Hash {
        sha256(&[&self.der])
    }

    /// The hash function that a Sigstore `keyDetails` value stands for, or `None` if it does not describe this key.
    pub fn hash_for(&self, details: &str) -> Option<HashAlgorithm> {
        match (&self.key, details) {
            (Key::P256(_), "PKIX_ECDSA_P256_SHA_256") => Some(HashAlgorithm::Sha256),
            (Key::P384(_), "PKIX_ECDSA_P384_SHA_384") => Some(HashAlgorithm::Sha384),
            (Key::P521(_), "PKIX_ECDSA_P521_SHA_512") | (Key::Ed25519(_), "PKIX_ED25519_PH") => {
                Some(HashAlgorithm::Sha512)
            }
            (Key::Rsa(key), _) if details == format!("PKIX_RSA_PKCS1V15_{}_SHA256", key.size() * 8) => {
                Some(HashAlgorithm::Sha256)
            }
            _ => None,
        }
    }

    /// Verifies a signature over a digest. For Ed25519, this is the variant Ed25519ph.
    pub fn verifies_digest(&self, digest: &[u8], signature: &[u8]) -> bool {
        match &self.key {
            Key::P256(key) => p256::ecdsa::Signature::from_der(signature)
                .is_ok_and(|it| key.verify_prehash(digest, &it).is_ok()),
            Key::P384(key) => p384::ecdsa::Signature::from_der(signature)
                .is_ok_and(|it| key.verify_prehash(digest, &it).is_ok()),
            Key::P521(key) => p521::ecdsa::Signature::from_der(signature)
                .is_ok_and(|it| key.verify_prehash(digest, &it).is_ok()),
            Key::Rsa(key) => key.verify(rsa::Pkcs1v15Sign::new::<sha2::Sha256>(), digest, signature).is_ok(),
            Key::Ed25519(key) => match (digest.try_into(), signature.try_into()) {
                (Ok(digest), Ok(signature)) => {
                    key.verify_prehashed_strict(Finished(digest), None, &signature).is_ok()
                }
                _ => false,
            },
        }
    }

    /// Identifies a signature by this key. All encodings that can be derived from it without the private key have the same ID.
    pub fn signature_id(&self, signature: &[u8]) -> Hash {
        // If (r, s) is a valid ECDSA signature, so is (r, -s). Verification accepts only one encoding for the other algorithms.
        let normalised = match &self.key {
            Key::P256(_) => {
                p256::ecdsa::Signature::from_der(signature).ok().map(|it| it.normalize_s().to_vec())
            }
            Key::P384(_) => {
                p384::ecdsa::Signature::from_der(signature).ok().map(|it| it.normalize_s().to_vec())
            }
            Key::P521(_) => {
                p521::ecdsa::Signature::from_der(signature).ok().map(|it| it.normalize_s().to_vec())
            }
            Key::Rsa(_) | Key::Ed25519(_) => None,
        };
        sha256(&[self.id().as_bytes(), normalised.as_deref().unwrap_or(signature)])
    }

    /// Verifies a signature over a message. A DSSE envelope names no algorithm, so each usual one for this key is accepted.
    pub fn verifies_message(&self, message: &[u8], signature: &[u8]) -> bool {
        let with = |hash: HashAlgorithm| self.verifies_digest(&hash.digest(message), signature);
        match &self.key {
            Key::P256(_) | Key::Rsa(_) => with(HashAlgorithm::Sha256),
            // cosign 2 hashes with SHA-256 for every curve.
            Key::P384(_) => with(HashAlgorithm::Sha384) || with(HashAlgorithm::Sha256),
            Key::P521(_) => with(HashAlgorithm::Sha512) || with(HashAlgorithm::Sha256),
            Key::Ed25519(key) => {
                signature.try_into().is_ok_and(|it| key.verify_strict(message, &it).is_ok())
                    || with(HashAlgorithm::Sha512)
            }
        }
    }
}

/// A SHA-512 digest in the shape of a hasher, because `ed25519-dalek` accepts a prehash in no other form. It only finalises it.
#[derive(Clone, Default)]
struct Finished(Output<sha2::Sha512>);

impl HashMarker for Finished {}

impl OutputSizeUser for Finished {
    type OutputSize = U64;
}

impl Update for Finished {
    fn update(&mut self, _: &[u8]) {
        unreachable!("a finished digest takes no input");
    }
}

impl FixedOutput for Finished {
    fn finalize_into(self, out: &mut Output<Self>) {
        *out = self.0;
    }
}
