//! The records and alias entries that have been read.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytes::Bytes;
use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_core::position::{LogIndex, Revision};

use super::aliases::AliasState;
use super::history::{Content, Write};
use super::record_state::RecordState;
use super::retraction::Retractions;
use super::slot::Slot;

/// The current state of a key. The caller must have verified it.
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
    pub(super) records: Records,
    pub(super) aliases: BTreeMap<Slot, AliasState>,
    /// For each key with an erased value that may have stated a fact, the transaction that wrote it.
    pub(super) lost: BTreeMap<Slot, LogIndex>,
}

/// The records by key. Most keys that a verdict reads were never written, and those take no state.
#[derive(Debug, Default)]
pub(super) struct Records(BTreeMap<Hash, Option<Box<RecordState>>>);

impl Records {
    /// Returns `None` if the key has not been read.
    pub(super) fn get(&self, key: &Hash) -> Option<&RecordState> {
        static UNWRITTEN: LazyLock<RecordState> = LazyLock::new(RecordState::default);
        self.0.get(key).map(|state| state.as_deref().unwrap_or(&UNWRITTEN))
    }

    pub(super) fn get_mut(&mut self, key: &Hash) -> Option<&mut RecordState> {
        self.0.get_mut(key)?.as_deref_mut()
    }
}

impl View {
    /// Adds the current state of a key, or replaces it. Earlier values and retractions are then ignored, so use
    /// [`Facts`](super::Facts) for a verdict.
    pub fn insert(&mut self, slot: Slot, stored: Stored<'_>) {
        let index = LogIndex::default();
        let put = |value, has_lapsed| Content::Put {
            value: Bytes::copy_from_slice(value),
            is_amendment: false,
            has_lapsed,
            authority: Some(Authority::Lift),
        };
        let content = match stored {
            Stored::Never => None,
            Stored::Present(value) => Some(put(value, false)),
            Stored::Removed(value) => Some(put(value, true)),
            Stored::Erased => Some(Content::Erased { at: index }),
        };
        let write = content.map(|content| Write { index, revision: Revision::FIRST, time: None, content });
        self.insert_history(slot, write.as_slice(), &Retractions::default());
    }

    pub(super) fn footprint_of(&self, slot: Slot) -> usize {
        match slot {
            Slot::Record(digest) => self.records.get(&digest).map_or(0, RecordState::footprint),
            Slot::Digest(_) | Slot::Name(_) => self.aliases.get(&slot).map_or(0, AliasState::footprint),
        }
    }

    pub(super) fn insert_history(&mut self, slot: Slot, history: &[Write], retractions: &Retractions) {
        // Most keys were never written, and formatting theirs would dominate the time.
        let key = if history.is_empty() { String::new() } else { slot.to_string() };
        if let Some(index) = retractions.lost_write(&key, &retractions.remaining(history)) {
            self.lost.insert(slot, index);
        }
        match slot {
            Slot::Record(digest) => {
                let state = || Box::new(RecordState::new(digest, history, retractions));
                self.records.0.insert(digest, (!history.is_empty()).then(state));
            }
            Slot::Digest(_) | Slot::Name(_) => {
                self.aliases.insert(slot, AliasState::new(&key, history, retractions));
            }
        }
    }
}
