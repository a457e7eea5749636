//! immudb's hashes and proofs, recomputed. Pure.
//!
//! ```text
//! entry        H(len16(metadata) metadata len16(key) key H(value))        version 0: H(key H(value))
//! inner        H(time64 version16 len16(metadata) metadata entries32      version 0: entries16, no metadata
//!                entries_root tree_size64 tree_root)
//! accumulated  H(id64 previous_accumulated inner)
//! ```
//!
//! `entries_root` is the RFC 6962 tree over the entries of a transaction; `tree_root` is that over the accumulated hashes of
//! the first `tree_size` transactions. Numbers are big-endian.

use quorate_core::hash::{Hash, leaf_hash, sha256};
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::proof::inclusion;
use quorate_core::tree::Frontier;
use ring::signature::{ECDSA_P256_SHA256_ASN1, ECDSA_P384_SHA256_ASN1, UnparsedPublicKey};

use super::wire::{DualProof, State, Tx, TxEntry, TxHeader};

pub(super) fn hash(bytes: &[u8]) -> Result<Hash, Flaw> {
    bytes.try_into().map(Hash::new).map_err(|_| Flaw::HashLength)
}

fn short(number: impl TryInto<u16>) -> Result<[u8; 2], Flaw> {
    number.try_into().map(u16::to_be_bytes).map_err(|_| Flaw::TooLong)
}

/// Checks that these are the entries of the transaction, and returns its accumulated hash. Values are not looked at.
pub(super) fn check_entries(tx: &Tx) -> Result<Hash, Flaw> {
    let accumulated = accumulated_hash(&tx.header)?;
    let mut tree = Frontier::new();
    for entry in &tx.entries {
        tree.push(leaf_hash(entry_hash(entry, tx.header.version)?.as_bytes()));
    }
    if tree.size().get() != u64::from(tx.header.entries) || tree.root() != hash(&tx.header.entries_root)? {
        return Err(Flaw::EntriesRoot);
    }
    Ok(accumulated)
}

pub(super) fn has_its_value(entry: &TxEntry) -> bool {
    sha256(&[&entry.value]).as_bytes()[..] == entry.value_hash
}

fn entry_hash(entry: &TxEntry, version: u32) -> Result<Hash, Flaw> {
    let mut metadata = Vec::new();
    metadata.extend(entry.metadata.deleted.then_some(0_u8));
    if let Some(expiration) = &entry.metadata.expiration {
        metadata.push(1);
        metadata.extend(expiration.time_s.to_be_bytes());
    }
    metadata.extend(entry.metadata.non_indexable.then_some(2));
    let (key, value) = (&entry.key, hash(&entry.value_hash)?);
    match version {
        0 if metadata.is_empty() => Ok(sha256(&[key, value.as_bytes()])),
        0 => Err(Flaw::UnhashedMetadata),
        _ => Ok(sha256(&[&short(metadata.len())?, &metadata, &short(key.len())?, key, value.as_bytes()])),
    }
}

fn accumulated_hash(header: &TxHeader) -> Result<Hash, Flaw> {
    let mut metadata = Vec::new();
    if header.metadata.truncated_tx > 0 {
        metadata.push(0);
        metadata.extend(header.metadata.truncated_tx.to_be_bytes());
    }
    if !header.metadata.extra.is_empty() {
        metadata.push(1);
        metadata.extend(short(header.metadata.extra.len())?);
        metadata.extend_from_slice(&header.metadata.extra);
    }
    let versioned = match header.version {
        0 => short(header.entries)?.to_vec(),
        1 => [&short(metadata.len())?[..], &metadata, &header.entries.to_be_bytes()].concat(),
        _ => return Err(Flaw::UnknownVersion),
    };
    let inner = sha256(&[
        &header.time_s.to_be_bytes(),
        &short(header.version)?,
        &versioned,
        hash(&header.entries_root)?.as_bytes(),
        &header.tree_size.to_be_bytes(),
        hash(&header.tree_root)?.as_bytes(),
    ]);
    Ok(link(header.id, &hash(&header.previous_hash)?, &inner))
}

fn link(id: u64, previous: &Hash, inner: &Hash) -> Hash {
    sha256(&[&id.to_be_bytes(), previous.as_bytes(), inner.as_bytes()])
}

/// Checks that the history that ends in this state has a transaction with this id, from 1, and accumulated hash.
pub(super) fn check_in_state(
    id: u64,
    accumulated: Hash,
    proof: &DualProof,
    state: &State,
) -> Result<(), Flaw> {
    let (target, end) = (&proof.target, hash(&state.hash)?);
    if target.id != state.tx || accumulated_hash(target)? != end {
        return Err(Flaw::OtherState);
    }
    if id < target.tree_size {
        let path = proof.inclusion.iter().map(|node| hash(node)).collect::<Result<Vec<_>, _>>()?;
        let (index, size) = (LogIndex::new(id - 1), TreeSize::new(target.tree_size));
        let (leaf, root) = (leaf_hash(accumulated.as_bytes()), hash(&target.tree_root)?);
        return inclusion::verify(&leaf, index, size, &path, &root).map_err(|_| Flaw::NotInState);
    }
    // The newest transactions are not in the tree yet. The first term repeats the hash that is being proven.
    let mut reached = accumulated;
    for (id, inner) in (id..=state.tx).zip(&proof.linear.terms).skip(1) {
        reached = link(id, &reached, &hash(inner)?);
    }
    if reached == end { Ok(()) } else { Err(Flaw::NotInState) }
}

/// Checks the ECDSA signature over `len32(database) database tx64 hash`. The key is an uncompressed point.
pub(super) fn check_signature(state: &State, database: &str, key: &[u8]) -> Result<(), Flaw> {
    let signature = state.signature.as_ref().ok_or(Flaw::Unsigned)?;
    let length = short(database.len())?;
    let signed = [&[0, 0], &length[..], database.as_bytes(), &state.tx.to_be_bytes(), &state.hash].concat();
    let curves = [&ECDSA_P256_SHA256_ASN1, &ECDSA_P384_SHA256_ASN1];
    let holds = curves
        .iter()
        .any(|curve| UnparsedPublicKey::new(*curve, key).verify(&signed, &signature.signature).is_ok());
    if holds { Ok(()) } else { Err(Flaw::WrongSignature) }
}

/// Why a response from immudb fails verification. Most messages follow the id of a transaction.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Flaw {
    #[error("a hash does not have 32 bytes")]
    HashLength,
    #[error("a length is larger than immudb allows")]
    TooLong,
    #[error("its entries do not hash to the root in its header")]
    EntriesRoot,
    #[error("an entry has metadata that its hash does not cover")]
    UnhashedMetadata,
    #[error("its header has a version that this release does not know")]
    UnknownVersion,
    #[error("it does not continue the transaction before it")]
    BrokenChain,
    #[error("it is dated before 1970")]
    NegativeTime,
    #[error("a value is missing, or does not have the hash that its entry names")]
    ValueHash,
    #[error("the server does not send it")]
    NotSent,
    #[error("the server's history ends before it")]
    AfterEnd,
    #[error("it is not in the history of the server's state")]
    NotInState,
    #[error("its proof leads to another state than the server's")]
    OtherState,
    #[error("the server does not sign its state")]
    Unsigned,
    #[error("the server's state is not signed with the given key")]
    WrongSignature,
}
