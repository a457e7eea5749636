//! The public keys of administrators. API keys are Ed25519, and operator certificates are ECDSA P-256.

use p256::ecdsa::signature::Verifier as _;

use super::error::HardeningError;
use crate::{access::ed25519_key, key::read_public_key};

/// What precedes an uncompressed P-256 point in the DER of a `SubjectPublicKeyInfo` (RFC 5480). Accepting one encoding gives each
/// key one ID, so that a revoked key cannot return under another.
const P256_HEAD: [u8; 26] = [
    0x30, 89, 0x30, 19, 6, 7, 0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1, 6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1,
    7, 3, 66, 0,
];
const P256_POINT_LEN: usize = 65;

/// A public key that can verify administrative signatures.
#[derive(Debug, Clone)]
pub struct AdminPublicKey(Algorithm);

#[derive(Debug, Clone)]
enum Algorithm {
    Ed25519(ed25519_dalek::VerifyingKey),
    P256(p256::ecdsa::VerifyingKey),
}

impl AdminPublicKey {
    /// Parses the DER of a `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// [`HardeningError::KeyType`].
    pub fn parse(der: &[u8]) -> Result<Self, HardeningError> {
        let algorithm = match ed25519_key(der) {
            Some(key) => read_public_key(&key).ok().map(Algorithm::Ed25519),
            None => der
                .strip_prefix(&P256_HEAD)
                .filter(|point| point.len() == P256_POINT_LEN)
                .and_then(|point| p256::ecdsa::VerifyingKey::from_sec1_bytes(point).ok())
                .map(Algorithm::P256),
        };
        algorithm.map(Self).ok_or(HardeningError::KeyType)
    }

    /// Verifies a signature in the encoding that TLS uses: 64 bytes for Ed25519, and ASN.1 DER over SHA-256 for P-256.
    ///
    /// # Errors
    /// [`HardeningError::InvalidSignature`].
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), HardeningError> {
        let is_valid = match &self.0 {
            Algorithm::Ed25519(key) => ed25519_dalek::Signature::from_slice(signature)
                .is_ok_and(|signature| key.verify_strict(message, &signature).is_ok()),
            Algorithm::P256(key) => p256::ecdsa::Signature::from_der(signature)
                .is_ok_and(|signature| key.verify(message, &signature).is_ok()),
        };
        is_valid.then_some(()).ok_or(HardeningError::InvalidSignature)
    }
}
