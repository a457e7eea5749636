//! Preconditions of a transaction.
//!
//! Clients build this type, authors sign it and replicas evaluate it. It has two encodings, which can also hold malformed
//! values: `quorate.v1.Precondition` on the wire, and `quorate_ledger::block::Precondition` in a block.

use prost::bytes::Bytes;

use crate::position::{LogIndex, Revision};

/// A condition for a transaction to be committed. The cluster checks it right before it executes the transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Precondition {
    /// The key has a value.
    Exists(Bytes),
    /// The key has no value: it was never written, was deleted, or has expired.
    Absent(Bytes),
    /// The newest write of the key has this revision. `None` means that the key was never written.
    RevisionEquals(Bytes, Option<Revision>),
    /// The key has not been written after this log index.
    NotModifiedAfter(Bytes, LogIndex),
}

impl Precondition {
    /// The key that the condition is about.
    #[must_use]
    pub const fn key(&self) -> &Bytes {
        match self {
            Self::Exists(key)
            | Self::Absent(key)
            | Self::RevisionEquals(key, _)
            | Self::NotModifiedAfter(key, _) => key,
        }
    }

    /// [`Self::RevisionEquals`] for a revision as it is encoded: 0 means that the key was never written.
    #[must_use]
    pub fn at_revision(key: impl Into<Bytes>, revision: u64) -> Self {
        Self::RevisionEquals(key.into(), (revision != 0).then_some(Revision::new(revision)))
    }
}
