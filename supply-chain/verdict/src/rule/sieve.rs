//! Selects the writes of a history that a verdict depends on, so that a reader need not fetch or hold what is retracted.

use std::collections::BTreeSet;

use quorate_core::position::LogIndex;

use super::history::{Content, Write};
use super::retraction::Retractions;
use super::slot::Slot;
use crate::record::{Record, Status};
use crate::stored_file::StoredFile;

/// Takes the writes of one key, newest first. [`Facts`](super::Facts) concludes the same from those that it keeps as from all. A
/// [`Repair`](super::Repair) does not.
///
/// A retracted write states nothing, but can show that a later one only copied something from it.
#[derive(Debug)]
pub struct Sieve<'a> {
    key: &'a str,
    slot: Option<Slot>,
    retractions: &'a Retractions,
    has_begun: bool,
    /// Whether the last put was a value of an alias entry, which states only what it adds to the one before it.
    needs_previous: bool,
    /// The SBOMs that a withdrawal names, and may have copied from a record that has not been seen yet.
    copied: BTreeSet<StoredFile>,
}

impl<'a> Sieve<'a> {
    /// Starts before the newest write.
    pub fn new(key: &'a str, retractions: &'a Retractions) -> Self {
        let slot = Slot::parse(key);
        Self { key, slot, retractions, has_begun: false, needs_previous: false, copied: BTreeSet::new() }
    }

    /// Whether the next older write must be kept.
    pub fn keeps(&mut self, write: &Write) -> bool {
        if !self.retractions.covers_transactions() {
            return true;
        }
        // An exception ends if its newest write is retracted.
        let is_newest = !std::mem::replace(&mut self.has_begun, true);
        let counts = !self.retractions.covers(write.index);
        let is_source = match self.slot {
            _ if write.content == Content::Delete => false,
            Some(Slot::Record(_)) => self.follow_copies(write, counts),
            Some(Slot::Digest(_) | Slot::Name(_)) => std::mem::replace(&mut self.needs_previous, counts),
            None => false,
        };
        counts || is_newest || is_source
    }

    /// If no write between the last one that was taken, at `index`, and some earlier log index can be kept, returns that index.
    pub fn skips_to(&self, index: LogIndex) -> Option<LogIndex> {
        let first = self.retractions.first_covered_with(index)?;
        (!self.needs_previous && self.copied.is_empty() && first < index).then_some(first)
    }

    /// Returns whether a withdrawal may have copied an SBOM from this record.
    fn follow_copies(&mut self, write: &Write, counts: bool) -> bool {
        let value = write.value().filter(|_| counts || !self.copied.is_empty());
        let Some(record) = value.and_then(|value| Record::read(self.key.as_bytes(), value)) else {
            return false;
        };
        let is_withdrawal = counts && record.status != Status::Trusted;
        let named = if counts { record.without_inherited().sboms() } else { record.sboms() };
        if is_withdrawal {
            self.copied.extend(named);
            return false;
        }
        named.iter().filter(|file| self.copied.remove(*file)).count() > 0
    }
}
