//! Hashes a file that arrives in pieces.

use quorate_core::hash::Hash;
use serde_json::Value;
use sha1::Sha1;
use sha2::{Digest as _, Sha256, Sha384, Sha512};

#[derive(Default)]
pub(crate) struct Hashers {
    sha256: Sha256,
    others: (Sha1, Sha384, Sha512),
}

impl Hashers {
    /// Returns the SHA-256 of all pieces so far.
    pub(crate) fn sha256(&mut self, pieces: &[Vec<u8>]) -> Value {
        pieces.iter().for_each(|piece| self.sha256.update(piece));
        Hash::new(self.sha256.clone().finalize().into()).to_string().into()
    }

    /// Returns the SHA-256 of all pieces so far, followed by the other digests by which an attestation can name a file.
    pub(crate) fn all(&mut self, pieces: &[Vec<u8>]) -> Value {
        let (sha1, sha384, sha512) = &mut self.others;
        for piece in pieces {
            sha1.update(piece);
            sha384.update(piece);
            sha512.update(piece);
        }
        let (sha1, sha384, sha512) = self.others.clone();
        let others =
            [hex::encode(sha1.finalize()), hex::encode(sha384.finalize()), hex::encode(sha512.finalize())];
        [self.sha256(pieces)].into_iter().chain(others.map(Value::from)).collect()
    }
}
