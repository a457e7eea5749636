//! Finds the values that a response leaves out without showing a transaction that erased them.
//!
//! In a rotated ledger, the trail's control ledger may record their [erasure](quorate_core::trail). The caller looks for it there, and
//! passes what it has proven as [`AnswerCheckpoint::erased_in_trail`](crate::AnswerCheckpoint). Any other missing value fails verification.

use std::collections::BTreeSet;

use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;
use quorate_core::trail::StandIn;
use quorate_proto::v1;

/// A put without its value, as a response claims it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingValue {
    /// The log index of its transaction.
    pub index: LogIndex,
    /// Its key.
    pub key: Vec<u8>,
    /// The digest of its value.
    pub digest: Hash,
}

impl MissingValue {
    fn of(index: u64, operation: &[u8]) -> Option<Self> {
        let put = Operation::decode(operation).ok().filter(|operation| operation.kind == OpKind::Put)?;
        Some(Self { index: LogIndex::new(index), key: put.key, digest: put.value_digest })
    }

    /// Those in the items of a get or a scan.
    pub fn in_items<'a>(items: impl IntoIterator<Item = &'a v1::Item>) -> Vec<Self> {
        let is_missing = |item: &&v1::Item| item.state() == v1::KeyState::Erased && item.erased_by.is_none();
        items
            .into_iter()
            .filter(is_missing)
            .filter_map(|item| Self::of(item.index?, &item.operation))
            .collect()
    }

    /// Those in a page of a history.
    pub fn in_history(page: &v1::HistoryResponse) -> Vec<Self> {
        let erases = page.erasures.iter().flat_map(|transaction| &transaction.operations);
        let erased: BTreeSet<LogIndex> =
            erases.filter_map(|erase| Operation::decode(&erase.operation).ok()?.prev_index).collect();
        let mut missing = Vec::new();
        for write in page.writes.iter().filter(|write| !erased.contains(&LogIndex::new(write.index))) {
            let without_value = write.operations.iter().filter(|shown| shown.content.is_none());
            missing.extend(without_value.filter_map(|shown| Self::of(write.index, &shown.operation)));
        }
        missing
    }

    /// Its key in [`TrailErasures`](quorate_core::answer::TrailErasures).
    pub fn id(&self) -> (LogIndex, Vec<u8>, Hash) {
        (self.index, self.key.clone(), self.digest)
    }

    /// The prefix under which its stand-in is, if it is a put of this ledger.
    pub fn stand_in_prefix(&self, ledger: &str) -> Vec<u8> {
        StandIn::prefix(ledger, self.index, &self.key)
    }

    /// Whether a key of the control ledger is its stand-in. A transaction names a key only once, so the position need not be known.
    pub fn has_stand_in(&self, ledger: &str, key: &[u8]) -> bool {
        StandIn::parse(key).is_some_and(|it| {
            it.ledger == ledger && it.index == self.index && it.matches(&self.key, &self.digest)
        })
    }
}
