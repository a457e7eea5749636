//! What a conclusion lacks.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;

use crate::stored_file::StoredFile;

/// The reads that a verdict still needs. A caller makes all of them, and then asks again.
#[derive(Debug, Default)]
#[must_use]
#[non_exhaustive]
pub struct Needs {
    /// Keys whose history is needed: see [`Facts::add_history`](super::Facts::add_history).
    pub keys: BTreeSet<String>,
    /// Digests in hex whose attestations must be listed: see [`Facts::add_attestations`](super::Facts::add_attestations).
    pub subjects: BTreeSet<String>,
    /// Files that must be read, and how each is stated: see [`Facts::add_file`](super::Facts::add_file).
    pub files: BTreeMap<StoredFile, Statement>,
    /// Transactions whose metadata must be read: see [`Facts::add_transaction`](super::Facts::add_transaction).
    pub transactions: BTreeSet<LogIndex>,
    pub(super) room: Room,
}

/// How a file belongs to an artifact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Statement {
    /// The digest of the artifact, in hex.
    pub subject: String,
    /// The first transaction that stated the file.
    pub index: LogIndex,
    /// The [listing](super::listing_of) that its writers claim: see [`Facts::add_unchanged`](super::Facts::add_unchanged).
    pub listing: Option<Hash>,
}

/// The [bytes](super::footprint) that a conclusion may still take; `None` if there is no limit.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Room(pub(super) Option<usize>);

impl Room {
    /// Returns whether anything is left.
    pub(super) fn take(&mut self, bytes: usize) -> bool {
        self.0 = self.0.map(|left| left.saturating_sub(bytes));
        self.0 != Some(0)
    }
}

impl Needs {
    /// Whether the conclusion needs more than the [limit](super::Facts::set_limit), so that reading on is useless.
    pub fn is_too_large(&self) -> bool {
        self.room.0 == Some(0)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
            && self.subjects.is_empty()
            && self.files.is_empty()
            && self.transactions.is_empty()
            && !self.is_too_large()
    }

    /// Whether a search that has just ended is complete.
    pub(super) fn has_no_keys(&self) -> bool {
        self.keys.is_empty() && !self.is_too_large()
    }

    pub(super) fn add_file(&mut self, file: &StoredFile, statement: Statement) {
        let claim = statement.listing;
        let agreed = &mut self.files.entry(file.clone()).or_insert(statement).listing;
        *agreed = agreed.filter(|listing| Some(*listing) == claim);
    }
}
