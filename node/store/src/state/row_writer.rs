//! Writes the rows of an imported ledger on a thread of its own, block after block.
//!
//! Contract: rows are written in the order of the blocks. [`RowWriter::sync`] returns when all of them can be read,
//! [`RowWriter::end`] when they are written and the thread has ended. After a failure every call returns it. The queue
//! has a bound, and so has the memory. The newest writes of keys and the buckets are not among these rows:
//! [`import`](super::import) writes them at the end.

use std::{
    sync::{
        Arc, OnceLock,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread::JoinHandle,
};

use quorate_ledger::{effects::LedgerEffects, state_tree::StateTreeSnapshot};

use super::{
    batch::{self, Missing},
    database::{Batch, Database},
    ledger::{LedgerView, Rows},
    tiles::{Edge, TileCache},
};
use crate::faults::StoreFault;

/// Blocks in the queue.
const BLOCKS: usize = 64;
const BATCH_BYTES: usize = 1 << 20;

enum Work {
    Block(Box<LedgerEffects>),
    /// To answer when everything before is written.
    Sync(SyncSender<()>),
}

#[derive(Debug)]
pub(super) struct RowWriter {
    work: Option<SyncSender<Work>>,
    fault: Arc<OnceLock<StoreFault>>,
    thread: Option<JoinHandle<()>>,
}

impl RowWriter {
    /// Starts with the first block of a ledger. The thread's views need a `state_tree`, but nobody reads it.
    pub(super) fn start(
        database: &Arc<Database>,
        cache: &Arc<TileCache>,
        state_tree: StateTreeSnapshot,
    ) -> Result<Self, StoreFault> {
        let (work, tasks) = sync_channel(BLOCKS);
        let fault = Arc::<OnceLock<StoreFault>>::default();
        let writer = Writer {
            database: Arc::clone(database),
            cache: Arc::clone(cache),
            state_tree,
            before: None,
            edge: Edge::default(),
        };
        let said = Arc::clone(&fault);
        let thread = std::thread::Builder::new().name("import-rows".to_owned()).spawn(move || {
            if let Err(found) = writer.run(&tasks) {
                said.get_or_init(|| found);
            }
        });
        let thread = thread.map_err(|error| StoreFault::io("a thread that writes rows", error))?;
        Ok(Self { work: Some(work), fault, thread: Some(thread) })
    }

    /// Queues a block; waits while the queue is full.
    pub(super) fn write(&self, effects: LedgerEffects) -> Result<(), StoreFault> {
        self.tell(Work::Block(Box::new(effects)))
    }

    /// Returns when all rows of the blocks before can be read.
    pub(super) fn sync(&self) -> Result<(), StoreFault> {
        let (done, wait) = sync_channel(1);
        self.tell(Work::Sync(done))?;
        wait.recv().map_err(|_| self.stopped())
    }

    /// Returns when all rows are written and the thread has ended.
    pub(super) fn end(mut self) -> Result<(), StoreFault> {
        self.join();
        self.fault.get().map_or(Ok(()), |fault| Err(fault.clone()))
    }

    fn tell(&self, work: Work) -> Result<(), StoreFault> {
        let told = self.work.as_ref().map(|sender| sender.send(work));
        if matches!(told, Some(Ok(()))) { Ok(()) } else { Err(self.stopped()) }
    }

    /// Why the thread takes no more work.
    fn stopped(&self) -> StoreFault {
        let unknown = || StoreFault::io("a thread that writes rows", "it has stopped");
        self.fault.get().cloned().unwrap_or_else(unknown)
    }

    fn join(&mut self) {
        self.work = None;
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            self.fault.get_or_init(|| StoreFault::io("a thread that writes rows", "it panicked"));
        }
    }
}

impl Drop for RowWriter {
    /// After this the thread no longer uses the database.
    fn drop(&mut self) {
        self.join();
    }
}

/// The state of the thread.
struct Writer {
    database: Arc<Database>,
    cache: Arc<TileCache>,
    state_tree: StateTreeSnapshot,
    /// The ledger before the next block, which may erase something in it.
    before: Option<LedgerView>,
    edge: Edge,
}

impl Writer {
    fn run(mut self, tasks: &Receiver<Work>) -> Result<(), StoreFault> {
        let database = Arc::clone(&self.database);
        let mut batch = database.batch(BATCH_BYTES);
        let mut bytes = 0;
        for work in tasks {
            match work {
                Work::Block(effects) => {
                    // What this block reads must be written first.
                    let reads = !effects.erased.is_empty() || effects.requests.iter().any(|one| one.again);
                    if reads || bytes >= BATCH_BYTES {
                        database.write(std::mem::replace(&mut batch, database.batch(BATCH_BYTES)))?;
                        bytes = 0;
                    }
                    bytes += batch::weight(&effects);
                    self.put(&mut batch, *effects)?;
                }
                Work::Sync(done) => {
                    database.write(std::mem::replace(&mut batch, database.batch(BATCH_BYTES)))?;
                    bytes = 0;
                    // The caller may have given up.
                    done.send(()).ok();
                }
            }
        }
        database.write(batch)
    }

    fn put(&mut self, batch: &mut Batch<'_>, effects: LedgerEffects) -> Result<(), StoreFault> {
        let before = self.before.as_ref();
        // An import stands for the first entry of the log.
        let (missing, entry) = (Missing::ErasedLater, 0);
        batch::put_ledger(batch, &self.database, before, &effects, &mut self.edge, missing, entry)?;
        self.before = Some(LedgerView {
            database: Arc::clone(&self.database),
            cache: Arc::clone(&self.cache),
            head: Arc::new(effects.head),
            edge: Edge::default(),
            state_tree: self.state_tree.clone(),
            rows: Rows::default(),
        });
        Ok(())
    }
}
