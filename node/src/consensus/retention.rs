//! Decides how far the log is purged.
//!
//! The log is purged up to the current snapshot, less a margin for followers that are briefly away. A follower that is receiving
//! entries *pins* those that it still needs, but only within a bound: once it is further behind, or delays an erasure for too
//! long, its entries are released, its append session fails, and it catches up from a snapshot.
//!
//! openraft's own policy is disabled, because it postpones the whole purge for as long as any follower needs a part of it.

use std::{
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

use super::settings::ConsensusConfig;
use crate::{store::log::LogStore, sync::lock};

/// What keeps entries in the log, and what needs them gone. Clones share it. An *end* is the index after the last entry.
#[derive(Clone, Default)]
pub(crate) struct Retention(Arc<Shared>);

#[derive(Default)]
struct Shared {
    pins: Mutex<Vec<Weak<AtomicU64>>>,
    /// The end of the entries that openraft was told to purge.
    released: AtomicU64,
    /// The end of the entries that erasure needs purged, and since when.
    demanded: Mutex<Option<(u64, Instant)>>,
}

/// Keeps the entries that one follower still needs, until it is dropped.
pub(crate) struct LogPin {
    from: Arc<AtomicU64>,
    retention: Retention,
}

impl LogPin {
    pub(crate) fn advance(&self, from: u64) {
        self.from.store(from, Ordering::Relaxed);
    }

    /// Whether a purge is waiting for the holder to give up.
    pub(crate) fn is_overrun(&self) -> bool {
        self.from.load(Ordering::Relaxed) < self.retention.0.released.load(Ordering::Relaxed)
    }
}

impl Retention {
    /// Pins the entries from this index on.
    pub(crate) fn pin(&self, from: u64) -> LogPin {
        let from = Arc::new(AtomicU64::new(from));
        lock(&self.0.pins).push(Arc::downgrade(&from));
        LogPin { from, retention: self.clone() }
    }

    /// Requests a purge up to `end`, including the margin. Repeating a request does not restart its grace period.
    pub(crate) fn demand(&self, end: u64) {
        let mut demanded = lock(&self.0.demanded);
        if demanded.is_none_or(|(earlier, _)| earlier < end) {
            *demanded = Some((end, Instant::now()));
        }
    }

    /// The end of the entries to purge now, if there are any. `snapshot_end` is that of the current snapshot.
    pub(crate) fn due(&self, config: &ConsensusConfig, log: &LogStore, snapshot_end: u64) -> Option<u64> {
        let beyond = |bytes| log.last_before(bytes).map_or(0, |last| last + 1);
        let demanded_for = |time| {
            lock(&self.0.demanded).filter(|(_, since)| since.elapsed() >= time).map_or(0, |(end, _)| end)
        };
        let margin = snapshot_end.saturating_sub(config.keep_entries).max(beyond(config.keep_bytes));
        let mut end = margin.max(demanded_for(Duration::ZERO)).min(snapshot_end);
        if let Some(pinned) = self.first_pinned().filter(|pinned| *pinned < end) {
            let overdue = beyond(config.snapshot.held_log_bytes).max(demanded_for(config.purge_grace));
            end = end.min(pinned.max(overdue));
        }
        (end > self.0.released.load(Ordering::Relaxed)).then_some(end)
    }

    /// Overruns the pins before `end`. openraft must know of the purge first, or it would send the same entries again.
    pub(crate) fn release(&self, end: u64) {
        self.0.released.store(end, Ordering::Relaxed);
    }

    fn first_pinned(&self) -> Option<u64> {
        let mut pins = lock(&self.0.pins);
        pins.retain(|pin| pin.strong_count() > 0);
        pins.iter().filter_map(Weak::upgrade).map(|from| from.load(Ordering::Relaxed)).min()
    }
}
