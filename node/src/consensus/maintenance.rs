//! When the state is flushed and the log purged: by entries and by bytes, whichever comes first.
//!
//! After a crash the log is applied again from the flushed position, so this bounds both the log on disk
//! and the time of a start. With each flush a certified snapshot replaces the current one
//! ([`super::snapshot_current`]), and the log is purged up to it, less what [`super::retention`] keeps for
//! followers. While a follower fetches a snapshot, the log behind it is
//! kept for it, within a bound.

use std::time::Duration;

use tokio::{sync::watch, task::JoinHandle, time::Instant};

use crate::store::log::{LogId, LogStore, next_index};

use super::{
    openraft_state_machine::Raft, retention::Retention, settings::ConsensusConfig,
    snapshot_current::CurrentSnapshot, snapshot_receive::SnapshotReceiver,
};

/// How often the current snapshot is looked at although nothing is applied.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Between two attempts when there is none, or an old one.
const AGAIN_AFTER: Duration = Duration::from_secs(15);

/// Age from which a snapshot is replaced although little was applied: it keeps files that RocksDB has replaced.
const OLD: Duration = Duration::from_secs(600);

/// How often a purge is considered between two snapshots: followers advance, and the log grows.
const PURGE_EVERY: Duration = Duration::from_millis(500);

/// Purges the log as `retention` allows. The task ends when consensus does.
pub(crate) fn start_purging(
    config: ConsensusConfig,
    raft: Raft,
    log: LogStore,
    retention: Retention,
) -> JoinHandle<()> {
    tokio::spawn(async move {
        let mut snapshots = raft.watch_snapshot_progress();
        loop {
            let snapshot_end = snapshots.get().map_or(0, |last| last.index + 1);
            if let Some(end) = retention.due(&config, &log, snapshot_end) {
                if raft.trigger().purge_log(end - 1).await.is_err() {
                    return;
                }
                retention.release(end);
            }
            if let Ok(Err(_)) = tokio::time::timeout(PURGE_EVERY, snapshots.changed()).await {
                return;
            }
        }
    })
}

/// Watches what is applied and triggers flushes. The task ends when consensus does.
pub(crate) fn start(
    config: &ConsensusConfig,
    raft: Raft,
    log: LogStore,
    mut applied: watch::Receiver<Option<LogId>>,
    snapshot: CurrentSnapshot,
    receiver: SnapshotReceiver,
) -> JoinHandle<()> {
    let (entries, bytes) = (config.flush_after_entries.max(1), config.flush_after_bytes.max(1));
    tokio::spawn(async move {
        // What earlier runs have added counts too. Otherwise a node that dies again and again would keep all its log, and take longer
        // for each start.
        let mut base_index = next_index(snapshot.position(log.bounds().purged).and_then(|kept| kept.last));
        let mut due_bytes =
            log.appended_bytes().saturating_add(bytes).saturating_sub(log.weight_from(base_index));
        let mut tried: Option<Instant> = None;
        loop {
            if let Ok(Err(_)) = tokio::time::timeout(LOOK_EVERY, applied.changed()).await {
                return;
            }
            let index = next_index(*applied.borrow_and_update());
            let appended = log.appended_bytes();
            let grown = index.saturating_sub(base_index) >= entries || appended >= due_bytes;
            let may_try = index > 0 && tried.is_none_or(|at| at.elapsed() >= AGAIN_AFTER);
            let due = grown || (may_try && is_missing_or_old(&snapshot, &log));
            if !due || snapshot.holds_log() {
                continue;
            }
            if raft.trigger().snapshot().await.is_err() {
                return;
            }
            (base_index, due_bytes, tried) = (index, appended.saturating_add(bytes), Some(Instant::now()));
            receiver.discard().await;
        }
    })
}

/// Whether there is no snapshot from which a follower could be brought back, or an old one.
fn is_missing_or_old(snapshot: &CurrentSnapshot, log: &LogStore) -> bool {
    snapshot.position(log.bounds().purged).is_none() || snapshot.age().is_some_and(|age| age > OLD)
}
