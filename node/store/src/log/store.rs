//! The log store: one writer, any number of readers.
//!
//! Consensus is the only writer of entries, vote and markers, and calls one method at a time; the signer writes records
//! from its own task. A write is readable when the call returns, and durable when its completion is called. A failed
//! write stops the process, because everything after it would depend on it.

use std::{
    future::Future,
    path::Path,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use quorate_runtime::{abort::fatal, sync::lock};
use tokio::sync::oneshot;

use super::{
    change::Change,
    contents::{Held, check_follows},
    directory,
    fault::LogFault,
    flusher::{Completion, Flusher, Promised, Thread, Work},
    identity::Identity,
    journal::Journal,
    recover::recover,
    segment::Folder,
    tail::Tail,
    types::{Bounds, LogEntry, LogId, Vote, next_index, show},
};
use crate::faults::StoreFault;

/// Bounds of a log store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// How many bytes of the newest entries are kept in memory.
    pub tail_bytes: usize,
    /// How many of the newest entries are kept in memory.
    pub tail_entries: usize,
    /// A segment with so many bytes is full.
    pub segment_bytes: u64,
    /// A segment with so many bytes gets an index when it ends, so that a start need not read it.
    pub indexed_bytes: u64,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self { tail_bytes: 8 << 20, tail_entries: 65_536, segment_bytes: 16 << 20, indexed_bytes: 1 << 20 }
    }
}

/// The segments that there were at one moment, and to which nothing is appended any more.
#[derive(Clone, Copy, Debug)]
pub struct Sealed {
    newest: u64,
}

/// The Raft log, the vote and the durable records of one node, on disk. Clones share one store.
#[derive(Clone)]
pub struct LogStore {
    inner: Arc<Inner>,
}

struct Inner {
    flusher: Thread<Work>,
    journal: Arc<Journal>,
    /// Entries from this index on must not be purged; `None`: no limit was set yet.
    purge_below: Mutex<Option<u64>>,
}

impl std::fmt::Debug for LogStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogStore").field("bounds", &self.bounds()).finish_non_exhaustive()
    }
}

/// A completion, and a future that resolves when it was called.
fn completion() -> (Completion, impl Future<Output = ()> + Send) {
    let (sender, receiver) = oneshot::channel();
    let done = Box::new(move || {
        sender.send(()).ok();
    });
    (done, async move { receiver.await.unwrap_or_else(|error| fatal("log store", error)) })
}

impl LogStore {
    #[must_use]
    pub fn exists(dir: &Path) -> bool {
        dir.exists()
    }

    /// Makes an empty log store at `dir`, which must not exist; its parent must. If we crash, `dir` is complete or does
    /// not exist.
    ///
    /// # Errors
    /// [`LogFault::Exists`], [`LogFault::Io`].
    pub fn create(dir: &Path, identity: Identity) -> Result<(), LogFault> {
        directory::create(dir, identity)
    }

    /// Checks who the log store at `dir` belongs to, and gives its format. Only reads.
    ///
    /// # Errors
    /// [`LogFault::Missing`], [`LogFault::IdentityUnreadable`], [`LogFault::OtherCluster`], [`LogFault::OtherNode`],
    /// [`LogFault::NewerFormat`], [`LogFault::Io`].
    pub fn check_owner(dir: &Path, identity: Identity) -> Result<u32, LogFault> {
        directory::check_owner(dir, identity)
    }

    /// Like [`LogStore::check_owner`], and [`LogFault::InUse`] if the store is open.
    pub fn check_closed(dir: &Path, identity: Identity) -> Result<(), LogFault> {
        directory::check_closed(dir, identity)
    }

    /// Opens the log store at `dir`. Checks who it belongs to, and that it holds everything its floor promises. A store of
    /// an older format is carried over.
    ///
    /// # Errors
    /// Any [`LogFault`]: consensus must not be started on this directory then.
    pub fn open(dir: &Path, identity: Identity, config: LogConfig) -> Result<Self, LogFault> {
        let mut floor = directory::open(dir, identity, config.segment_bytes)?;
        let tail = Tail::new(config.tail_bytes, config.tail_entries);
        let journal = Arc::new(recover(Folder::of_store(dir), &mut floor, tail)?);
        let flusher =
            Flusher::start(Arc::clone(&journal), floor, config.segment_bytes, config.indexed_bytes)?;
        Ok(Self { inner: Arc::new(Inner { flusher, journal, purge_below: Mutex::default() }) })
    }

    pub(super) fn journal(&self) -> &Journal {
        &self.inner.journal
    }

    pub(super) fn fault(&self, fault: &LogFault) -> StoreFault {
        let place = self.journal().folder.path().display().to_string();
        if fault.is_damage() { StoreFault::damaged(place, fault) } else { StoreFault::io(place, fault) }
    }

    #[must_use]
    pub fn bounds(&self) -> Bounds {
        self.journal().state().contents.bounds
    }

    /// Whether the start has left the checksums of older segments to a [scrub](LogStore::scrub).
    #[must_use]
    pub fn skipped_segments(&self) -> bool {
        self.journal().state().skipped_segments
    }

    /// Bytes of all entries appended since the store was opened.
    #[must_use]
    pub fn appended_bytes(&self) -> u64 {
        self.journal().state().appended_bytes
    }

    /// About how many bytes the entries from this index on take.
    pub fn weight_from(&self, index: u64) -> u64 {
        let state = self.journal().state();
        state.contents.held(index, u64::MAX, usize::MAX).map(|held| held.weight as u64).sum()
    }

    /// The index up to which the log has to be purged for about so many bytes to be left; `None` if it has no more.
    pub fn last_before(&self, bytes: u64) -> Option<u64> {
        self.journal().state().contents.last_before(bytes)
    }

    /// Appends consecutive entries. They are readable on return; `done` is called when they are durable.
    ///
    /// # Errors
    /// [`LogFault::Refused`] if the entries do not follow the last one, or each other.
    pub fn append(&self, entries: Vec<LogEntry>, done: Completion) -> Result<(), LogFault> {
        let Some(last) = entries.last().map(|entry| entry.id) else {
            done();
            return Ok(());
        };
        let mut before = self.bounds().last;
        for id in entries.iter().map(|entry| entry.id) {
            check_follows(before, id)
                .map_err(|_| LogFault::Refused(format!("appending {id} after {}", show(before))))?;
            before = Some(id);
        }
        self.journal().writer().write(entries.into_iter().map(Change::Entry).collect());
        self.inner.flusher.queue(Work::Written { promised: Promised::Last(last), done: Some(done) });
        Ok(())
    }

    /// Removes all entries after `last`. The future resolves when they are gone.
    ///
    /// # Errors
    /// [`LogFault::Refused`] if that would remove a committed entry: no correct leader asks for it.
    pub async fn truncate_after(&self, last: Option<LogId>) -> Result<(), LogFault> {
        let bounds = self.bounds();
        if bounds.committed.is_some_and(|committed| next_index(last) <= committed.index) {
            return Err(LogFault::Refused(format!(
                "truncating to {} would remove the committed entry {}",
                show(last),
                show(bounds.committed)
            )));
        }
        let (done, durable) = completion();
        self.inner.flusher.queue(Work::Truncate { last, done });
        durable.await;
        Ok(())
    }

    /// From now on only entries below this index may be purged: the others are needed to rebuild the state after a crash.
    pub fn limit_purge(&self, index: u64) {
        *lock(&self.inner.purge_below) = Some(index);
    }

    /// Raises that limit, if there is one: what the entries below `index` did is durable.
    pub fn raise_purge_limit(&self, index: u64) {
        let mut below = lock(&self.inner.purge_below);
        *below = below.map(|limit| limit.max(index));
    }

    /// Removes the entries up to and including `upto`, which may lie beyond the end of the log (after a snapshot).
    /// Segments that hold no others are removed soon after.
    ///
    /// # Errors
    /// [`LogFault::Refused`] past the limit of [`LogStore::limit_purge`].
    pub fn purge(&self, upto: LogId) -> Result<(), LogFault> {
        if let Some(limit) = lock(&self.inner.purge_below).filter(|limit| upto.index >= *limit) {
            return Err(LogFault::Refused(format!(
                "purging up to {upto}, but the state on disk needs the log from index {limit} on"
            )));
        }
        self.journal().writer().write(vec![Change::Purged(upto)]);
        if self.bounds().last == Some(upto) {
            self.inner.flusher.queue(Work::Written { promised: Promised::Last(upto), done: None });
        }
        self.inner.flusher.queue(Work::Seal { done: None });
        Ok(())
    }

    /// Appends no more to the present segments, so that a purge can remove all that was written so far.
    pub async fn seal(&self) -> Sealed {
        let (sealed, (done, begun)) = (Sealed { newest: self.journal().end().segment }, completion());
        self.inner.flusher.queue(Work::Seal { done: Some(done) });
        begun.await;
        sealed
    }

    /// The index up to which the log has to be purged for these segments to go; `None` if it is.
    pub fn last_in(&self, sealed: Sealed) -> Option<u64> {
        self.journal().state().contents.last_up_to(sealed.newest)
    }

    /// Whether a file of these segments is left.
    pub fn has_files(&self, sealed: Sealed) -> Result<bool, StoreFault> {
        let numbers = self.journal().folder.numbers().map_err(|fault| self.fault(&fault))?;
        Ok(numbers.first().is_some_and(|oldest| *oldest <= sealed.newest))
    }

    /// Saves the vote. The future resolves when it is durable and part of the floor.
    pub async fn save_vote(&self, vote: Vote) {
        self.journal().writer().write(vec![Change::Vote(vote)]);
        let (done, durable) = completion();
        self.inner.flusher.queue(Work::Written { promised: Promised::Vote(vote), done: Some(done) });
        durable.await;
    }

    /// Saves the commit marker without waiting for the disk: if it is lost, the node only asks its peers for more.
    pub fn save_committed(&self, committed: LogId) {
        self.journal().writer().write(vec![Change::Committed(committed)]);
    }

    /// Entries from `start` on, before `end`, of at most about `max_bytes` (but at least one if there is one), if all
    /// of them are in memory. `None`: ask [`LogStore::read`], which may block on the disk.
    pub fn read_memory(&self, start: u64, end: u64, max_bytes: usize) -> Option<Vec<LogEntry>> {
        let state = self.journal().state();
        let held = state.contents.held(start, end, max_bytes);
        held.map(|held| state.tail.get(held.id.index).cloned()).collect()
    }

    /// Like [`LogStore::read_memory`], from the segments where needed. Purged entries are left out; no others are.
    ///
    /// # Errors
    /// A checksum, a missing segment, or an error of the disk.
    pub fn read(&self, start: u64, end: u64, max_bytes: usize) -> Result<Vec<LogEntry>, LogFault> {
        let journal = self.journal();
        loop {
            if let Some(entries) = self.read_memory(start, end, max_bytes) {
                return Ok(entries);
            }
            let held: Vec<Held> = journal.state().contents.held(start, end, max_bytes).collect();
            let is_gone = |held: &Held| !journal.state().segments.contains_key(&held.place.segment);
            match journal.read(&held) {
                Err(_) if held.first().is_some_and(is_gone) => {}
                read => return read,
            }
        }
    }

    /// The id of the entry at `index`; `None` if the log does not have it (purged, or not there yet).
    #[must_use]
    pub fn id_at(&self, index: u64) -> Option<LogId> {
        self.journal().state().contents.id_at(index)
    }

    /// Writes durable records: all or none. Writes are in the order of the calls; the future resolves when this one is
    /// durable and part of the floor.
    pub fn put_records(&self, records: Vec<(Vec<u8>, Bytes)>) -> impl Future<Output = ()> + Send + use<> {
        let (done, durable) = completion();
        // Held until the work is queued: the floor must not go back to an earlier write.
        let mut writer = self.journal().writer();
        writer.write(vec![Change::Records(records)]);
        let promised = Promised::Records(self.journal().state().contents.records.state());
        self.inner.flusher.queue(Work::Written { promised, done: Some(done) });
        durable
    }

    /// A durable record as last written, even if it is not synced yet.
    #[must_use]
    pub fn record(&self, key: &[u8]) -> Option<Bytes> {
        self.journal().state().contents.records.get(key)
    }

    /// By ascending key.
    #[must_use]
    pub fn records_with_prefix(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Bytes)> {
        self.journal().state().contents.records.with_prefix(prefix)
    }
}
