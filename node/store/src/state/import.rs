//! Makes the store of a restored or recovered cluster: it imports the history that another cluster wrote.
//!
//! Contract: a store is built from the blocks of each ledger, one ledger after the other, in log order, as if this node
//! had applied them; every root on the way is recomputed ([`quorate_ledger::replay`]). The result counts as the state
//! at Raft entry 0 of term 0, where a cluster's own first entry would be. **If we crash**, there is no store: it
//! appears complete or not at all.
//!
//! An imported state says what it continues ([`ClusterState::continues`](quorate_ledger::view::ClusterState)), and the
//! first transaction on top of it must say so too.
//!
//! A [`RowWriter`] writes the rows of an imported ledger on a thread of its own, block after block.
//!
//! Contract: rows are written in the order of the blocks. [`RowWriter::sync`] returns when all of them can be read,
//! [`RowWriter::end`] when they are written and the thread has ended. After a failure every call returns it. The queue
//! has a bound, and so has the memory. The newest writes of keys and the buckets are not among these rows:
//! the import writes them at the end.

use std::{
    collections::BTreeSet,
    fs,
    path::Path,
    sync::{
        Arc, OnceLock,
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread::JoinHandle,
};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    checker::CheckError,
    entry::OpKind,
    hash::Hash,
    name::{ClusterOrigin, LedgerName},
    position::{Epoch, LogIndex, Revision},
    tree::Frontier,
};
use quorate_ledger::{
    effects::LedgerEffects,
    replay::{History, Replay, ReplayFault, StatePart, StoredBlock},
    state_tree::{StateTreeSnapshot, StateTrees},
    system::{COSIGNERS_KEY, CosignerSet, Lineage, SETTINGS_KEY, SettingsRecord},
    view::{ClusterState, KnownRequest, LedgerHead, LedgerId, Settings},
};

use super::{
    batch::{self, Missing},
    contents::StoredContent,
    database::{Access, Batch, Database},
    directory::{Directory, sync_directory, sync_file},
    dropped,
    ledger::{LedgerView, Rows, known_request},
    load::load_ledger,
    meta::{Applied, AppliedRow},
    options::{StateOptions, Table},
    rows,
    store::StateStore,
    tiles::{Edge, TileCache},
    trails,
    usage::Tally,
    view::ReadView,
};
use crate::{
    faults::{OpenError, StoreFault},
    log::{Identity, LogId},
};

/// The Raft entry at which an imported state counts as applied.
pub const IMPORTED_AT: LogId = LogId { term: 0, index: 0 };

/// Rows that are written or removed in one batch.
const AT_ONCE: usize = 10_000;

/// Why a store was not made. There is none then.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ImportError {
    #[error("ledger {ledger}: {problem}")]
    History { ledger: LedgerName, problem: String },
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl From<StoreFault> for ImportError {
    fn from(fault: StoreFault) -> Self {
        Self::Open(fault.into())
    }
}

/// The cluster for which a store is made.
#[derive(Debug, Clone)]
pub struct Successor {
    pub origin: ClusterOrigin,
    /// Its founding members, as an entry of the Raft log carries them.
    pub membership: Bytes,
    /// What it continues.
    pub lineage: Lineage,
}

/// Takes the blocks of all ledgers for a new store.
#[derive(Debug)]
pub struct Importer {
    view: ReadView,
    state_trees: StateTrees,
    open: Option<Open>,
    /// Contents that are missing, and whose erase operation has not come yet: ledger, log index and key.
    missing: BTreeSet<(LedgerId, LogIndex, Vec<u8>)>,
    usage: Tally,
}

/// The ledger whose blocks are being added. Its state is in memory; a thread writes its other rows.
#[derive(Debug)]
struct Open {
    replay: Replay,
    rows: RowWriter,
}

/// The ledger's earlier blocks, read from its rows.
struct Written<'o> {
    database: &'o Database,
    rows: &'o RowWriter,
    head: &'o LedgerHead,
}

impl History for Written<'_> {
    type Error = StoreFault;

    fn request(&self, request_id: &Hash) -> Result<Option<KnownRequest>, StoreFault> {
        self.rows.sync()?;
        known_request(self.database, self.head.id, request_id, self.head.frontier.size())
    }

    fn overwritten(&self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, StoreFault> {
        self.rows.sync()?;
        let row_key = rows::revision(self.head.id, key, revision);
        let Some(row) = self.database.get(Table::Revisions, &row_key)? else {
            return Ok(None);
        };
        let damaged = || self.database.damaged(Table::Revisions, &row_key, "the row does not have 8 bytes");
        let index = row.as_ref().try_into().map_err(|_| damaged())?;
        Ok(Some(LogIndex::from_be_bytes(index)))
    }
}

impl StateStore {
    /// Makes the store in `path`, which must be empty or not exist. `fill` adds the blocks, and returns the cluster
    /// that it is for.
    ///
    /// # Errors
    /// [`ImportError`], or what `fill` says.
    pub fn import<E: From<ImportError> + From<OpenError> + From<StoreFault>>(
        path: &Path,
        identity: Identity,
        options: &StateOptions,
        fill: impl FnOnce(&mut Importer) -> Result<Successor, E>,
    ) -> Result<(), E> {
        Directory::create(path, identity, |path| {
            let mut importer = Importer::begin(path, identity, options)?;
            let successor = fill(&mut importer)?;
            Ok(importer.finish(identity, successor)?)
        })
    }

    /// Makes the store in `path` a copy of another one, which must be closed.
    ///
    /// # Errors
    /// [`OpenError`].
    pub fn copy_closed(from: (&Path, Identity), path: &Path, identity: Identity) -> Result<(), OpenError> {
        let database = Directory::inspect(from.0, from.1)?;
        Directory::create(path, identity, |path| Ok(copy_database(&database, path)?))
    }

    /// Makes a new store in `path` with the ledgers of this one, for another cluster. Cosignatures of the previous
    /// cluster's nodes are not taken over.
    ///
    /// # Errors
    /// [`ImportError`]: there is no new store then, and this one must not be used again.
    pub fn into_successor(
        self,
        path: &Path,
        identity: Identity,
        successor: Successor,
    ) -> Result<(), ImportError> {
        let view = self.view();
        let (database, cluster) = (Arc::clone(&view.database), view.cluster.clone());
        let cluster = ClusterState { last_block: None, origin: Some(successor.origin.clone()), ..cluster };
        delete_cosignatures(&database)?;
        write_applied(&database, identity, cluster, successor)?;
        let files = database.path().to_owned();
        drop((view, self));
        // The database closes when its last user drops it. Only then do its files no longer change.
        let closed = Arc::into_inner(database);
        drop(
            closed
                .ok_or_else(|| StoreFault::io(files.display().to_string(), "the database is still in use"))?,
        );
        Directory::create(path, identity, |path| Ok(copy_database(&files, path)?))
    }
}

/// Copies the files of a closed database, and syncs them.
fn copy_database(from: &Path, to: &Path) -> Result<(), StoreFault> {
    fs::create_dir(to).map_err(|error| StoreFault::file(to, "creating", &error))?;
    for file in fs::read_dir(from).map_err(|error| StoreFault::file(from, "listing", &error))? {
        let file = file.map_err(|error| StoreFault::file(from, "listing", &error))?;
        let copy = to.join(file.file_name());
        fs::copy(file.path(), &copy).map_err(|error| StoreFault::file(&copy, "writing", &error))?;
        sync_file(&copy)?;
    }
    sync_directory(to)
}

fn delete_cosignatures(database: &Database) -> Result<(), StoreFault> {
    loop {
        let mut batch = database.batch(0);
        let mut scan = database.scan_prefix(Table::Cosignatures, &[])?;
        let mut count = 0;
        while count < AT_ONCE
            && let Some(key) = scan.next(|key, _| Ok(key.to_vec()))?
        {
            batch.delete(Table::Cosignatures, &key)?;
            count += 1;
        }
        database.write(batch)?;
        if count < AT_ONCE {
            return Ok(());
        }
    }
}

/// Writes the row `applied`, and flushes everything to the disk.
fn write_applied(
    database: &Database,
    identity: Identity,
    cluster: ClusterState,
    successor: Successor,
) -> Result<(), StoreFault> {
    let continues = Some(successor.lineage.encode_to_vec().into());
    let applied = Applied { last: Some(IMPORTED_AT), membership: Some((IMPORTED_AT, successor.membership)) };
    let cluster = ClusterState { continues, ..cluster };
    let row = AppliedRow { cluster_id: identity.cluster_id, applied, cluster, lists_erased: true };
    let mut batch = database.batch(0);
    batch.put(Table::Meta, rows::APPLIED, &row.encode())?;
    database.write(batch)?;
    database.flush()?;
    database.check_background()
}

impl Importer {
    fn begin(path: &Path, identity: Identity, options: &StateOptions) -> Result<Self, StoreFault> {
        let view = ReadView {
            database: Arc::new(Database::open(path, options, Access::Create)?),
            cache: Arc::new(TileCache::new(options.tile_cache_bytes)),
            applied: Applied::default(),
            features: options.features,
            cluster: AppliedRow::new(identity.cluster_id).cluster,
            lists_erased: true,
            names: Arc::default(),
            ledgers: Vec::new(),
        };
        let state_trees = StateTrees::new(options.state_tree_cache_bytes);
        Ok(Self { view, state_trees, open: None, missing: BTreeSet::new(), usage: Tally::default() })
    }

    /// The finished ledgers.
    #[must_use]
    pub fn view(&self) -> &ReadView {
        &self.view
    }

    /// Adds the next block of a ledger. The first ledger is `_system`. A ledger is finished when a block of another one
    /// comes, and gets no blocks after that.
    ///
    /// # Errors
    /// [`ImportError::History`] if the block does not follow from the earlier ones; a fault of the disk.
    pub fn block(&mut self, name: &LedgerName, block: StoredBlock) -> Result<(), ImportError> {
        if self.open.as_ref().is_none_or(|open| open.replay.head().name != *name) {
            self.end()?;
            self.begin_ledger(name, &block)?;
        }
        let Some(open) = &mut self.open else {
            return Err(ImportError::History {
                ledger: name.clone(),
                problem: "it did not begin".to_owned(),
            });
        };
        let head = open.replay.head().clone();
        note_missing(&mut self.missing, &head, &block);
        let written = Written { database: &self.view.database, rows: &open.rows, head: &head };
        let effects = open.replay.push(&written, block).map_err(|error| match error {
            CheckError::State(ReplayFault::History(fault)) => fault.into(),
            error => ImportError::History { ledger: name.clone(), problem: error.to_string() },
        })?;
        self.usage.count(&effects);
        Ok(open.rows.write(effects)?)
    }

    fn begin_ledger(&mut self, name: &LedgerName, block: &StoredBlock) -> Result<(), ImportError> {
        let wrong =
            |problem: &str| ImportError::History { ledger: name.clone(), problem: problem.to_owned() };
        if self.view.ledger(name).is_some() {
            return Err(wrong("its blocks do not come one after the other"));
        }
        let id = self.view.cluster.next_ledger;
        let next = id.0.checked_add(1).ok_or_else(|| wrong("it is one ledger too many"))?;
        self.view.cluster.next_ledger = LedgerId(next);
        let time = block.commit.time;
        let newborn =
            LedgerHead { id, name: name.clone(), frontier: Frontier::new(), time, state_root: Hash::ZERO };
        self.state_trees.create(id);
        let state_tree = self.state_trees.snapshot(id).ok_or_else(|| wrong("it has no state tree"))?;
        let rows = RowWriter::start(&self.view.database, &self.view.cache, state_tree)?;
        self.open = Some(Open { replay: Replay::new(newborn), rows });
        Ok(())
    }

    /// Finishes the ledger whose blocks were added last: writes its state in key order, and loads it with the same
    /// checks as at the start of a node. From then on it is in the [view](Importer::view).
    ///
    /// # Errors
    /// A fault of the disk, or of what was stored.
    pub fn end(&mut self) -> Result<(), ImportError> {
        let Some(Open { replay, rows }) = self.open.take() else {
            return Ok(());
        };
        let head = Arc::new(replay.head().clone());
        rows.end()?;
        self.write_state(head.id, replay)?;
        let loaded = load_ledger(&self.view.database, &self.view.cache, &mut self.state_trees, head)?;
        Ok(self.view.put(loaded)?)
    }

    /// Adds the ledgers that `_system` says were dropped. Call it after the last block.
    ///
    /// # Errors
    /// As [`Importer::end`].
    pub fn add_dropped(&mut self) -> Result<(), ImportError> {
        self.end()?;
        Ok(dropped::import(&mut self.view, &mut self.state_trees)?)
    }

    /// Adds the newest write of every key, and the buckets of the state tree.
    fn write_state(&self, ledger: LedgerId, replay: Replay) -> Result<(), StoreFault> {
        let database = &self.view.database;
        let (mut batch, mut count) = (database.batch(0), 0);
        let mut row_key = rows::ledger(ledger).to_vec();
        for StatePart { bucket, leaves } in replay.into_state() {
            if let Some((first, _)) = leaves.first() {
                batch::put_bucket(&mut batch, &rows::keyed(ledger, first.key()), &bucket)?;
            }
            for (leaf, position) in &leaves {
                batch::put_leaf(&mut batch, &mut row_key, leaf.index(), leaf.op(), *position)?;
            }
            count += leaves.len();
            if count >= AT_ONCE {
                database.write(std::mem::replace(&mut batch, database.batch(0)))?;
                count = 0;
            }
        }
        database.write(batch)
    }

    fn finish(mut self, identity: Identity, successor: Successor) -> Result<(), ImportError> {
        self.end()?;
        let mut batch = self.view.database.batch(0);
        self.usage.put(&self.view.database, &mut batch)?;
        let stand_ins = Vec::from_iter(self.view.erased_in_trails()?.into_keys());
        // Only values that are missing already: an erasure in the imported history need not have been signed.
        trails::destroy(&self.view, &stand_ins, &[], IMPORTED_AT.index, &mut batch, |put| {
            self.missing.remove(put)
        })?;
        self.view.database.write(batch)?;
        let system = LedgerName::system();
        let wrong = |problem: String| ImportError::History { ledger: system.clone(), problem };
        if let Some((ledger, index, _)) = self.missing.first() {
            let problem = format!("a value written at {index} is missing, and no operation erased it");
            let ledger = self.view.by_id(*ledger).map_or(system.clone(), |ledger| ledger.head().name.clone());
            return Err(ImportError::History { ledger, problem });
        }
        let ledger = self.view.ledger(&system).ok_or_else(|| wrong("it has no leaves".to_owned()))?;
        let set: CosignerSet = document(ledger, COSIGNERS_KEY)?;
        let settings: SettingsRecord = document(ledger, SETTINGS_KEY)?;
        let mut cluster = self.view.cluster.clone();
        cluster.origin = Some(successor.origin.clone());
        cluster.epoch = Epoch::new(set.epoch);
        cluster.settings =
            Settings { max_not_after_us: settings.max_not_after_us, max_value_len: settings.max_value_len };
        Ok(write_applied(&self.view.database, identity, cluster, successor)?)
    }
}

/// Adds contents that are missing in this block, and removes those whose erase operation is in it.
fn note_missing(
    missing: &mut BTreeSet<(LedgerId, LogIndex, Vec<u8>)>,
    head: &LedgerHead,
    block: &StoredBlock,
) {
    for (index, transaction) in (head.frontier.size().get()..).zip(&block.transactions) {
        for (operation, content) in transaction.checked.operations().iter().zip(&transaction.record.contents)
        {
            match (operation.kind, content, operation.prev_index) {
                (OpKind::Put, None, _) => {
                    missing.insert((head.id, LogIndex::new(index), operation.key.clone()));
                }
                (OpKind::Erase, _, Some(erased)) if !missing.is_empty() => {
                    missing.remove(&(head.id, erased, operation.key.clone()));
                }
                _ => {}
            }
        }
    }
}

/// The newest document of `_system` under a key. One that is missing or does not decode is the history's fault, not the
/// store's.
fn document<M: Message + Default>(system: &LedgerView, key: &[u8]) -> Result<M, ImportError> {
    let name = String::from_utf8_lossy(key).into_owned();
    let wrong = |problem: String| ImportError::History {
        ledger: LedgerName::system(),
        problem: format!("{name}: {problem}"),
    };
    let newest = system.newest(key)?.ok_or_else(|| wrong("it was never written".to_owned()))?;
    match system.written(newest.index(), key)? {
        StoredContent::Present(content) => M::decode(content.value).map_err(|error| wrong(error.to_string())),
        StoredContent::Nothing | StoredContent::Erased { .. } | StoredContent::ErasedInTrail => {
            Err(wrong("it is not there".to_owned()))
        }
    }
}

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
