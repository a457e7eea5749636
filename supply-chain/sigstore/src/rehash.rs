//! Hashes files with the algorithms of P-384, P-521 and Ed25519 keys. The notary identifies them by SHA-256 only.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};

use quorate_client::files::FileError;
use quorate_notary::{Artifact, Kind};
use quorate_signature::{HashAlgorithm, Hasher};

/// The digests of a file. Other artifacts have none.
pub(crate) fn rehash(artifact: &Artifact, algorithms: &[HashAlgorithm]) -> Result<Vec<Vec<u8>>, FileError> {
    if artifact.kind != Kind::File || algorithms.is_empty() {
        return Ok(Vec::new());
    }
    let read = || {
        let mut reader = BufReader::with_capacity(1 << 16, File::open(&artifact.name)?);
        let mut identity = HashAlgorithm::Sha256.hasher();
        let mut hashers: Vec<Hasher> = algorithms.iter().map(|algorithm| algorithm.hasher()).collect();
        while let chunk @ [_, ..] = reader.fill_buf()? {
            hashers.iter_mut().chain([&mut identity]).for_each(|hasher| hasher.update(chunk));
            let length = chunk.len();
            reader.consume(length);
        }
        // Otherwise the signature of one content would be combined with the records of another.
        if identity.finish() != artifact.sha256.as_bytes() {
            return Err(io::Error::other("it changed while it was being checked"));
        }
        Ok(hashers.into_iter().map(Hasher::finish).collect())
    };
    read().map_err(FileError::io("read", &artifact.name))
}
