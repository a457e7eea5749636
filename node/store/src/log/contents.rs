//! What the changes add up to. The same code follows them when they are written and when they are read at a start.

use std::collections::VecDeque;

use super::{
    change::{Change, Head},
    fault::LogFault,
    records::Records,
    segment::Place,
    types::{Bounds, LogId, next_index},
};

/// An entry in a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Held {
    pub(super) id: LogId,
    pub(super) weight: usize,
    pub(super) place: Place,
}

#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) bounds: Bounds,
    pub(super) records: Records,
    /// Consecutive, up to the last entry. They begin after the purged one, except that a log that was never written may
    /// begin anywhere; `open` refuses it then.
    held: VecDeque<Held>,
}

impl Contents {
    /// Without the entries of the segments before this head.
    pub(super) fn from_head(head: Head) -> Self {
        Self { bounds: head.bounds, records: head.records, held: VecDeque::new() }
    }

    pub(super) fn head(&self, previous_bytes: u64) -> Head {
        Head { previous_bytes, bounds: self.bounds, records: self.records.clone() }
    }

    pub(super) fn apply(&mut self, change: &Change, place: Place) {
        match change {
            Change::Head(_) => {}
            Change::Entry(entry) => {
                self.held.push_back(Held { id: entry.id, weight: entry.weight(), place });
                self.bounds.last = Some(entry.id);
            }
            Change::Vote(vote) => self.bounds.vote = Some(*vote),
            Change::Committed(id) => self.bounds.committed = Some(*id),
            Change::Purged(upto) => {
                self.held.drain(..self.held.partition_point(|held| held.id.index <= upto.index));
                self.bounds.purged = self.bounds.purged.max(Some(*upto));
                if self.end() <= next_index(Some(*upto)) {
                    self.bounds.last = self.bounds.purged;
                }
            }
            Change::Truncated(last) => {
                self.held.truncate(self.held.partition_point(|held| held.id.index < next_index(*last)));
                if next_index(*last) < self.end() {
                    self.bounds.last = self.bounds.purged.max(*last);
                }
            }
            Change::Records(records) => self.records.put(records),
        }
    }

    /// The entries in this segment, which is the newest.
    pub(super) fn held_in(&self, segment: u64) -> Vec<Held> {
        self.held.range(self.held.partition_point(|held| held.place.segment < segment)..).copied().collect()
    }

    /// Has the effect of all changes of a segment, given the `entries` that it held in the end and the head of the next segment.
    pub(super) fn skip(&mut self, entries: Vec<Held>, head: Head) {
        // The segment may have truncated and purged entries of those before it.
        let end = entries.first().map_or(next_index(head.bounds.last), |held| held.id.index);
        self.held.truncate(self.held.partition_point(|held| held.id.index < end));
        self.held.drain(..self.held.partition_point(|held| held.id.index < next_index(head.bounds.purged)));
        self.held.extend(entries);
        (self.bounds, self.records) = (head.bounds, head.records);
    }

    /// Index of the first entry that is held; [`Contents::end`] if there is none.
    pub(super) fn first(&self) -> u64 {
        self.held.front().map_or(self.end(), |held| held.id.index)
    }

    /// The index after the last entry.
    pub(super) fn end(&self) -> u64 {
        next_index(self.bounds.last)
    }

    /// The oldest segment with an entry that is neither purged nor truncated.
    pub(super) fn oldest_needed(&self) -> Option<u64> {
        self.held.front().map(|held| held.place.segment)
    }

    /// The index of the last entry in this segment or an older one.
    pub(super) fn last_up_to(&self, segment: u64) -> Option<u64> {
        let count = self.held.partition_point(|held| held.place.segment <= segment);
        Some(self.held.get(count.checked_sub(1)?)?.id.index)
    }

    /// The index of the last entry that is not among the newest ones of this weight together.
    pub(super) fn last_before(&self, weight: u64) -> Option<u64> {
        let mut newer = 0_u64;
        let is_beyond = |held: &&Held| {
            newer = newer.saturating_add(held.weight as u64);
            newer > weight
        };
        self.held.iter().rev().find(is_beyond).map(|held| held.id.index)
    }

    /// `None` if the entry is not there yet, or lies before the last purged one.
    pub(super) fn id_at(&self, index: u64) -> Option<LogId> {
        let held = self.held(index, index.saturating_add(1), 0).next().map(|held| held.id);
        held.or(self.bounds.purged.filter(|purged| purged.index == index))
    }

    /// The entries from `start` on, before `end`, until `max_weight` is used up; at least one if there is one.
    pub(super) fn held(&self, start: u64, end: u64, max_weight: usize) -> impl Iterator<Item = Held> {
        let skipped = usize::try_from(start.saturating_sub(self.first())).unwrap_or(usize::MAX);
        let mut weight = 0_usize;
        self.held.range(skipped.min(self.held.len())..).copied().take_while(move |held| {
            let is_first = weight == 0;
            weight = weight.saturating_add(held.weight);
            held.id.index < end && (is_first || weight <= max_weight)
        })
    }
}

/// Whether an entry may follow `last`: the index rises by one, and the term never falls.
pub(super) fn check_follows(last: Option<LogId>, id: LogId) -> Result<(), LogFault> {
    match last {
        Some(_) if id.index != next_index(last) => {
            Err(LogFault::Gap { expected: next_index(last), found: id.index })
        }
        Some(earlier) if id.term < earlier.term => Err(LogFault::TermFalls { earlier, later: id }),
        _ => Ok(()),
    }
}
