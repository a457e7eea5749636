//! The hash functions over which Sigstore clients sign.

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256, Sha384, Sha512};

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

impl HashAlgorithm {
    /// The length of a digest in bytes.
    pub const fn digest_len(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha384 => 48,
            Self::Sha512 => 64,
        }
    }

    /// The length of a digest in hex digits.
    pub const fn hex_len(self) -> usize {
        2 * self.digest_len()
    }

    /// Hashes a message.
    pub fn digest(self, message: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha256 => Sha256::digest(message).to_vec(),
            Self::Sha384 => Sha384::digest(message).to_vec(),
            Self::Sha512 => Sha512::digest(message).to_vec(),
        }
    }
}
