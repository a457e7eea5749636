//! The state store: one writer, any number of readers.
//!
//! The apply thread writes each block as one batch, together with the id of its Raft entry, and publishes the view
//! after it. Nothing waits for the disk: **if we crash**, all tables are as of the last flush, and applying the Raft
//! log from there brings them up to date. What is durable is always asked of the database itself
//! ([`StateStore::durable`]), never remembered.

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError, RwLock},
};

use bytes::Bytes;
use quorate_core::position::{Epoch, TreeSize};
use quorate_ledger::{
    effects::{Effects, LedgerEffects},
    state_tree::StateTrees,
    view::LedgerId,
};
use quorate_runtime::sync::lock;

use super::{
    batch::{self, Missing},
    cosignatures::{self, StoredCosignature},
    database::{Access, Batch, Database},
    directory::Directory,
    dropped,
    epochs::{self, EpochStart},
    ledger::LedgerView,
    load::{load, persisted},
    meta::{Applied, AppliedRow},
    options::{StateOptions, Table},
    rows,
    tiles::Edge,
    trails,
    usage::Tally,
    view::ReadView,
};
use crate::{
    faults::{OpenError, StoreFault},
    log::{Identity, LogId},
};

#[derive(Debug)]
pub struct StateStore {
    pub(super) directory: Directory,
    pub(super) identity: Identity,
    pub(super) options: StateOptions,
    published: RwLock<Arc<ReadView>>,
    pub(super) writer: Mutex<Writer>,
    /// The state trees of the received snapshot that passed its check last, until it is installed or discarded.
    pub(super) checked: Mutex<Option<(Applied, StateTrees)>>,
    /// Held while the cosignatures of a checkpoint are read and written back.
    cosigning: Mutex<()>,
    /// Held from choosing a new directory name until the directory exists.
    pub(super) naming: Mutex<()>,
}

/// What only the apply thread uses.
#[derive(Debug)]
pub(super) struct Writer {
    /// The state trees after the last block.
    pub(super) state_trees: StateTrees,
    /// Raft index at which the last flush was started.
    pub(super) flushed: u64,
    /// Why nothing more can be applied: the state trees may be ahead of what is stored.
    pub(super) broken: Option<StoreFault>,
}

impl Writer {
    pub(super) fn new(state_trees: StateTrees, applied: &Applied) -> Self {
        Self { state_trees, flushed: applied.last.map_or(0, |id| id.index), broken: None }
    }
}

impl StateStore {
    pub fn exists(path: &Path) -> bool {
        path.join("IDENTITY").exists()
    }

    /// Checks who the store in `path` belongs to, its format, and that no damage was found in it. Only reads.
    ///
    /// # Errors
    /// Any [`OpenError`] that can be found without opening the database.
    pub fn check_owner(path: &Path, identity: Identity) -> Result<(), OpenError> {
        Directory::check(path, identity)
    }

    /// Makes an empty store in `path`, which must be empty or not exist. If we crash, there is a complete store or none.
    ///
    /// # Errors
    /// [`OpenError::NotQuorate`] if something is there, [`OpenError::Fault`].
    pub fn create(path: &Path, identity: Identity, options: &StateOptions) -> Result<(), OpenError> {
        Directory::create(path, identity, |path| {
            let database = Database::open(path, options, Access::Create)?;
            let mut batch = database.batch(0);
            batch.put(Table::Meta, rows::APPLIED, &AppliedRow::new(identity.cluster_id).encode())?;
            database.write(batch)?;
            Ok(database.flush()?)
        })
    }

    /// Opens the store in `path`: checks who it belongs to, rebuilds what is kept in memory, and checks the roots.
    ///
    /// # Errors
    /// Any [`OpenError`]; nothing was changed then, except that leftovers of an earlier run may have been removed.
    pub fn open(path: &Path, identity: Identity, options: StateOptions) -> Result<Self, OpenError> {
        let (directory, current) = Directory::open(path, identity)?;
        let database =
            Database::open(&current, &options, Access::Write).map_err(|fault| in_use(path, fault))?;
        let (view, state_trees) = load(Arc::new(database), identity.cluster_id, &options)?;
        Ok(Self {
            directory,
            identity,
            options,
            writer: Mutex::new(Writer::new(state_trees, &view.applied)),
            published: RwLock::new(Arc::new(view)),
            checked: Mutex::default(),
            cosigning: Mutex::default(),
            naming: Mutex::default(),
        })
    }

    /// The view after the last applied entry.
    #[inline]
    pub fn view(&self) -> Arc<ReadView> {
        Arc::clone(&self.published.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// The bound of [`ReadView::state_cache_bytes`].
    pub fn state_cache_limit(&self) -> usize {
        let limit = self.view().ledgers().first().map(|ledger| ledger.state_tree.cache_limit());
        limit.unwrap_or(self.options.state_tree_cache_bytes)
    }

    pub(super) fn publish(&self, view: Arc<ReadView>) -> Arc<ReadView> {
        let mut published = self.published.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::replace(&mut *published, view)
    }

    /// Applies the entry `id`: calls `transition` with the view and the state trees before it, writes the effects and
    /// `id` as one batch, and publishes the view after it. Only the apply thread may call this.
    ///
    /// # Errors
    /// A fault of the store or of `transition`, after which every further call fails too.
    pub fn apply(
        &self,
        id: LogId,
        transition: impl FnOnce(&ReadView, &mut StateTrees) -> Result<Effects, StoreFault>,
    ) -> Result<Effects, StoreFault> {
        self.write(id, |before, writer| {
            let effects = transition(before, &mut writer.state_trees)?;
            let mut after = before.clone();
            after.applied.last = Some(id);
            after.cluster = effects.cluster.clone();
            let weight = effects.ledgers.iter().map(batch::weight).sum();
            let mut batch = before.database.batch(weight);
            let mut usage = Tally::default();
            for ledger in &effects.ledgers {
                usage.count(ledger);
                after.put(put_ledger(before, ledger, &writer.state_trees, id.index, &mut batch)?)?;
            }
            trails::apply(before, &effects, id.index, &mut batch)?;
            dropped::apply(before, &mut after, &mut writer.state_trees, &mut batch)?;
            usage.put(&before.database, &mut batch)?;
            self.commit(&after, batch)?;
            if after.cluster.epoch != before.cluster.epoch {
                epochs::record(&after)?;
            }
            Ok((after, effects))
        })
    }

    /// Notes the entry `id`, which changes no ledger. `membership` is what it carries, if it is a membership entry.
    /// Only the apply thread may call this.
    ///
    /// # Errors
    /// A fault of the store, after which every further call fails too.
    pub fn note(&self, id: LogId, membership: Option<Bytes>) -> Result<(), StoreFault> {
        self.write(id, |before, _| {
            let mut after = before.clone();
            after.applied.last = Some(id);
            if let Some(bytes) = membership {
                after.applied.membership = Some((id, bytes));
            }
            self.commit(&after, before.database.batch(0))?;
            Ok((after, ()))
        })
    }

    /// One step of the apply thread: from the present view to the next.
    fn write<T>(
        &self,
        id: LogId,
        step: impl FnOnce(&ReadView, &mut Writer) -> Result<(ReadView, T), StoreFault>,
    ) -> Result<T, StoreFault> {
        let mut writer = lock(&self.writer);
        if let Some(fault) = &writer.broken {
            return Err(fault.clone());
        }
        let before = self.view();
        let result = check_next(before.applied.last, id).and_then(|()| step(&before, &mut writer));
        let (after, result) = result.inspect_err(|fault| writer.broken = Some(fault.clone()))?;
        self.publish(Arc::new(after));
        if id.index.saturating_sub(writer.flushed) >= self.options.flush_entries {
            let started = before.database.start_flush();
            // If none can be started now, the next entry tries again.
            if started.inspect_err(|fault| writer.broken = Some(fault.clone()))? {
                writer.flushed = id.index;
            }
        }
        Ok(result)
    }

    /// Writes a batch, together with the row `applied`.
    fn commit(&self, after: &ReadView, mut batch: Batch<'_>) -> Result<(), StoreFault> {
        let row = AppliedRow {
            cluster_id: self.identity.cluster_id,
            applied: after.applied.clone(),
            cluster: after.cluster.clone(),
            lists_erased: after.lists_erased,
        };
        batch.put(Table::Meta, rows::APPLIED, &row.encode())?;
        after.database.write(batch)
    }

    /// Writes what was missing on the list of erased values in `database`, and notes that it is complete now. Does nothing
    /// if the state was replaced since.
    pub(super) fn complete_list(&self, database: &Database, batch: Batch<'_>) -> Result<(), StoreFault> {
        let _nothing_is_applied = lock(&self.writer);
        let before = self.view();
        if before.database.path() == database.path() {
            let after = ReadView { lists_erased: true, ..(*before).clone() };
            self.commit(&after, batch)?;
            self.publish(Arc::new(after));
        }
        Ok(())
    }

    /// What would be applied after a crash at this moment.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn durable(&self) -> Result<Applied, StoreFault> {
        let view = self.view();
        view.database.check_background()?;
        Ok(persisted(&view.database)?.applied)
    }

    /// Makes everything durable that was applied before the call.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn flush(&self) -> Result<(), StoreFault> {
        let view = self.view();
        view.database.flush()?;
        view.database.check_background()
    }

    /// Adds cosignatures of a checkpoint, which the caller has checked, and returns all of them: the latest of each
    /// node. They are readable on return, and lost in a crash like everything since the last flush.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn put_cosignatures(
        &self,
        ledger: LedgerId,
        size: TreeSize,
        added: &[StoredCosignature],
    ) -> Result<Vec<StoredCosignature>, StoreFault> {
        let _alone = lock(&self.cosigning);
        cosignatures::put(&self.view().database, ledger, size, added)
    }

    /// Makes the stored cosignatures of a checkpoint durable, unless they are.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn flush_cosignatures(&self, ledger: LedgerId, size: TreeSize) -> Result<(), StoreFault> {
        let (view, key) = (self.view(), rows::cosignatures(ledger, size));
        let durable = view.database.get_persisted(Table::Cosignatures, &key)?;
        let is_durable = view.database.get(Table::Cosignatures, &key)?.as_deref() == durable.as_deref();
        if is_durable { Ok(()) } else { self.flush() }
    }

    /// Stores what another node has of the beginning of an epoch; `false` if it proves nothing.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn put_epoch_start(&self, epoch: Epoch, start: &EpochStart) -> Result<bool, StoreFault> {
        epochs::put_proven(&self.view(), epoch, start)
    }
}

/// Adds a ledger's changes to `batch`, and returns the view of the ledger after them.
fn put_ledger(
    before: &ReadView,
    effects: &LedgerEffects,
    state_trees: &StateTrees,
    entry: u64,
    batch: &mut Batch<'_>,
) -> Result<LedgerView, StoreFault> {
    let old = before.by_id(effects.id()).map(Arc::as_ref);
    let mut edge = old.map_or_else(Edge::default, |old| old.edge.clone());
    batch::put_ledger(batch, &before.database, old, effects, &mut edge, Missing::Fault, entry)?;
    let place = || format!("state tree of ledger {}", effects.head.name);
    let state_tree = state_trees.snapshot(effects.id());
    let state_tree = state_tree.ok_or_else(|| StoreFault::diverged(place(), "a tree", "none"))?;
    if state_tree.root() != effects.head.state_root {
        return Err(StoreFault::diverged(place(), effects.head.state_root, state_tree.root()));
    }
    Ok(LedgerView {
        database: Arc::clone(&before.database),
        cache: Arc::clone(&before.cache),
        head: Arc::new(effects.head.clone()),
        edge,
        state_tree,
        rows: old.map(|old| old.rows.clone()).unwrap_or_default(),
    })
}

/// An entry must follow the last one directly, and terms never fall.
fn check_next(last: Option<LogId>, id: LogId) -> Result<(), StoreFault> {
    let follows = match last {
        Some(last) => Some(id.index) == last.index.checked_add(1) && id.term >= last.term,
        None => true,
    };
    if follows {
        return Ok(());
    }
    let last = last.map_or_else(|| "nothing".to_owned(), |last| last.to_string());
    Err(StoreFault::diverged("applied position", format!("the entry behind {last} (term/index)"), id))
}

/// If another process has the database open, that is not damage.
fn in_use(path: &Path, fault: StoreFault) -> OpenError {
    let problem = fault.to_string();
    if problem.contains("LOCK") || problem.contains("lock hold") {
        OpenError::InUse { path: path.to_owned(), problem }
    } else {
        OpenError::Fault(fault)
    }
}
