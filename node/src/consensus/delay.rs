//! How long this node holds up what is agreed on: because its disk syncs slowly, or because its threads do not get to run.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

/// The longest delay since it was last asked for. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct LongestDelay(Arc<AtomicU64>);

impl LongestDelay {
    fn note(&self, delay: Duration) {
        self.0.fetch_max(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Gives the longest delay, and begins anew.
    pub(crate) fn take(&self) -> Duration {
        Duration::from_millis(self.0.swap(0, Ordering::Relaxed))
    }
}

/// Counts appends to the log. Clones share the counters.
///
/// Raft's flushed position cannot replace them: it is reset by every new leader, and stays behind the end of the log
/// while the node waits for a snapshot, although the disk is idle.
#[derive(Clone, Debug, Default)]
pub(crate) struct Appends {
    started: Arc<AtomicU64>,
    synced: Arc<AtomicU64>,
}

impl Appends {
    /// Counts an append as waiting for the disk until the returned completion is called.
    pub(crate) fn track<F: FnOnce()>(&self, done: F) -> impl FnOnce() + use<F> {
        self.started.fetch_add(1, Ordering::Relaxed);
        let synced = Arc::clone(&self.synced);
        move || {
            synced.fetch_add(1, Ordering::Relaxed);
            done();
        }
    }
}

/// Finds delays by looking at regular intervals.
#[derive(Debug, Default)]
pub(crate) struct DelayWatch {
    longest: LongestDelay,
    looked: Option<Duration>,
    appends: Appends,
    /// The number of synced appends at the last look.
    synced: u64,
    /// Since when entries have been waiting for the disk.
    waiting: Option<Duration>,
}

impl DelayWatch {
    pub(crate) fn new(longest: LongestDelay, appends: Appends) -> Self {
        Self { longest, appends, ..Self::default() }
    }

    /// Looks `now` (monotonic), `every` after the last time if this thread got to run.
    pub(crate) fn look(&mut self, now: Duration, every: Duration) {
        if let Some(looked) = self.looked.replace(now) {
            self.longest.note(now.saturating_sub(looked).saturating_sub(every));
        }
        if let Some(since) = self.waiting {
            self.longest.note(now.saturating_sub(since));
        }
        let synced = self.appends.synced.load(Ordering::Relaxed);
        if synced >= self.appends.started.load(Ordering::Relaxed) {
            self.waiting = None;
        } else if self.waiting.is_none() || self.synced != synced {
            self.waiting = Some(now);
        }
        self.synced = synced;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_syncs_and_late_threads_are_delays() {
        let (ms, longest) = (Duration::from_millis, LongestDelay::default());
        let mut watch = DelayWatch::new(longest.clone(), Appends::default());
        let mut look = |now, started, synced| {
            watch.appends.started.store(started, Ordering::Relaxed);
            watch.appends.synced.store(synced, Ordering::Relaxed);
            watch.look(ms(now), ms(100));
        };
        look(0, 5, 5);
        look(100, 6, 6);
        assert_eq!(longest.take(), ms(0));
        // Entry 7 takes 300 ms, and the sync after it 200 ms.
        look(200, 7, 6);
        look(300, 8, 6);
        look(400, 9, 6);
        look(500, 9, 7);
        assert_eq!(longest.take(), ms(300));
        look(600, 9, 7);
        look(700, 9, 9);
        assert_eq!(longest.take(), ms(200));
        look(1_800, 9, 9);
        assert_eq!(longest.take(), ms(1_000), "the thread was a second late");
    }
}
