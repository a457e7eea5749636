//! The part of a ledger that has been read.

use std::collections::BTreeMap;

use quorate_core::hash::Hash;

use super::aliases::Aliases;
use super::slot::Slot;
use crate::identity::Identity;
use crate::record::Record;
use crate::verdict::Verdict;

/// The state of a key. The caller must have verified it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stored<'a> {
    /// The key has never had a value.
    Never,
    /// The current value.
    Present(&'a [u8]),
    /// The key was deleted or has expired. This is the last value in its history.
    Removed(&'a [u8]),
    /// The last value of the key was erased.
    Erased,
}

/// Records and alias entries, as they were read.
#[derive(Debug, Default)]
pub struct View {
    pub(super) records: BTreeMap<Hash, RecordState>,
    /// `None` stands for an entry that was erased or overwritten with something else.
    pub(super) aliases: BTreeMap<Slot, Option<Aliases>>,
}

/// What the rule needs to know about the key of a record.
#[derive(Debug)]
pub(super) struct RecordState {
    /// The verdict for this key alone.
    pub(super) verdict: Verdict,
    pub(super) written: bool,
    /// The identities that the last record states.
    pub(super) links: Vec<Identity>,
    /// The key of the commit's record in the format of `immudb_wrapper`.
    pub(super) wrapper_key: Option<Hash>,
}

impl View {
    /// Adds the state of a key, or replaces it.
    pub fn insert(&mut self, slot: Slot, stored: Stored<'_>) {
        if let Slot::Record(key) = slot {
            self.records.insert(key, RecordState::new(key, stored));
            return;
        }
        let aliases = match stored {
            Stored::Never => Some(Aliases::default()),
            Stored::Present(value) | Stored::Removed(value) => Aliases::read(value),
            Stored::Erased => None,
        };
        self.aliases.insert(slot, aliases);
    }
}

impl RecordState {
    fn new(key: Hash, stored: Stored<'_>) -> Self {
        let read = |value| Verdict::with_record(key.to_string().as_bytes(), Some(value));
        let (verdict, record) = match stored {
            Stored::Never => (Verdict::Unknown, None),
            Stored::Present(value) => read(value),
            // Removing a record ends trust, but never an untrust.
            Stored::Removed(value) => match read(value) {
                (Verdict::Trusted | Verdict::Unsupported, record) => (Verdict::Unknown, record),
                untrusted => untrusted,
            },
            // Nothing shows whether the erased record was an untrust.
            Stored::Erased => (Verdict::Untrusted, None),
        };
        Self {
            verdict,
            written: stored != Stored::Never,
            links: record.as_ref().map(Record::identities).unwrap_or_default(),
            wrapper_key: record.as_ref().and_then(Record::wrapper_key),
        }
    }
}
