//! Counts the writes of the chosen streams twice, from the rows and from the state tree, in constant memory.
//!
//! Each key that was written in the window has exactly one first write there. If the rows have as many first writes as the state has such
//! keys, they show every key's revision before the window. The state shows its revision at the end, and revisions have no gaps, so the
//! differences add up to the number of writes. Rows are distinct writes in the window, so that many rows are all of them.

use std::ops::Range;

use quorate_core::entry::Operation;
use quorate_core::position::{LogIndex, Micros};

/// The log indexes of a range: those of the proof's leaves, without the first and the last if their times are outside it.
pub(crate) fn window(
    times: &Range<Micros>,
    (first, first_time): (LogIndex, Micros),
    (last, last_time): (LogIndex, Micros),
) -> Range<u64> {
    first.get() + u64::from(first_time < times.start)..last.get() + u64::from(last_time < times.end)
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    keys: u64,
    /// The sum of the keys' revisions at the end of the window.
    revisions: u128,
}

impl Tally {
    /// Adds the write of a row. `start` is where the window begins.
    pub(crate) fn add_row(&mut self, start: u64, write: &Operation) {
        let is_first = write.prev_index.is_none_or(|previous| previous.get() < start);
        self.keys += u64::from(is_first);
        self.revisions += if is_first { u128::from(write.revision.get()) } else { 1 };
    }

    /// Adds a key of the state, given either its newest write, or its first write after the window.
    pub(crate) fn add_key(&mut self, window: &Range<u64>, index: LogIndex, write: &Operation) {
        let revision = u128::from(write.revision.get());
        let revision = match write.prev_index {
            _ if window.contains(&index.get()) => revision,
            Some(previous) if window.contains(&previous.get()) => revision.saturating_sub(1),
            _ => return,
        };
        self.keys += 1;
        self.revisions += revision;
    }
}

/// The write before this one, if that too is after the window. This write then says nothing about the window.
pub(super) fn also_after(window: &Range<u64>, write: &Operation) -> Option<LogIndex> {
    write.prev_index.filter(|previous| previous.get() >= window.end)
}
