//! Group commit: one thread makes writes durable and notifies whoever waits for them.
//!
//! Writers put their batch into RocksDB without a sync and queue a [`Work`]. The thread takes everything that is
//! queued, syncs the write-ahead log once, raises the floor, and only then completes the work, in order. So under load
//! many appends, votes and records share one sync. **If we crash** between the sync and the floor, the disk holds more
//! than was promised, which is always allowed: nobody was notified yet.
//!
//! A failed sync is never retried: the kernel may have dropped the pages, and would then report the next sync as
//! successful. The process stops ([`crate::health::abort::fatal`]).

use std::sync::Arc;

use rocksdb::{DB, WriteBatch};

use crate::{clock::Clock, host::Worker};

use super::{
    fault::LogFault,
    floor::{Floor, Promise},
    records::RecordsState,
    rows::{self, family},
    types::{LogId, Vote, next_index},
};

/// Called on the flush thread when the work is durable. Must not block.
pub(crate) type Completion = Box<dyn FnOnce() + Send>;

/// What a write adds to the promise.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Promised {
    /// Entries up to this one.
    Last(LogId),
    Vote(Vote),
    /// The records as of this write.
    Records(RecordsState),
}

pub(crate) enum Work {
    /// Written to the write-ahead log, not synced yet. `promised` becomes part of the floor.
    Written { promised: Promised, done: Option<Completion> },
    /// Entries after `last` are to be removed; nothing is written yet. The floor is lowered first.
    Truncate { last: Option<LogId>, done: Completion },
}

/// Handle of the flush thread. Dropping it finishes all queued work first.
pub(crate) struct Flusher(Option<Worker<Work>>);

impl Flusher {
    pub(crate) fn start(db: Arc<DB>, mut floor: Floor) -> Result<Self, LogFault> {
        let worker = Worker::start("log-flush", move |group| run(&db, &mut floor, group));
        Ok(Self(Some(worker.map_err(LogFault::io("log-flush thread"))?)))
    }

    /// The queue needs no bound: it holds only what consensus has in flight, which is bounded there.
    pub(crate) fn queue(&self, work: Work) {
        let sent = self.0.as_ref().is_some_and(|worker| worker.queue(work));
        if !sent {
            crate::health::abort::fatal("log store", "the flush thread is gone");
        }
    }
}

impl Drop for Flusher {
    fn drop(&mut self) {
        if self.0.take().is_some_and(|worker| worker.finish().is_err()) {
            tracing::error!("the log flush thread panicked");
        }
    }
}

fn run(db: &DB, floor: &mut Floor, mut group: impl Iterator<Item = Work>) {
    // Kept until the process has stopped. Otherwise those who wait would see a closed channel, and might stop the
    // process first and give that as the reason.
    let mut waiting = Vec::new();
    if let Err(fault) = run_group(db, floor, &mut group, &mut waiting) {
        crate::health::abort::fatal("log store", fault);
    }
}

/// Makes a group durable and notifies those who wait; after an error the rest of them are still in `waiting`.
fn run_group(
    db: &DB,
    floor: &mut Floor,
    group: impl Iterator<Item = Work>,
    waiting: &mut Vec<Completion>,
) -> Result<(), LogFault> {
    let mut promise = floor.promise();
    for work in group {
        match work {
            Work::Written { promised, done } => {
                add(&mut promise, promised);
                waiting.extend(done);
            }
            Work::Truncate { last, done } => {
                let settled = settle(db, floor, promise, waiting);
                promise.last = promise.last.min(last);
                if let Err(fault) = settled.and_then(|()| truncate(db, floor, promise, last)) {
                    waiting.push(done);
                    return Err(fault);
                }
                done();
            }
        }
    }
    settle(db, floor, promise, waiting)
}

fn add(promise: &mut Promise, promised: Promised) {
    match promised {
        Promised::Last(id) => promise.last = promise.last.max(Some(id)),
        Promised::Vote(vote) => promise.vote = Some(vote),
        Promised::Records(records) => promise.records = records,
    }
}

/// Sync, raise the floor, notify: in this order.
fn settle(
    db: &DB,
    floor: &mut Floor,
    promise: Promise,
    waiting: &mut Vec<Completion>,
) -> Result<(), LogFault> {
    if waiting.is_empty() && promise == floor.promise() {
        return Ok(());
    }
    let (clock, begun) = (Clock::system(), Clock::system().monotonic());
    db.flush_wal(true)?;
    floor.raise(promise)?;
    let took = clock.monotonic().saturating_sub(begun);
    metrics::histogram!("quorate_log_sync_seconds").record(took.as_secs_f64());
    waiting.drain(..).for_each(|done| done());
    Ok(())
}

/// Lowers the floor, and only then removes the entries: in the other order a crash would leave a log that is shorter
/// than promised. The removal is synced: after it consensus may install a snapshot, which is durable at once. **If we
/// crash** then, the old entries must not come back beside it: they contradict it, and the node would not start.
fn truncate(db: &DB, floor: &mut Floor, promise: Promise, last: Option<LogId>) -> Result<(), LogFault> {
    floor.raise(promise)?;
    let log = family(db, rows::LOG)?;
    let mut batch = WriteBatch::default();
    batch.delete_range_cf(log, rows::entry_key(next_index(last)), rows::entry_key(u64::MAX));
    db.write(batch)?;
    db.flush_wal(true)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::log::{
        options,
        tests::{copy_as_after_a_crash, create, entries, id, open, small},
    };

    #[test]
    fn what_was_truncated_does_not_come_back_after_a_power_cut() {
        let dir = tempfile::tempdir().unwrap();
        let (path, copy) = (dir.path().join("log"), dir.path().join("copy"));
        drop(create(&dir));
        let mut database = options::database(&small(), false);
        // What is not synced stays in this process, and so is missing in the copy.
        database.set_manual_wal_flush(true);
        let db = DB::open_cf_descriptors(&database, path.join("db"), options::families(&small())).unwrap();
        let mut floor = Floor::open(&path.join("FLOOR")).unwrap();
        let log = family(&db, rows::LOG).unwrap();
        for entry in entries(1, 0..9) {
            db.put_cf(log, rows::entry_key(entry.id.index), rows::encode_entry(&entry)).unwrap();
        }
        let written = Work::Written { promised: Promised::Last(id(1, 8)), done: None };
        let (from, to) = (path.clone(), copy.clone());
        let done = Box::new(move || copy_as_after_a_crash(&from, &to));
        let work = [written, Work::Truncate { last: Some(id(1, 4)), done }];
        run_group(&db, &mut floor, work.into_iter(), &mut Vec::new()).unwrap();
        assert_eq!(open(&copy).unwrap().bounds().last, Some(id(1, 4)));
    }
}
