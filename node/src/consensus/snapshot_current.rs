//! The current snapshot: a copy of the state, certified by a majority, from which followers that are far behind catch up.
//!
//! Contract. There is at most one, and to openraft it is *the* snapshot ([`CurrentSnapshot::position`]): the log is purged
//! only behind it, so that any leader can bring back a follower that has less, whatever became of the other nodes since.
//! The present state could not do that: its head may exist on this node alone, and then nobody signs it before the
//! follower is back. Each flush makes a new snapshot, which replaces the current one when its heads are certified. If they
//! are not certified in time it is removed, and the current one stays in use, with the log behind it, up to
//! `held_log_bytes`. It is still there after a restart.
//!
//! Every follower and every attempt gets the same files, so that a transfer that was cut can be resumed. While a follower
//! fetches them, and for a while after, the snapshot is not replaced (within the same bound, and for some hours at most):
//! otherwise a follower would find, each time, that the log it needs next is gone. Copying and hashing a large state takes
//! many seconds, and so does checking it at the receiver: both count.
//!
//! Once the snapshot is replaced, its transfers release its files ([`Transfer::replaced`]), which may hold erased values.

use std::{
    io,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use quorate_proto::peer::v1 as pb;
use tokio::sync::watch;
use tower::BoxError;

use super::{
    replicated_state::{NewSnapshot, Position, ReplicatedState, SnapshotHandle},
    settings::SnapshotSettings,
    snapshot_hashes::HashCache,
};
use crate::{
    clock::Clock,
    headroom::CommitTimes,
    host,
    store::{
        faults::StoreFault,
        log::{LogId, next_index},
    },
    sync::lock,
    throttle::{Load, Throttle},
};

/// The longest time for which followers can keep a snapshot from being replaced, and thereby delay erasure.
const OLDEST: Duration = Duration::from_secs(6 * 60 * 60);

/// A snapshot that followers accept.
#[derive(Debug)]
pub(crate) struct CertifiedSnapshot {
    pub(crate) handle: SnapshotHandle,
    /// Set when it is no longer the current snapshot.
    replaced: watch::Sender<bool>,
    made_at: Duration,
    /// Until when it is kept after a transfer has ended, monotonic milliseconds.
    used_until_ms: AtomicU64,
    /// Transfers of it that have not ended.
    transfers: AtomicUsize,
}

impl CertifiedSnapshot {
    fn new(handle: SnapshotHandle, made_at: Duration) -> Self {
        let (used_until_ms, transfers) = (AtomicU64::new(0), AtomicUsize::new(0));
        Self { handle, replaced: watch::Sender::new(false), made_at, used_until_ms, transfers }
    }
}

/// A transfer of a snapshot. Until it ends the snapshot is in use, also while the receiver only checks what it has.
pub(crate) struct Transfer {
    current: CurrentSnapshot,
    snapshot: Arc<CertifiedSnapshot>,
}

impl Transfer {
    fn of(current: &CurrentSnapshot, snapshot: &Arc<CertifiedSnapshot>) -> Self {
        snapshot.transfers.fetch_add(1, Ordering::Relaxed);
        Self { current: current.clone(), snapshot: Arc::clone(snapshot) }
    }

    /// What is transferred.
    pub(crate) fn snapshot(&self) -> &Arc<CertifiedSnapshot> {
        &self.snapshot
    }

    /// Lists the files of the snapshot with their hashes. Fails if the snapshot is replaced meanwhile.
    pub(crate) async fn files(&self) -> io::Result<Vec<pb::SnapshotFile>> {
        let mut hashes = Arc::clone(&self.current.0.hashes).lock_owned().await;
        let (snapshot, mut throttle) = (Arc::clone(&self.snapshot), self.current.throttle());
        host::blocking(move || list(&snapshot, &mut hashes, &mut throttle)).await?
    }

    /// Completes when the snapshot is no longer the current one. The transfer must then be dropped.
    pub(crate) async fn replaced(&self) {
        self.snapshot.replaced.subscribe().wait_for(|replaced| *replaced).await.ok();
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        let until = self.current.0.clock.monotonic().saturating_add(self.current.0.settings.kept);
        self.snapshot.used_until_ms.store(millis(until), Ordering::Relaxed);
        self.snapshot.transfers.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Why the current snapshot was not replaced.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotRenewed {
    /// The heads of the new one are not signed by a majority yet: no follower would accept it.
    #[error("its heads are not certified: {0}")]
    Uncertified(BoxError),
    /// This node failed: it stops.
    #[error(transparent)]
    Fault(#[from] StoreFault),
    /// The thread that made it ended.
    #[error(transparent)]
    Thread(#[from] tokio::task::JoinError),
}

/// The snapshot that this node sends, if it has one. Clones share it.
#[derive(Clone)]
pub(crate) struct CurrentSnapshot(Arc<Inner>);

struct Inner {
    state: Arc<dyn ReplicatedState>,
    settings: SnapshotSettings,
    load: Load,
    commit_times: CommitTimes,
    clock: Clock,
    current: Mutex<Option<Arc<CertifiedSnapshot>>>,
    /// The load at which the log has grown by all that may be held behind the current one.
    large_at: AtomicU64,
    /// Held while one is made.
    making: tokio::sync::Mutex<()>,
    hashes: Arc<tokio::sync::Mutex<HashCache>>,
}

impl CurrentSnapshot {
    /// Begins with the snapshot that an earlier run kept. `load` tells the bytes that the log takes, and `weight_from` those that it
    /// has already from an index on.
    pub(crate) fn new(
        state: Arc<dyn ReplicatedState>,
        settings: SnapshotSettings,
        load: Load,
        weight_from: impl FnOnce(u64) -> u64,
    ) -> Self {
        let clock = Clock::system();
        let kept = state.kept().map(|handle| Arc::new(CertifiedSnapshot::new(handle, clock.monotonic())));
        let held = weight_from(next_index(kept.as_ref().and_then(|kept| kept.handle.position().last)));
        let room = settings.held_log_bytes.saturating_sub(held);
        let large_at = AtomicU64::new(load.written().saturating_add(room));
        let (making, hashes) = (tokio::sync::Mutex::default(), Arc::default());
        let current = Mutex::new(kept);
        Self(Arc::new(Inner {
            state,
            settings,
            load,
            commit_times: CommitTimes::default(),
            clock,
            current,
            large_at,
            making,
            hashes,
        }))
    }

    /// Limits how fast its files are read.
    pub(crate) fn throttle(&self) -> Throttle {
        let throttle = Throttle::new(self.0.settings.rates, self.0.load.clone(), self.0.clock.clone());
        if self.0.settings.adaptive { throttle.adapting_to(self.commit_times()) } else { throttle }
    }

    /// Where the leader records the commit latency that the throttle adapts to.
    pub(crate) fn commit_times(&self) -> CommitTimes {
        self.0.commit_times.clone()
    }

    /// Its position, if the log reaches back to it.
    pub(crate) fn position(&self, purged: Option<LogId>) -> Option<Position> {
        let current = self.lock().clone()?;
        (current.handle.position().last >= purged).then(|| current.handle.position().clone())
    }

    /// How long ago it was made, or this node started with it.
    pub(crate) fn age(&self) -> Option<Duration> {
        let current = self.lock().clone()?;
        Some(self.0.clock.monotonic().saturating_sub(current.made_at))
    }

    /// A snapshot of a state that has at least the entry `least`, to be sent: the current one, or a new one.
    pub(crate) async fn get(&self, least: Option<LogId>) -> Result<Transfer, NotRenewed> {
        if let Some(transfer) = self.transfer(least) {
            return Ok(transfer);
        }
        let _one_at_a_time = self.0.making.lock().await;
        if let Some(transfer) = self.transfer(least) {
            return Ok(transfer);
        }
        let made = self.make().await?;
        Ok(Transfer::of(self, &made))
    }

    /// A transfer of the current snapshot, if that has the entry `least`. From here on it is not replaced.
    fn transfer(&self, least: Option<LogId>) -> Option<Transfer> {
        let current = self.lock();
        let fitting = current.as_ref().filter(|current| current.handle.position().last >= least);
        fitting.map(|current| Transfer::of(self, current))
    }

    /// Flushes the state; a snapshot of it replaces the current one, unless a follower fetches that. Gives the one that is
    /// current then.
    pub(crate) async fn renew(&self) -> Result<Arc<CertifiedSnapshot>, NotRenewed> {
        let _one_at_a_time = self.0.making.lock().await;
        self.make().await
    }

    async fn make(&self) -> Result<Arc<CertifiedSnapshot>, NotRenewed> {
        let written = self.0.load.written();
        let state = Arc::clone(&self.0.state);
        let NewSnapshot { files, notes } = host::blocking(move || state.snapshot()).await??;
        let notes = match notes.await {
            Ok(notes) => notes,
            Err(missing) => {
                off_this_thread(files);
                return Err(NotRenewed::Uncertified(missing));
            }
        };
        let made = Arc::new(CertifiedSnapshot::new(files.certified(notes), self.0.clock.monotonic()));
        let this = self.clone();
        Ok(host::blocking(move || this.replace(made, written)).await??)
    }

    /// Replaces the current snapshot, unless that is in use. Gives the one that is current then. One at a time.
    fn replace(
        &self,
        made: Arc<CertifiedSnapshot>,
        written: u64,
    ) -> Result<Arc<CertifiedSnapshot>, StoreFault> {
        let current = self.lock().clone();
        if let Some(used) = current.filter(|current| self.is_used(current) && !self.is_large()) {
            return Ok(used);
        }
        self.0.state.keep(&made.handle)?;
        made.handle.stay(true);
        self.0.large_at.store(written.saturating_add(self.0.settings.held_log_bytes), Ordering::Relaxed);
        let before = self.lock().replace(Arc::clone(&made));
        remove(before);
        Ok(made)
    }

    /// Makes the next transfer hash every file again.
    pub(crate) async fn clear_hashes(&self) {
        self.0.hashes.lock().await.clear();
    }

    /// Gives up this snapshot, if it is the current one: the next one is made anew.
    pub(crate) fn forget(&self, snapshot: &Arc<CertifiedSnapshot>) {
        let forgotten = self.lock().take_if(|current| Arc::ptr_eq(current, snapshot));
        remove(forgotten);
    }

    /// Gives up the current snapshot: the state was replaced by a later one.
    pub(crate) fn clear(&self) {
        let before = self.lock().take();
        remove(before);
    }

    /// Whether followers keep the current snapshot from being replaced, and the log behind it from being purged.
    pub(crate) fn holds_log(&self) -> bool {
        let is_used = self.lock().as_ref().is_some_and(|current| self.is_used(current));
        is_used && !self.is_large()
    }

    /// Whether the log has grown by all that may be held of it since the current snapshot was begun.
    pub(crate) fn is_large(&self) -> bool {
        self.0.load.written() >= self.0.large_at.load(Ordering::Relaxed)
    }

    fn is_used(&self, snapshot: &CertifiedSnapshot) -> bool {
        let now = self.0.clock.monotonic();
        let is_fetched = snapshot.transfers.load(Ordering::Relaxed) > 0
            || millis(now) < snapshot.used_until_ms.load(Ordering::Relaxed);
        is_fetched && now.saturating_sub(snapshot.made_at) <= OLDEST
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<CertifiedSnapshot>>> {
        lock(&self.0.current)
    }
}

/// Removes the files of a snapshot that was replaced, when no transfer uses them any more.
fn remove(replaced: Option<Arc<CertifiedSnapshot>>) {
    if let Some(snapshot) = replaced {
        snapshot.handle.stay(false);
        snapshot.replaced.send_replace(true);
        off_this_thread(snapshot);
    }
}

/// Removing files takes a moment: on a thread that may block.
fn off_this_thread<T: Send + 'static>(files: T) {
    match tokio::runtime::Handle::try_current() {
        Ok(_) => drop(host::blocking(move || drop(files))),
        Err(_) => drop(files),
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The files of a snapshot with the hashes of their bytes, the smallest first. RocksDB numbers the files of a flush by addresses in
/// memory, so in the order of their names a simulation would send them otherwise each time.
fn list(
    snapshot: &CertifiedSnapshot,
    hashes: &mut HashCache,
    throttle: &mut Throttle,
) -> io::Result<Vec<pb::SnapshotFile>> {
    let (dir, mut files) = (snapshot.handle.dir(), Vec::new());
    for entry in std::fs::read_dir(dir)? {
        if *snapshot.replaced.borrow() {
            return Err(io::Error::other("a newer snapshot has replaced it"));
        }
        let entry = entry?;
        if !entry.metadata()?.is_file() {
            return Err(io::Error::other(format!("{} is not a file", entry.path().display())));
        }
        let name = entry
            .file_name()
            .into_string()
            .map_err(|name| io::Error::other(format!("the file name {} is not UTF-8", name.display())))?;
        files.push(hashes.describe(dir, &name, |bytes| throttle.spend(bytes))?);
    }
    hashes.retain(&files);
    files.sort_by(|a, b| (a.size, &a.name).cmp(&(b.size, &b.name)));
    Ok(files)
}
