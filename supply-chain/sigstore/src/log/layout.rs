//! The keys under which a log is stored. Their format is stable, and `docs/reference/sigstore.md` describes it.

use quorate_client::{Hash, Revision, TreeSize, Value};
use quorate_core::hash::sha256;
use quorate_core::tree::Frontier;
use quorate_keys::Key;
use quorate_keys::registry::{
    SIGSTORE_BY_DIGEST, SIGSTORE_BY_SIGNER, SIGSTORE_ENTRY, SIGSTORE_HEAD, SIGSTORE_LOG, SIGSTORE_SIGNERS,
    SIGSTORE_SUBTREE, SIGSTORE_SUCCESSORS, SIGSTORE_TURN,
};

use crate::error::Error;
use crate::format::entry::Entry;
use crate::signer::credential::SignerId;

pub(crate) const DESCRIPTOR: Key = SIGSTORE_LOG.root();
pub(crate) const SUCCESSORS: Key = SIGSTORE_SUCCESSORS.root();
pub(crate) const SIGNERS: Key = SIGSTORE_SIGNERS.root();
pub(crate) const HEAD: Key = SIGSTORE_HEAD.root();
pub(crate) const TURN: Key = SIGSTORE_TURN.root();

pub(crate) fn entry(index: u64) -> Key {
    SIGSTORE_ENTRY.key(format!("{index:016x}"))
}

/// The root of a complete subtree of 256^`level` entries.
pub(crate) fn subtree(level: u8, index: u64) -> Key {
    SIGSTORE_SUBTREE.key(format!("{level}/{index:016x}"))
}

pub(crate) fn digest_prefix(digest: &[u8]) -> Key {
    SIGSTORE_BY_DIGEST.key(format!("{}/", hex::encode(digest)))
}

/// The key does not depend on the entry's index, so it also detects duplicates.
pub(crate) fn by_digest(entry: &Entry) -> Key {
    digest_prefix(entry.digest()).join(entry.leaf_hash().to_string())
}

pub(crate) fn signer_prefix(signer: &SignerId) -> Key {
    SIGSTORE_BY_SIGNER.key(format!("{}/", sha256(&[signer.to_string().as_bytes()])))
}

pub(crate) fn by_signer(signer: &SignerId, index: u64) -> Key {
    signer_prefix(signer).join(format!("{index:016x}"))
}

/// Parses the value of an index key.
pub(crate) fn decode_index(value: &[u8]) -> Option<u64> {
    str::from_utf8(value).ok()?.parse().ok()
}

/// The tree size as 8 big-endian bytes, followed by the roots of the tree's complete subtrees from left to right.
pub(crate) fn encode_head(tree: &Frontier) -> Vec<u8> {
    tree.size()
        .to_be_bytes()
        .into_iter()
        .chain(tree.peaks().iter().flat_map(|peak| *peak.as_bytes()))
        .collect()
}

pub(crate) fn decode_head(value: &[u8]) -> Result<Frontier, Error> {
    let decode = || {
        let (size, peaks) = value.split_first_chunk()?;
        let (peaks, []) = peaks.as_chunks() else { return None };
        Frontier::from_parts(TreeSize::from_be_bytes(*size), peaks.iter().copied().map(Hash::new).collect())
            .ok()
    };
    decode().ok_or_else(|| Error::damaged_key(HEAD))
}

/// Requires that a key still holds the first value that was written to it.
pub(super) fn written_once(key: impl AsRef<[u8]>, value: Option<Value>) -> Result<Value, Error> {
    value
        .filter(|value| value.revision == Revision::FIRST && !value.is_amendment())
        .ok_or_else(|| Error::damaged_key(key))
}
