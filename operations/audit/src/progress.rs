//! The progress of an audit, for people and monitoring.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::{Comparison, LogIndex, Standing};
use tokio::time::Instant;

use crate::auditor::Auditor;

/// An audit that has heard nothing from the cluster for this long is not up to date.
const SILENCE: Duration = Duration::from_secs(20);

/// What is known about a running audit. The audit updates it, and whoever wants to know reads it.
#[derive(Debug, Default)]
pub struct Progress(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    snapshot: Snapshot,
    heard: Option<Instant>,
    allows_dropped: bool,
    /// Why the signatures cannot be checked.
    hindrance: Option<String>,
}

/// The progress at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Snapshot {
    /// Everything below this log index was recomputed.
    pub size: u64,
    /// The largest certified size that was seen.
    pub certified: u64,
    /// Time of the last block recomputed, microseconds.
    pub time: u64,
    /// Keys ever written.
    pub keys: u64,
    /// Operations recomputed since the start.
    pub operations: u64,
    /// Comparisons of all replicas made.
    pub comparisons: u64,
    /// In the last of them: replicas that agree, are behind, silent, and different.
    pub standings: [usize; 4],
    /// The newest checkpoint that this auditor cosigned, as a note.
    pub note: Option<String>,
    /// The final size, if the ledger was dropped. The audit gets no further then.
    pub dropped_at: Option<u64>,
    /// The lowest log index at which a check of values or signatures has ended.
    pub check_ended_at: Option<u64>,
    /// What keeps the audit from going on.
    pub problem: Option<String>,
}

impl Snapshot {
    /// The log index up to which the ledger has passed all checks, once they have ended.
    #[must_use]
    pub fn audited(&self) -> u64 {
        self.check_ended_at.map_or(self.size, |index| index.min(self.size))
    }
}

impl Progress {
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.lock().snapshot.clone()
    }

    /// Why the audit is not up to date; `None` if it is.
    #[must_use]
    pub fn unready(&self) -> Option<String> {
        let state = self.lock();
        let shown = &state.snapshot;
        if let Some(hindrance) = &state.hindrance {
            return Some(format!("the signatures cannot be checked: {hindrance}"));
        }
        if let Some(size) = shown.dropped_at {
            return (shown.audited() < size && !state.allows_dropped)
                .then(|| format!("dropped at size {size}, but audited only up to size {}", shown.audited()));
        }
        if let Some(problem) = &shown.problem {
            return Some(problem.clone());
        }
        match state.heard {
            None => Some("nothing was heard of the cluster yet".to_owned()),
            Some(heard) if heard.elapsed() > SILENCE => {
                Some(format!("nothing was heard of the cluster for {} s", heard.elapsed().as_secs()))
            }
            Some(_) if shown.size < shown.certified => {
                Some(format!("at size {} of {}", shown.size, shown.certified))
            }
            Some(_) => None,
        }
    }

    pub(crate) fn heard(&self, auditor: &Auditor, certified: u64) {
        let mut state = self.lock();
        state.heard = Some(Instant::now());
        let shown = &mut state.snapshot;
        shown.size = auditor.size().get();
        shown.certified = shown.certified.max(certified);
        shown.time = auditor.time().get();
        shown.keys = auditor.keys();
        shown.operations = auditor.operations();
        shown.problem = None;
    }

    pub(crate) fn compared(&self, comparison: &Comparison) {
        let shown = &mut self.lock().snapshot;
        shown.comparisons = shown.comparisons.saturating_add(1);
        shown.standings = [Standing::Agrees, Standing::Behind, Standing::Silent, Standing::Different]
            .map(|standing| comparison.count(standing));
    }

    pub(crate) fn cosigned(&self, note: String) {
        self.lock().snapshot.note = Some(note);
    }

    pub(crate) fn dropped(&self, size: u64) {
        self.lock().snapshot.dropped_at = Some(size);
    }

    pub(crate) fn allow_dropped(&self, is_allowed: bool) {
        self.lock().allows_dropped = is_allowed;
    }

    pub(crate) fn check_ended(&self, next: LogIndex) {
        let ended_at = &mut self.lock().snapshot.check_ended_at;
        *ended_at = Some(ended_at.map_or(next.get(), |other| other.min(next.get())));
    }

    pub(crate) fn signatures_hindered(&self, hindrance: Option<String>) {
        self.lock().hindrance = hindrance;
    }

    pub(crate) fn stuck(&self, problem: String) {
        self.lock().snapshot.problem = Some(problem);
    }

    /// Every update is a sequence of plain assignments, so after a panic the values are at worst of two
    /// moments.
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
