//! Fields of fixed length: hashes, salts, and paths of hashes.

use bytes::Bytes;
use quorate_core::entry::Salt;
use quorate_core::hash::Hash;

use super::{WireError, WireProblem};

/// Longest path of any tree: a tree has at most 2^64 leaves.
const MAX_PATH: usize = 64;

/// Reads a path of hashes.
///
/// # Errors
/// [`WireProblem::HashLength`] for the first element that is not a hash; [`WireProblem::PathLength`] for a path
/// longer than that of any tree.
pub fn path_from_wire(field: &str, path: &[Bytes]) -> Result<Vec<Hash>, WireError> {
    if path.len() > MAX_PATH {
        return Err(WireError::new(field, WireProblem::PathLength { got: path.len() }));
    }
    // Collecting results would not know the length, and grow the vector several times.
    let mut hashes = Vec::with_capacity(path.len());
    for (place, bytes) in path.iter().enumerate() {
        hashes.push(Hash::try_from(bytes.as_ref()).map_err(|_| {
            WireError::new(format!("{field}[{place}]"), WireProblem::HashLength { got: bytes.len() })
        })?);
    }
    Ok(hashes)
}

/// A path of hashes for the wire. They share one allocation: a certified write is answered with about fifty.
#[must_use]
pub fn path_to_wire(path: &[Hash]) -> Vec<Bytes> {
    let mut all = Vec::with_capacity(size_of_val(path));
    path.iter().for_each(|hash| all.extend_from_slice(hash.as_bytes()));
    let mut rest = Bytes::from(all);
    path.iter().map(|_| rest.split_to(Hash::LEN)).collect()
}

/// Reads a salt: exactly 16 bytes.
///
/// # Errors
/// [`WireProblem::SaltLength`].
pub fn salt_from_wire(field: &str, bytes: &[u8]) -> Result<Salt, WireError> {
    Salt::try_from(bytes).map_err(|_| WireError::new(field, WireProblem::SaltLength { got: bytes.len() }))
}

/// The bytes as a vector, without a copy if nobody else holds them.
pub(super) fn owned(bytes: Bytes) -> Vec<u8> {
    Vec::from(bytes)
}
