//! Reads the buckets of the state tree that a block needs and that are not in memory; on several threads if the disk is waited for.
//!
//! A bucket takes a seek in each sorted run of the table `leaves`, and once the files are not in the system's cache, each seek waits
//! for the disk. Unlike all else in a block, these reads do not depend on each other, and a disk can work on several. But to share
//! reads from the system's cache cost more than it saved, on two cores. So the caller begins alone, and calls helpers when its
//! reads are slow.
//!
//! Contract: only the cache of buckets changes. A read that fails is left to the apply thread, which repeats and reports it.

use std::{
    sync::{
        Arc, LazyLock, PoisonError, RwLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
    vec::Drain,
};

use quorate_ledger::state_tree::LeafReader;
use quorate_runtime::{
    clock::Clock,
    host::{self, Worker},
};

use super::ledger::LedgerView;

/// More than the cores of a small machine, because they may all wait for the disk.
const MOST_HELPERS: usize = 7;
/// A bucket takes a fraction of this from the system's cache, and more from a fast disk.
const SLOW: Duration = Duration::from_micros(300);

/// Started by the first block that needs one. If a thread cannot be started, the others do without it.
static HELPERS: LazyLock<Vec<Worker<Arc<Job>>>> = LazyLock::new(|| {
    let work = |jobs: Drain<'_, Arc<Job>>| jobs.for_each(|job| job.read(|_| {}));
    (0..MOST_HELPERS).filter_map(|_| Worker::start("read-ahead", work).ok()).collect()
});

struct Job {
    /// Locked by all who read, and taken away at the end: the caller waits for the helpers that are at work, and one that wakes up
    /// too late keeps no database open.
    view: RwLock<Option<Arc<LedgerView>>>,
    keys: Vec<Arc<[u8]>>,
    /// The first key that nobody has taken.
    next: AtomicUsize,
}

/// Returns when the buckets of these keys were read.
pub(super) fn read_ahead(view: &Arc<LedgerView>, keys: &[Arc<[u8]>]) {
    // A simulation has one thread.
    if keys.len() < 2 || host::is_simulated() {
        return;
    }
    let clock = Clock::system();
    let (mut last, mut slow) = (clock.monotonic(), 0);
    read_with_helpers(view, keys, |left| {
        let began = std::mem::replace(&mut last, clock.monotonic());
        slow += usize::from(last.saturating_sub(began) > SLOW);
        helpers_worth(slow, left)
    });
}

/// How many helpers pay after so many `slow` reads. One alone says little: the first prepares the others, and any may be preempted.
pub(super) fn helpers_worth(slow: usize, left: usize) -> usize {
    slow.saturating_sub(1).saturating_mul(4).min(left / 2).min(MOST_HELPERS)
}

/// After each bucket that the caller has read, `wanted` is told how many are left, and says how many helpers there should be.
pub(super) fn read_with_helpers(
    view: &Arc<LedgerView>,
    keys: &[Arc<[u8]>],
    mut wanted: impl FnMut(usize) -> usize,
) {
    let view = RwLock::new(Some(Arc::clone(view)));
    let job = Arc::new(Job { view, keys: keys.to_vec(), next: AtomicUsize::new(0) });
    let mut called = 0;
    job.read(|left| {
        let wanted = wanted(left);
        while called < wanted
            && let Some(helper) = HELPERS.get(called)
        {
            helper.queue(Arc::clone(&job));
            called += 1;
        }
    });
    *job.view.write().unwrap_or_else(PoisonError::into_inner) = None;
}

impl Job {
    /// Reads buckets until all are taken; after each, `left` is told how many are not.
    fn read(&self, mut left: impl FnMut(usize)) {
        let view = self.view.read().unwrap_or_else(PoisonError::into_inner);
        let Some(view) = view.as_deref() else { return };
        let reader = LeafReader::new(view);
        while let Some(key) = self.keys.get(self.next.fetch_add(1, Ordering::Relaxed))
            && view.state_tree.lookup(&reader, key).is_ok()
        {
            left(self.keys.len().saturating_sub(self.next.load(Ordering::Relaxed)));
        }
    }
}
