//! Counts and latencies of a run.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hdrhistogram::Histogram;
use quorate_client::{Error, Outcome};
use quorate_core::report::text;
use serde::Serialize;

/// Significant digits of latencies.
const DIGITS: u8 = 3;
/// The longest latency that is distinguished from longer ones: an hour, in microseconds. The histogram has room for it from
/// the start, because growing it can fail.
const LONGEST_US: u64 = 3_600_000_000;

/// The measured time, counted from the start of the run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Window {
    /// The end of the warm-up.
    pub(crate) from: Duration,
    pub(crate) to: Duration,
}

impl Window {
    fn contains(self, time: Duration) -> bool {
        (self.from..self.to).contains(&time)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Read,
    Write,
}

/// A call that has ended. Times are counted from the start of the run.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) kind: Kind,
    /// When it was sent, or, in an open loop, when it was due.
    pub(crate) began: Duration,
    /// When its answer was verified.
    pub(crate) ended: Duration,
    /// How many operations it did, or why it failed.
    pub(crate) outcome: Result<u64, Failed>,
}

/// The reads, or the writes.
#[derive(Debug, Clone)]
pub(crate) struct Tally {
    pub(crate) latencies_us: Histogram<u64>,
    /// Calls that succeeded within the measured time.
    pub(crate) calls: u64,
    pub(crate) operations: u64,
}

/// Calls that failed, by what that means.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Failures {
    /// Nothing was done: the cluster was busy or unreachable until the call timed out.
    #[serde(serialize_with = "text")]
    pub refused: u64,
    /// No answer in time: it may have been done.
    #[serde(rename = "unknown_outcome", serialize_with = "text")]
    pub unknown: u64,
    /// The answer failed verification.
    #[serde(serialize_with = "text")]
    pub untrusted: u64,
    /// The cluster refused it.
    #[serde(serialize_with = "text")]
    pub rejected: u64,
    /// There was nothing to read.
    #[serde(serialize_with = "text")]
    pub absent: u64,
    /// Any other error.
    #[serde(serialize_with = "text")]
    pub other: u64,
}

#[derive(Debug, Clone)]
pub(crate) struct Recording {
    pub(crate) reads: Tally,
    pub(crate) writes: Tally,
    /// Within the measured time.
    pub(crate) failures: Failures,
    /// Calls of an open loop that were due within the measured time and not sent by its end.
    pub(crate) not_sent: u64,
    pub(crate) first_error: Option<Failed>,
}

/// What happened since the last look, warm-up included, for the line that is shown during the run.
#[derive(Debug, Clone)]
pub(crate) struct Recent {
    pub(crate) latencies_us: Histogram<u64>,
    pub(crate) operations: u64,
    pub(crate) errors: u64,
}

/// Why a call failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Failed {
    /// The client returned an error.
    #[error(transparent)]
    Client(#[from] Error),
    /// A read found no value.
    #[error("a key has no value: it was not loaded, or not with these options")]
    Absent,
}

impl Tally {
    fn new() -> Self {
        Self { latencies_us: histogram(), calls: 0, operations: 0 }
    }
}

impl Failures {
    /// The number of failed calls of all kinds.
    pub const fn total(&self) -> u64 {
        let Self { refused, unknown, untrusted, rejected, absent, other } = *self;
        refused + unknown + untrusted + rejected + absent + other
    }

    fn count(&mut self, failed: &Failed) {
        let counter = match failed {
            Failed::Absent => &mut self.absent,
            Failed::Client(Error::Unavailable { outcome: Outcome::NotDone, .. }) => &mut self.refused,
            Failed::Client(Error::Unavailable { outcome: Outcome::Unknown, .. }) => &mut self.unknown,
            Failed::Client(Error::Untrusted { .. }) => &mut self.untrusted,
            Failed::Client(
                Error::Rejected(_) | Error::Frozen { .. } | Error::IdempotencyKeyReused { .. },
            ) => &mut self.rejected,
            Failed::Client(_) => &mut self.other,
        };
        *counter += 1;
    }
}

impl Recording {
    fn new() -> Self {
        Self {
            reads: Tally::new(),
            writes: Tally::new(),
            failures: Failures::default(),
            not_sent: 0,
            first_error: None,
        }
    }

    /// Calls and operations that succeeded within the measured time.
    pub(crate) const fn done(&self) -> (u64, u64) {
        (self.reads.calls + self.writes.calls, self.reads.operations + self.writes.operations)
    }

    /// The latencies of all calls.
    pub(crate) fn latencies_us(&self) -> Histogram<u64> {
        let mut all = self.reads.latencies_us.clone();
        all.add(&self.writes.latencies_us).expect("all histograms have the same bounds");
        all
    }
}

impl Recent {
    fn new() -> Self {
        Self { latencies_us: histogram(), operations: 0, errors: 0 }
    }
}

/// Shared by all clients.
#[derive(Debug)]
pub(crate) struct Recorder {
    window: Window,
    /// Locked for a few dozen nanoseconds at a time.
    notes: Mutex<(Recording, Recent)>,
}

impl Recorder {
    pub(crate) fn new(window: Window) -> Self {
        Self { window, notes: Mutex::new((Recording::new(), Recent::new())) }
    }

    pub(crate) const fn window(&self) -> Window {
        self.window
    }

    /// Records a call. It counts for the rate if it ended within the measured time, for the latency if it began within it.
    pub(crate) fn note(&self, call: Ended) {
        let Ended { kind, began, ended, outcome } = call;
        let mut notes = self.lock();
        let (recording, recent) = &mut *notes;
        match outcome {
            Ok(operations) => {
                let micros = micros(ended.saturating_sub(began));
                recent.latencies_us.saturating_record(micros);
                recent.operations += operations;
                let tally = recording.tally(kind);
                if self.window.contains(ended) {
                    tally.calls += 1;
                    tally.operations += operations;
                }
                if self.window.contains(began) {
                    tally.latencies_us.saturating_record(micros);
                }
            }
            Err(failed) => {
                recent.errors += 1;
                if self.window.contains(ended) || began >= self.window.from {
                    recording.failures.count(&failed);
                }
                recording.first_error.get_or_insert(failed);
            }
        }
    }

    /// Records a call of an open loop that was due and not sent by the end. If it was due within the measured time, it is
    /// counted, with the time that it has waited as its latency, so that percentiles include it.
    pub(crate) fn note_not_sent(&self, kind: Kind, due: Duration) {
        if self.window.contains(due) {
            let mut notes = self.lock();
            notes.0.not_sent += 1;
            let waited = micros(self.window.to.saturating_sub(due));
            notes.0.tally(kind).latencies_us.saturating_record(waited);
        }
    }

    /// Gives and resets what happened since the last call.
    pub(crate) fn take_recent(&self) -> Recent {
        let mut notes = self.lock();
        let recent = notes.1.clone();
        notes.1.latencies_us.reset();
        (notes.1.operations, notes.1.errors) = (0, 0);
        recent
    }

    pub(crate) fn recording(&self) -> Recording {
        self.lock().0.clone()
    }

    fn lock(&self) -> MutexGuard<'_, (Recording, Recent)> {
        // Recording a call cannot panic half-way, and the counts would still be counts.
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recording {
    const fn tally(&mut self, kind: Kind) -> &mut Tally {
        match kind {
            Kind::Read => &mut self.reads,
            Kind::Write => &mut self.writes,
        }
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LONGEST_US, DIGITS).expect("the bounds are valid")
}
