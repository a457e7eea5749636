//! The hash functions over which Sigstore clients sign.

use serde::{Deserialize, Serialize};
use sha2::digest::DynDigest;

/// A hash function, serialised under its name in Sigstore's messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HashAlgorithm {
    /// SHA-256.
    #[serde(rename = "SHA2_256")]
    Sha256,
    /// SHA-384.
    #[serde(rename = "SHA2_384")]
    Sha384,
    /// SHA-512.
    #[serde(rename = "SHA2_512")]
    Sha512,
}

/// An incremental hash computation.
pub struct Hasher(Box<dyn DynDigest>);

impl HashAlgorithm {
    /// The length of a digest in bytes.
    pub const fn digest_len(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha384 => 48,
            Self::Sha512 => 64,
        }
    }

    /// Starts to hash a stream.
    pub fn hasher(self) -> Hasher {
        Hasher(match self {
            Self::Sha256 => Box::new(sha2::Sha256::default()),
            Self::Sha384 => Box::new(sha2::Sha384::default()),
            Self::Sha512 => Box::new(sha2::Sha512::default()),
        })
    }

    /// Hashes a message.
    pub fn digest(self, message: &[u8]) -> Vec<u8> {
        let mut hasher = self.hasher();
        hasher.update(message);
        hasher.finish()
    }
}

impl Hasher {
    /// Adds the next bytes of the message.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest.
    pub fn finish(self) -> Vec<u8> {
        self.0.finalize().into()
    }
}
