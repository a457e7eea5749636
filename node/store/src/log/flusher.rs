//! Group commit: one thread makes writes durable and notifies whoever waits for them.
//!
//! Writers append their changes without a sync and queue a [`Work`]. The thread takes everything that is queued, syncs
//! the segment once, raises the floor, and only then completes the work, in order. So under load many appends, votes and
//! records share one sync. **If we crash** between the sync and the floor, the disk holds more than was promised, which
//! is always allowed: nobody was notified yet. While little is unsynced, the floor carries it instead, and is the only sync.
//!
//! The same thread begins new segments. Another one does the [chores](Chore) with old ones, which take a file system long.
//!
//! A failed sync is never retried: the kernel may have dropped the pages, and would then report the next sync as
//! successful. The process stops ([`quorate_runtime::abort::fatal`]).

use std::sync::Arc;

use quorate_runtime::{abort::fatal, clock::Clock, host::Worker};

use super::{
    change::Change,
    fault::LogFault,
    floor::{Floor, Promise},
    index::{Index, Indexes},
    journal::Journal,
    records::RecordsState,
    types::{LogId, Vote},
};

/// Called on the flush thread when the work is durable. Must not block.
pub type Completion = Box<dyn FnOnce() + Send>;

/// What a write adds to the promise.
#[derive(Clone, Copy, Debug)]
pub(super) enum Promised {
    /// Entries up to this one.
    Last(LogId),
    Vote(Vote),
    /// The records as of this write.
    Records(RecordsState),
}

pub(super) enum Work {
    /// Appended, not synced yet. `promised` becomes part of the floor.
    Written { promised: Promised, done: Option<Completion> },
    /// Entries after `last` are to be removed; nothing is written yet. The floor is lowered first.
    Truncate { last: Option<LogId>, done: Completion },
    /// A new segment is to begin, and those that are needed no more are to go.
    Seal { done: Option<Completion> },
}

/// What is done with the old segment of this number.
enum Chore {
    /// Only a follower that is far behind will read it again. In the system's cache it would take the place of the state's files,
    /// and each new segment would need fresh pages, which are slow on some virtual machines.
    Evict(u64),
    Remove(u64),
    Index(Box<Index>),
}

/// A thread of the store. Dropping it finishes all queued jobs first.
pub(super) struct Thread<J: Send + 'static>(Option<Worker<J>>);

impl<J: Send + 'static> Thread<J> {
    fn start(
        name: &'static str,
        work: impl FnMut(std::vec::Drain<'_, J>) + Send + 'static,
    ) -> Result<Self, LogFault> {
        Ok(Self(Some(Worker::start(name, work).map_err(LogFault::io(name))?)))
    }

    /// The queue needs no bound: it holds only what consensus has in flight, which is bounded there.
    pub(super) fn queue(&self, job: J) {
        if !self.0.as_ref().is_some_and(|worker| worker.queue(job)) {
            fatal("log store", "one of its threads is gone");
        }
    }
}

impl<J: Send + 'static> Drop for Thread<J> {
    fn drop(&mut self) {
        if self.0.take().is_some_and(|worker| worker.finish().is_err()) {
            tracing::error!("a thread of the log store panicked");
        }
    }
}

pub(super) struct Flusher {
    journal: Arc<Journal>,
    segment_bytes: u64,
    indexed_bytes: u64,
    /// The length at which the newest segment is full. Its head does not count: many records would fill each at once.
    full_at: u64,
    // Dropped before the floor, whose lock keeps the next process out.
    chores: Thread<Chore>,
    floor: Floor,
    /// Kept after an error, until the process has stopped. Otherwise those who wait would see a closed channel, and might
    /// stop the process first and give that as the reason.
    waiting: Vec<Completion>,
}

impl Flusher {
    pub(super) fn start(
        journal: Arc<Journal>,
        floor: Floor,
        segment_bytes: u64,
        indexed_bytes: u64,
    ) -> Result<Thread<Work>, LogFault> {
        let (folder, indexes) = (journal.folder.clone(), Indexes::of(&journal.folder));
        let chores = Thread::start("log-chores", move |chores| {
            for chore in chores {
                match chore {
                    Chore::Evict(segment) => folder.evict(segment),
                    Chore::Index(index) => indexes.write(&index),
                    Chore::Remove(segment) => {
                        indexes.remove(segment);
                        folder.remove(segment).unwrap_or_else(|fault| fatal("log store", fault));
                    }
                }
            }
        })?;
        let mut flusher = Self {
            journal,
            segment_bytes,
            indexed_bytes,
            full_at: segment_bytes,
            chores,
            floor,
            waiting: Vec::new(),
        };
        Thread::start("log-flush", move |mut group| {
            if let Err(fault) = flusher.run(&mut group) {
                fatal("log store", fault);
            }
        })
    }

    /// Makes a group durable and notifies those who wait.
    fn run(&mut self, group: impl Iterator<Item = Work>) -> Result<(), LogFault> {
        let mut promise = self.floor.promise();
        for work in group {
            match work {
                Work::Written { promised, done } => {
                    add(&mut promise, promised);
                    self.waiting.extend(done);
                }
                Work::Truncate { last, done } => {
                    let settled = self.settle(promise);
                    self.waiting.push(done);
                    promise.last = promise.last.min(last);
                    settled.and_then(|()| self.truncate(promise, last))?;
                }
                Work::Seal { done } => {
                    self.waiting.extend(done);
                    self.begin_segment()?;
                }
            }
        }
        self.settle(promise)?;
        if self.journal.end().offset >= self.full_at {
            self.begin_segment()?;
        }
        Ok(())
    }

    /// Makes all writes so far durable and `promise` the floor, and only then notifies.
    fn settle(&mut self, promise: Promise) -> Result<(), LogFault> {
        if self.waiting.is_empty() && promise == self.floor.promise() {
            return Ok(());
        }
        let (clock, begun) = (Clock::system(), Clock::system().monotonic());
        match self.journal.unsynced() {
            Some(frames) => self.floor.carry(promise, frames)?,
            None => self.sync(promise)?,
        }
        let took = clock.monotonic().saturating_sub(begun);
        metrics::histogram!("quorate_log_sync_seconds").record(took.as_secs_f64());
        self.waiting.drain(..).for_each(|done| done());
        Ok(())
    }

    fn sync(&mut self, promise: Promise) -> Result<(), LogFault> {
        self.journal.sync()?;
        self.floor.raise(promise)
    }

    /// Lowers the floor, and only then removes the entries: in the other order a crash would leave a log that is shorter
    /// than promised. The removal is synced: after it consensus may install a snapshot, which is durable at once. **If we
    /// crash** then, the old entries must not come back beside it: they contradict it, and the node would not start.
    fn truncate(&mut self, promise: Promise, last: Option<LogId>) -> Result<(), LogFault> {
        self.sync(promise)?;
        self.journal.writer().write(vec![Change::Truncated(last)]);
        // Syncs, and lets go of segments that held nothing else.
        self.begin_segment()
    }

    fn begin_segment(&mut self) -> Result<(), LogFault> {
        let (needless, index) = self.journal.begin_segment()?;
        if !needless.is_empty() {
            // Whoever sees that they are gone takes their values for destroyed.
            self.floor.clear()?;
        }
        if index.next_head.previous_bytes >= self.indexed_bytes && !needless.contains(&index.segment) {
            self.chores.queue(Chore::Index(Box::new(index)));
        }
        needless.for_each(|segment| self.chores.queue(Chore::Remove(segment)));
        let end = self.journal.end();
        // The one that has just ended stays, for followers that are a little behind.
        self.chores.queue(Chore::Evict(end.segment.saturating_sub(2)));
        self.full_at = end.offset.saturating_add(self.segment_bytes);
        Ok(())
    }
}

fn add(promise: &mut Promise, promised: Promised) {
    match promised {
        Promised::Last(id) => promise.last = promise.last.max(Some(id)),
        Promised::Vote(vote) => promise.vote = Some(vote),
        Promised::Records(records) => promise.records = records,
    }
}
