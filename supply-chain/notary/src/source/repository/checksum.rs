//! The checksums that metadata may state. Weaker algorithms are ignored.

use quorate_core::hash::{Hash, sha256};
use sha2::{Digest as _, Sha512};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Checksum {
    Sha256(Hash),
    Sha512([u8; 64]),
}

impl Checksum {
    /// Takes the values of two fields, where a missing one is empty. The SHA-256 is preferred, because it is the key of a record.
    pub(super) fn parse(sha256: &str, sha512: &str) -> Option<Self> {
        if !sha256.is_empty() {
            return Hash::from_hex(&sha256.to_ascii_lowercase()).ok().map(Self::Sha256);
        }
        hex::decode(sha512).ok()?.try_into().ok().map(Self::Sha512)
    }

    pub(super) fn check(&self, bytes: &[u8]) -> Result<(), String> {
        let (is_equal, algorithm) = match self {
            Self::Sha256(expected) => (*expected == sha256(&[bytes]), "SHA-256"),
            Self::Sha512(expected) => (expected[..] == Sha512::digest(bytes)[..], "SHA-512"),
        };
        if is_equal { Ok(()) } else { Err(mismatch(algorithm)) }
    }
}

pub(super) fn mismatch(algorithm: &str) -> String {
    format!("its {algorithm} is not the one that the repository lists")
}
