//! The keys with which clients sign, given as the DER of a `SubjectPublicKeyInfo`. API keys are Ed25519, and the certificates that
//! Quorate issues are ECDSA P-256.

use p256::ecdsa::{Signature, VerifyingKey, signature::Verifier as _};

use super::{ed25519, verifier::read_public_key};
use crate::system::access::ed25519_key;

/// What precedes an uncompressed P-256 point in the DER of a `SubjectPublicKeyInfo` (RFC 5480). Accepting one encoding gives each
/// key one ID, so that a revoked key cannot return under another.
const P256_HEAD: [u8; 26] = [
    0x30, 89, 0x30, 19, 6, 7, 0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1, 6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1,
    7, 3, 66, 0,
];
const P256_POINT_LEN: usize = 65;

/// Whether replicas can verify the signatures of this key.
#[must_use]
pub fn can_sign(public_key: &[u8]) -> bool {
    match ed25519_key(public_key) {
        Some(key) => read_public_key(&key).is_ok(),
        None => p256_key(public_key).is_some(),
    }
}

/// Verifies a signature in the encoding that TLS uses: 64 bytes for Ed25519, and ASN.1 DER over SHA-256 for P-256.
pub(crate) fn verify(public_key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    match ed25519_key(public_key) {
        Some(key) => {
            signature.try_into().is_ok_and(|signature| ed25519::verify_encoded(&key, message, signature))
        }
        None => p256_key(public_key)
            .zip(Signature::from_der(signature).ok())
            .is_some_and(|(key, signature)| key.verify(message, &signature).is_ok()),
    }
}

fn p256_key(public_key: &[u8]) -> Option<VerifyingKey> {
    let point = public_key.strip_prefix(&P256_HEAD).filter(|point| point.len() == P256_POINT_LEN)?;
    VerifyingKey::from_sec1_bytes(point).ok()
}
