//! The Ed25519 key with which a log signs its checkpoints.

use ed25519_dalek::pkcs8::spki::der::pem::LineEnding;
use ed25519_dalek::pkcs8::{DecodePrivateKey as _, EncodePrivateKey as _, KeypairBytes};
use ed25519_dalek::{Signer as _, SigningKey};
use zeroize::Zeroizing;

/// An Ed25519 private key. Its `Debug` output omits the secret.
#[derive(Debug, Clone)]
pub struct SecretKey(SigningKey);

/// A private key cannot be read or generated.
#[derive(Debug, thiserror::Error)]
pub enum SecretKeyError {
    /// The file holds something else.
    #[error(
        "expected an unencrypted Ed25519 private key in PEM, such as the log.key of `quorate sigstore create`"
    )]
    Malformed,
    /// No key can be generated.
    #[error("the operating system provides no random numbers: {0}")]
    Random(getrandom::Error),
}

impl SecretKey {
    /// Generates a key in the PKCS #8 form that OpenSSL writes.
    pub fn generate_pem() -> Result<Zeroizing<String>, SecretKeyError> {
        let mut pair = KeypairBytes { secret_key: [0; 32], public_key: None };
        getrandom::fill(&mut pair.secret_key).map_err(SecretKeyError::Random)?;
        pair.to_pkcs8_pem(LineEnding::LF).map_err(|_| SecretKeyError::Malformed)
    }

    /// Parses the contents of a key file.
    pub fn from_pem(file: &[u8]) -> Result<Self, SecretKeyError> {
        let text = Zeroizing::new(quorate_core::text::read(file).map_err(|_| SecretKeyError::Malformed)?);
        SigningKey::from_pkcs8_pem(&text).map(Self).map_err(|_| SecretKeyError::Malformed)
    }

    /// The raw public key.
    pub fn public_key(&self) -> [u8; 32] {
        self.0.verifying_key().to_bytes()
    }

    /// Signs a message.
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        self.0.sign(message).to_bytes().into()
    }
}
