//! The newest entries of the log, in memory.
//!
//! Followers that keep up, and the apply thread, read entries that were written a moment ago. They get them from here, without
//! a copy (the bytes are shared). Bounded by weight and count; older entries are read from their segments.

use std::collections::VecDeque;

use super::{
    change::Change,
    types::{LogEntry, next_index},
};

/// Consecutive entries up to the end of the log.
#[derive(Debug)]
pub(super) struct Tail {
    entries: VecDeque<LogEntry>,
    weight: usize,
    max_weight: usize,
    max_entries: usize,
}

impl Tail {
    pub(super) fn new(max_weight: usize, max_entries: usize) -> Self {
        Self { entries: VecDeque::new(), weight: 0, max_weight, max_entries }
    }

    pub(super) fn apply(&mut self, change: Change) {
        match change {
            Change::Entry(entry) => self.push(entry),
            Change::Purged(upto) => {
                while self.entries.front().is_some_and(|entry| entry.id.index <= upto.index) {
                    self.drop_front();
                }
            }
            Change::Truncated(last) => {
                while let Some(old) = self.entries.pop_back_if(|entry| entry.id.index >= next_index(last)) {
                    self.weight = self.weight.saturating_sub(old.weight());
                }
            }
            Change::Head(_) | Change::Vote(_) | Change::Committed(_) | Change::Records(_) => {}
        }
    }

    /// Drops the oldest entries beyond the bounds; the newest always stays.
    fn push(&mut self, entry: LogEntry) {
        self.weight = self.weight.saturating_add(entry.weight());
        self.entries.push_back(entry);
        while self.entries.len() > 1
            && (self.weight > self.max_weight || self.entries.len() > self.max_entries)
        {
            self.drop_front();
        }
    }

    fn drop_front(&mut self) {
        if let Some(old) = self.entries.pop_front() {
            self.weight = self.weight.saturating_sub(old.weight());
        }
    }

    pub(super) fn get(&self, index: u64) -> Option<&LogEntry> {
        let offset = index.checked_sub(self.entries.front()?.id.index)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }
}
