//! The public keys of administrators.

use super::error::HardeningError;
use crate::key::client;

/// A public key that can verify administrative signatures.
#[derive(Debug, Clone)]
pub struct AdminPublicKey(Vec<u8>);

impl AdminPublicKey {
    /// Parses the DER of a `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// [`HardeningError::KeyType`].
    pub fn parse(der: &[u8]) -> Result<Self, HardeningError> {
        client::can_sign(der).then(|| Self(der.to_vec())).ok_or(HardeningError::KeyType)
    }

    /// Verifies a signature in the encoding that TLS uses: 64 bytes for Ed25519, and ASN.1 DER over SHA-256 for P-256.
    ///
    /// # Errors
    /// [`HardeningError::InvalidSignature`].
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), HardeningError> {
        client::verify(&self.0, message, signature).then_some(()).ok_or(HardeningError::InvalidSignature)
    }
}
