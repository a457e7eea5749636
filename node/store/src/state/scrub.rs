//! Recomputes everything that is stored: every hash, and every row that follows from others.
//!
//! Used in two ways. A received snapshot must pass before it is installed. And a node reads its own state again now and
//! then ([`StateStore::scrub`]): from a copy (hard links to the same files) that does not change while blocks are
//! applied, and as fast as the caller allows.
//!
//! What passes is exactly what applying the log would have stored. That this *is* the log, only the cosigners can say.
//!
//! Each ledger is read in three independent passes, which check that:
//! - the state tree has the state root, and its stored leaves and buckets agree with it;
//! - the leaves of the log have no gap, and are in blocks that end with their commit leaf; operations match their `ops_root`; the
//!   tiles, and the rows of newest writes, overwritten revisions and requests, follow from the log, and there are no others
//!   ([`indexes`](super::indexes));
//! - the contents match the log ([`contents`]).
//!
//! There must be no rows of ledgers that do not exist. The head of a dropped ledger is checked when it is loaded.
//!
//! In the pass that compares a ledger's contents with its log,
//! values and meta must match their digests. An erased value must have its erase operation, here or in the control ledger of its trail, and
//! what an erase operation names must be erased. That the log itself is well-formed is left to another pass.

use std::{
    collections::BTreeMap,
    panic::resume_unwind,
    path::Path,
    sync::{Arc, OnceLock},
    thread,
};

use quorate_core::{
    entry::{Leaf, OpKind, Operation, Salt, TransactionLeaf, meta_digest},
    hash::{Hash, leaf_hash},
    position::{LogIndex, Micros},
    trail::StandIn,
    tree::tile::Tile,
};
use quorate_ledger::{
    effects::Content,
    lanes::Lanes,
    log_hashes::{operations_root, value_digests},
    state_tree::LeafReader,
};
use quorate_runtime::host;

use super::{
    contents::{StoredContent, StoredMeta, TransactionContents},
    database::{Access, Database, Direction, after_prefix},
    directory::Directory,
    indexes::{Difference, Indexes},
    leaf_chunks::LogRecord,
    ledger::{LedgerView, state_tree_fault},
    load::{load, stored_buckets},
    options::{StateOptions, Table},
    rows,
    store::StateStore,
    view::ReadView,
};
use crate::{faults::StoreFault, removal};

/// Called with the number of bytes read since the last call; an error ends the pass.
pub type Step<'s> = dyn FnMut(u64) -> Result<(), StoreFault> + 's;

/// Checks one part of every ledger, and calls its second argument now and then; an error of that ends the pass.
type Pass = fn(&ReadView, &mut dyn FnMut() -> Result<(), StoreFault>) -> Result<(), StoreFault>;

const PASSES: [Pass; 3] = [
    |view, step| stored_ledgers(view).try_for_each(|ledger| tree(ledger, step)),
    |view, step| stored_ledgers(view).try_for_each(|ledger| log(ledger, step)),
    |view, step| {
        let stand_ins = view.erased_in_trails()?;
        stored_ledgers(view).try_for_each(|ledger| {
            let is_rotated = view.rotation(&ledger.head().name)?.is_some();
            contents(ledger, is_rotated.then_some(&stand_ins), step)
        })
    },
];

/// Checks everything in a view's database, as quickly as possible: each pass has a thread, which inherits the caller's priority.
pub(crate) fn scrub(view: &ReadView) -> Result<(), StoreFault> {
    let first_fault = OnceLock::new();
    let run = |pass: Pass| {
        let mut step = || first_fault.get().cloned().map_or(Ok(()), Err);
        if let Err(fault) = pass(view, &mut step) {
            first_fault.get_or_init(|| fault);
        }
    };
    thread::scope(|scope| {
        let start =
            |pass| thread::Builder::new().name("check".to_owned()).spawn_scoped(scope, move || run(pass));
        // A simulation has one thread.
        let threads = PASSES.map(|pass| (pass, (!host::is_simulated()).then(|| start(pass))));
        for (pass, thread) in threads {
            match thread {
                Some(Ok(thread)) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                None | Some(Err(_)) => run(pass),
            }
        }
    });
    first_fault.into_inner().map_or_else(|| check_no_other_rows(view), Err)
}

impl StateStore {
    /// When the last complete pass ended, if that is known.
    pub fn scrubbed_at(&self) -> Option<Micros> {
        scrubbed_at(&self.directory)
    }

    /// The same for the store in `path`, which need not be open.
    pub fn scrubbed_in(path: &Path) -> Option<Micros> {
        scrubbed_at(&Directory::unchecked(path))
    }

    /// Notes that a complete pass ended.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn note_scrubbed(&self, now: Micros) -> Result<(), StoreFault> {
        self.directory.note_scrubbed(now.as_secs())
    }

    /// Notes permanently that what is stored is damaged: the store is never opened again.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn condemn(&self, fault: &StoreFault) -> Result<(), StoreFault> {
        self.directory.condemn(&fault.to_string())
    }

    /// Reads a state from the disk that has everything applied before the call, and recomputes every hash. May run at
    /// the same time as [`StateStore::apply`], but only once at a time.
    ///
    /// # Errors
    /// The first thing that is wrong, a fault of the store, or the error of `step`.
    pub fn scrub(&self, step: &mut Step<'_>) -> Result<(), StoreFault> {
        let copy = self.snapshot()?;
        let present = self.view().database.path().display().to_string();
        let scrubbed = self.scrub_copy(&copy.path, step);
        if let Err(error) = removal::remove_dir_all(&copy.path) {
            tracing::warn!(path = %copy.path.display(), %error, "the copy that was scrubbed was not removed");
        }
        // The copy's files are those of the present database: name that.
        scrubbed.map_err(|fault| fault.at(&copy.path.display().to_string(), &present))
    }

    /// Recomputes everything in the present view, without a copy of it: for a store that nobody writes to.
    ///
    /// # Errors
    /// The first thing that is wrong, or a fault of the store.
    pub fn recompute(&self) -> Result<(), StoreFault> {
        scrub(&self.view())
    }

    fn scrub_copy(&self, path: &Path, step: &mut Step<'_>) -> Result<(), StoreFault> {
        // Its trees are only read in key order, so their buckets can be as large as possible, which saves memory.
        let options = StateOptions { state_tree_buckets: 0, ..self.check_options() };
        let database = Arc::new(Database::open(path, &options, Access::Read)?);
        let (view, _) = load(database, self.identity.cluster_id, &options)?;
        scrub_by_steps(&view, step)
    }
}

fn scrubbed_at(directory: &Directory) -> Option<Micros> {
    Micros::from_secs(directory.scrubbed_at()?)
}

fn scrub_by_steps(view: &ReadView, step: &mut Step<'_>) -> Result<(), StoreFault> {
    for pass in PASSES {
        pass(view, &mut || step(view.database.take_read_bytes()))?;
    }
    check_no_other_rows(view)
}

fn stored_ledgers(view: &ReadView) -> impl Iterator<Item = &Arc<LedgerView>> {
    view.ledgers().iter().filter(|ledger| ledger.dropped().is_none())
}

fn check_no_other_rows(view: &ReadView) -> Result<(), StoreFault> {
    for ledger in view.ledgers().iter().filter(|ledger| ledger.dropped().is_some()) {
        ledger.check_reclaimed()?;
    }
    let beyond = rows::ledger(view.cluster().next_ledger);
    for table in Table::ALL.into_iter().filter(|table| *table != Table::Meta) {
        let mut scan = view.database.scan(table, &beyond, None, Direction::Ascending)?;
        if let Some(key) = scan.next(|key, _| Ok(key.to_vec()))? {
            return Err(view.database.damaged(table, &key, "the row belongs to no ledger"));
        }
    }
    Ok(())
}

fn tree(view: &LedgerView, step: &mut dyn FnMut() -> Result<(), StoreFault>) -> Result<(), StoreFault> {
    let stored = stored_buckets(&view.database, view.id())?.map(|row| step().and(row));
    let checked = view.state_tree.check(&LeafReader::new(view), stored);
    checked.map_err(|error| state_tree_fault(view.database.path(), error))
}

fn log(view: &LedgerView, step: &mut dyn FnMut() -> Result<(), StoreFault>) -> Result<(), StoreFault> {
    let indexes = newest_writes(view, step)?;
    Scrub { view, step, tiles: Vec::new(), full_tiles: 0, indexes }.run()
}

/// The pass over a ledger's log.
struct Scrub<'v, 's> {
    view: &'v LedgerView,
    step: &'s mut dyn FnMut() -> Result<(), StoreFault>,
    /// The tiles being filled, by level.
    tiles: Vec<(Tile, u64)>,
    full_tiles: usize,
    indexes: Indexes,
}

impl Scrub<'_, '_> {
    fn run(mut self) -> Result<(), StoreFault> {
        self.log()?;
        // Each tile of the log was looked up, so an equal number means that there are no others.
        let tiles = self.rows(Table::Tiles, |_, _, _| true)?;
        if tiles != self.full_tiles {
            let place = place(self.view, Table::Tiles);
            return Err(StoreFault::mismatch(place, format!("{} tiles", self.full_tiles), tiles));
        }
        self.rows(Table::Revisions, |indexes, key, row| {
            indexes.revision_row(key, row);
            true
        })?;
        self.rows(Table::Requests, Indexes::request_row)?;
        let Some(Difference { table, stored, logged }) = self.indexes.difference() else { return Ok(()) };
        let problem = format!("its {stored} entries are not the {logged} that follow from the log");
        Err(StoreFault::damaged(place(self.view, table), problem))
    }

    /// All leaves in order, as blocks.
    fn log(&mut self) -> Result<(), StoreFault> {
        let mut block_first = LogIndex::new(0);
        let view = self.view;
        let mut records = view.records(block_first)?;
        while let Some(record) = records.next() {
            let record = record?;
            let (index, block) = (record.index, records.block());
            match Leaf::decode(&record.leaf).map_err(|error| self.wrong(index, error))? {
                Leaf::Transaction(leaf) if block.first == block_first && index < block.commit => {
                    self.transaction(&record, &leaf)?;
                }
                Leaf::Commit(leaf)
                    if block.first == block_first
                        && index == block.commit
                        && leaf.first_index == block_first
                        && leaf.index() == Some(index)
                        && record.operations.is_empty() =>
                {
                    block_first = index.next().ok_or_else(|| self.wrong(index, "the log ends"))?;
                }
                _ => return Err(self.wrong(index, "the leaf does not fit its block")),
            }
            self.tile(leaf_hash(&record.leaf))?;
            (self.step)()?;
        }
        let behind = rows::chunk(self.view.id(), self.view.size().next_index());
        let end = after_prefix(&rows::ledger(self.view.id()));
        let database = &self.view.database;
        let mut rest = database.scan(Table::Blocks, &behind, end.as_deref(), Direction::Ascending)?;
        match rest.next(|key, _| Ok(key.to_vec()))? {
            Some(key) => Err(database.damaged(Table::Blocks, &key, "the row lies behind the last leaf")),
            None => Ok(()),
        }
    }

    fn transaction(&mut self, record: &LogRecord, leaf: &TransactionLeaf) -> Result<(), StoreFault> {
        let index = record.index;
        let count = u32::try_from(record.operations.len()).map_err(|error| self.wrong(index, error))?;
        if count != leaf.op_count || operations_root(Lanes::if_quicker(), &record.operations) != leaf.ops_root
        {
            return Err(self.wrong(index, "the operations do not have the leaf's ops_root"));
        }
        self.indexes.transaction(index, leaf);
        for (position, bytes) in record.operations.iter().enumerate() {
            let operation = Operation::decode(bytes).map_err(|error| self.wrong(index, error))?;
            let position = u16::try_from(position).map_err(|error| self.wrong(index, error))?;
            if operation.kind.is_write() && !self.indexes.write(index, position, &operation, bytes) {
                let (revision, key) = (operation.revision, hex::encode(&operation.key));
                return Err(
                    self.wrong(index, format!("revision {revision} of key {key} is not in its chain"))
                );
            }
        }
        Ok(())
    }

    /// Takes the next leaf hash: a tile that it completes must be stored.
    fn tile(&mut self, leaf_hash: Hash) -> Result<(), StoreFault> {
        let mut hash = leaf_hash;
        for level in 0_u8.. {
            let at = usize::from(level);
            if self.tiles.len() == at {
                self.tiles.push((Tile::new(), 0));
            }
            let (tile, number) = &mut self.tiles[at];
            let key = rows::tile(self.view.id(), level, *number);
            let damaged =
                |problem: &dyn std::fmt::Display| self.view.database.damaged(Table::Tiles, &key, problem);
            let Some(root) = tile.push(hash).map_err(|error| damaged(&error))? else {
                break;
            };
            let stored = self.view.database.get(Table::Tiles, &key)?;
            let computed = tile.hashes().iter().flat_map(|hash| *hash.as_bytes()).collect::<Vec<u8>>();
            if stored.as_deref() != Some(&computed) {
                return Err(damaged(&"the tile is not that of the leaves"));
            }
            (*tile, *number) = (Tile::new(), *number + 1);
            self.full_tiles += 1;
            hash = root;
        }
        Ok(())
    }

    /// Counts the ledger's rows of a table. `take` says of each whether it is well-formed.
    fn rows(
        &mut self,
        table: Table,
        take: impl Fn(&mut Indexes, &[u8], &[u8]) -> bool,
    ) -> Result<usize, StoreFault> {
        let database = &self.view.database;
        let mut scan = database.scan_prefix(table, &rows::ledger(self.view.id()))?;
        let mut found = 0;
        while let Some(()) = scan.next(|key, row| {
            let is_good = take(&mut self.indexes, key, row);
            is_good.then_some(()).ok_or_else(|| database.damaged(table, key, "the row does not decode"))
        })? {
            found += 1;
            (self.step)()?;
        }
        Ok(found)
    }

    fn wrong(&self, index: LogIndex, problem: impl std::fmt::Display) -> StoreFault {
        self.view.damaged_leaf(index, problem)
    }
}

/// Begins the check of the indexes with the newest writes. The pass over the tree finds each of its keys among them, so an equal
/// number means that there are no others.
fn newest_writes(
    view: &LedgerView,
    step: &mut dyn FnMut() -> Result<(), StoreFault>,
) -> Result<Indexes, StoreFault> {
    let mut scan = view.database.scan_prefix(Table::Leaves, &rows::ledger(view.id()))?;
    let (keys, mut found) = (view.state_tree.keys(), 0);
    let mut newest = |key: &[u8], row: &[u8]| {
        step()?;
        found += 1;
        view.read_leaf(key, row)
    };
    let indexes = Indexes::new(view.id(), std::iter::from_fn(|| scan.next(&mut newest).transpose()))?;
    if found != keys {
        return Err(StoreFault::mismatch(place(view, Table::Leaves), format!("{keys} keys"), found));
    }
    Ok(indexes)
}

/// How a fault names all of a ledger's rows of a table.
fn place(view: &LedgerView, table: Table) -> String {
    format!("{}, table {}, ledger {}", view.database.path().display(), table.name(), view.head().name)
}

/// Values are hashed together, which is quicker in lanes, once there are so many, or so many bytes.
const VALUES_TOGETHER: usize = 64;
const BYTES_TOGETHER: usize = 1 << 20;

/// Puts whose values are not hashed yet.
#[derive(Default)]
struct Unhashed {
    puts: Vec<(LogIndex, Operation, Content)>,
    bytes: usize,
}

impl Unhashed {
    fn push(&mut self, view: &LedgerView, put: (LogIndex, Operation, Content)) -> Result<(), StoreFault> {
        self.bytes += put.2.value.len();
        self.puts.push(put);
        if self.puts.len() < VALUES_TOGETHER && self.bytes < BYTES_TOGETHER {
            Ok(())
        } else {
            self.check(view)
        }
    }

    fn check(&mut self, view: &LedgerView) -> Result<(), StoreFault> {
        let digests = value_digests(Lanes::if_quicker(), self.puts.iter().map(|(.., content)| content));
        self.bytes = 0;
        for ((index, put, content), digest) in self.puts.drain(..).zip(digests) {
            // The digest does not say where the salt ends.
            let has_lengths = content.salt.len() == size_of::<Salt>()
                && u32::try_from(content.value.len()) == Ok(put.value_len);
            if !has_lengths || digest != put.value_digest {
                return Err(unfit(view, index, &put));
            }
        }
        Ok(())
    }
}

/// Calls `step` after each leaf. `stand_ins` are the erased ones, if the ledger was rotated.
pub(super) fn contents(
    view: &LedgerView,
    stand_ins: Option<&BTreeMap<StandIn, LogIndex>>,
    step: &mut dyn FnMut() -> Result<(), StoreFault>,
) -> Result<(), StoreFault> {
    let (mut stored, mut unhashed) = (view.all_contents()?, Unhashed::default());
    for record in view.records(LogIndex::new(0))? {
        let record = record?;
        let leaf = Leaf::decode(&record.leaf).map_err(|error| view.damaged_leaf(record.index, error))?;
        if let Leaf::Transaction(leaf) = leaf {
            let contents = stored.take(record.index, record.operations.len())?;
            transaction(view, stand_ins, &record, &leaf, contents, &mut unhashed)?;
        }
        step()?;
    }
    unhashed.check(view)?;
    match stored.peek()? {
        Some(index) => Err(view.damaged_leaf(index, "there are contents of what is no transaction")),
        None => Ok(()),
    }
}

fn transaction(
    view: &LedgerView,
    stand_ins: Option<&BTreeMap<StandIn, LogIndex>>,
    record: &LogRecord,
    leaf: &TransactionLeaf,
    contents: TransactionContents,
    unhashed: &mut Unhashed,
) -> Result<(), StoreFault> {
    let index = record.index;
    let StoredMeta::Present { meta, salt } = &contents.meta else {
        return Err(view.damaged_leaf(index, "the meta is gone and nothing erased it"));
    };
    let salt = salt.as_ref().try_into().map_err(|error| view.damaged_leaf(index, error))?;
    if meta_digest(&salt, meta) != leaf.meta_digest {
        return Err(view.damaged_leaf(index, "the meta does not have the leaf's meta_digest"));
    }
    for (position, (bytes, content)) in (0..).zip(record.operations.iter().zip(contents.operations)) {
        let operation = Operation::decode(bytes).map_err(|error| view.damaged_leaf(index, error))?;
        let fits = match (operation.kind, content) {
            (OpKind::Put, StoredContent::Present(content)) => {
                unhashed.push(view, (index, operation, content))?;
                continue;
            }
            (OpKind::Put, StoredContent::Erased { by }) => erases(view, by, index, &operation.key)?,
            (OpKind::Put, StoredContent::ErasedInTrail) => stand_ins.is_some_and(|erased| {
                let ledger = view.head().name.as_str();
                erased.contains_key(&StandIn::new(
                    ledger,
                    index,
                    position,
                    &operation.key,
                    &operation.value_digest,
                ))
            }),
            (OpKind::Delete, StoredContent::Nothing) => true,
            (OpKind::Erase, StoredContent::Nothing) => is_erased(view, &operation)?,
            _ => false,
        };
        if !fits {
            return Err(unfit(view, index, &operation));
        }
    }
    Ok(())
}

fn unfit(view: &LedgerView, index: LogIndex, operation: &Operation) -> StoreFault {
    let (kind, key) = (operation.kind, hex::encode(&operation.key));
    view.damaged_leaf(index, format!("the contents of the {kind} of key {key} do not fit it"))
}

/// Whether the transaction at `by` erases what the one at `index` wrote to `key`.
fn erases(view: &LedgerView, by: LogIndex, index: LogIndex, key: &[u8]) -> Result<bool, StoreFault> {
    let Some(record) = view.record(by)? else {
        return Ok(false);
    };
    let operations = record.operations.iter().filter_map(|operation| Operation::decode(operation).ok());
    let mut erases = operations.filter(|op| op.kind == OpKind::Erase && op.key == key);
    Ok(erases.any(|op| op.prev_index == Some(index)))
}

/// Whether what an erase operation names is gone.
fn is_erased(view: &LedgerView, erase: &Operation) -> Result<bool, StoreFault> {
    let Some(index) = erase.prev_index else {
        return Ok(false);
    };
    let written = view.revision_index(&erase.key, erase.revision)?;
    let (_, at, part) = view.part_of_write(index, &erase.key)?;
    let gone = !matches!(part.slots.get(at), Some(StoredContent::Present(_)));
    Ok(gone && written == Some(index))
}
