//! Decides which ledgers a trail's range needs, and how far their sections show it to be complete. The exporter and the verifier
//! share this, so that they report the same result.

use std::ops::Range;

use quorate_core::position::Micros;
use quorate_trail::names;

use crate::summary::{End, Summary, TrailSummary, idle_until};

/// What `_system` says about a ledger.
#[derive(Debug, Clone)]
pub(super) enum Status {
    /// Its commit times are at most `time`, and those of its successor are at least `time`.
    Rotated { successor: String, time: Micros },
    /// It was not rotated before this time.
    Current { until: Micros },
    /// The range is of this ledger alone.
    Single,
}

impl Status {
    /// The current ledger erases its own values. A stand-in would let an export leave out a value that every read still returns.
    pub(super) const fn has_stand_ins(&self) -> bool {
        !matches!(self, Self::Current { .. })
    }
}

pub(super) struct Coverage {
    times: Range<Micros>,
    total: Option<Summary>,
    trail: TrailSummary,
}

impl Coverage {
    pub(super) fn new(first: &str, is_single_ledger: bool, times: Range<Micros>) -> Self {
        let name = names::split(first).0.to_owned();
        let trail = TrailSummary {
            name,
            is_single_ledger,
            ledgers: Vec::new(),
            complete_until_ledger: String::new(),
        };
        Self { times, total: None, trail }
    }

    /// Whether a ledger that the range has reached can have transactions in it.
    pub(super) fn needs_section(&self, status: &Status) -> bool {
        !matches!(status, Status::Rotated { time, .. } if *time < self.times.start)
    }

    /// The next ledger, unless the range ends before it.
    pub(super) fn next(&self, status: Status) -> Option<String> {
        match status {
            Status::Rotated { successor, time } if time < self.times.end => Some(successor),
            _ => None,
        }
    }

    /// Adds a ledger's section, and returns whether its end is proven. `is_dropped` says that its checkpoint is the one in its drop record.
    pub(super) fn add(
        &mut self,
        ledger: &str,
        status: &Status,
        is_dropped: bool,
        mut section: Summary,
    ) -> bool {
        if let Status::Current { until } = status {
            section.limit_idleness(*until);
        }
        (section.end, section.complete_until) = self.end_of(status, is_dropped, &section);
        let is_proven = section.end != End::Open;
        self.trail.ledgers.push(ledger.to_owned());
        let earlier = self.total.take();
        match &earlier {
            Some(earlier) if earlier.end == End::Open => {
                section.end = End::Open;
                section.complete_until = earlier.complete_until.min(section.complete_until);
            }
            _ => ledger.clone_into(&mut self.trail.complete_until_ledger),
        }
        if let Some(earlier) = earlier {
            if (earlier.end, section.end) == (End::Cosignatures, End::Leaf) {
                section.end = End::Cosignatures;
            }
            section.transactions += earlier.transactions;
            section.rows += earlier.rows;
            section.erased += earlier.erased;
        }
        self.total = Some(section);
        is_proven
    }

    fn end_of(&self, status: &Status, is_dropped: bool, section: &Summary) -> (End, Micros) {
        let idle_until = idle_until(&section.checkpoint);
        match (section.end, status) {
            (End::Leaf, _) => (End::Leaf, self.times.end),
            (_, Status::Rotated { .. }) if is_dropped => (End::Leaf, self.times.end),
            (_, Status::Rotated { time, .. }) if *time < idle_until => (End::Cosignatures, self.times.end),
            (end, _) => (end, section.complete_until),
        }
    }

    /// `None` if no section was added.
    pub(super) fn finish(self) -> Option<Summary> {
        self.total.map(|total| Summary { trail: Some(self.trail), ..total })
    }
}
