//! Recomputes everything that is stored: every hash, and every row that follows from others.
//!
//! Used in two ways. A received snapshot must pass before it is installed. And a node reads its own state again now and
//! then ([`StateStore::scrub`]): from a copy (hard links to the same files) that does not change while blocks are
//! applied, and as fast as the caller allows.
//!
//! What passes is exactly what applying the log would have stored. That this *is* the log, only the cosigners can say.
//!
//! Checked for each ledger:
//! - the leaves have no gap, and are in blocks that end with their commit leaf; the tiles follow from the leaves;
//! - operations match their `ops_root`, values and meta their digests;
//! - an erased value has its erase operation, and what an erase operation names is erased;
//! - the rows of newest writes, overwritten revisions and requests follow from the log, and there are no others
//!   ([`indexes`](super::indexes));
//! - each newest write is in the state tree, which has the state root and no other keys.
//!
//! There must be no rows of ledgers that do not exist. The head of a dropped ledger is checked when it is loaded.

use std::{path::Path, sync::Arc};

use quorate_core::{
    entry::{Leaf, OpKind, Operation, TransactionLeaf, meta_digest, ops_root},
    hash::{Hash, leaf_hash},
    position::{LogIndex, Micros},
    tree::tile::Tile,
};
use quorate_ledger::state_tree::LeafReader;

use super::{
    contents::{ContentsScan, StoredContent, StoredMeta},
    database::{Access, Database, Direction, after_prefix},
    directory::Directory,
    indexes::{Difference, Indexes},
    leaf_chunks::LogRecord,
    ledger::LedgerView,
    load::load,
    options::Table,
    proofs::state_tree_fault,
    rows,
    store::StateStore,
    view::ReadView,
};
use crate::{faults::StoreFault, removal};

/// Called with the number of bytes read since the last call; an error ends the pass.
pub type Step<'s> = dyn FnMut(u64) -> Result<(), StoreFault> + 's;

/// Checks everything in a view's database.
pub(crate) fn scrub(view: &ReadView) -> Result<(), StoreFault> {
    scrub_by_steps(view, &mut |_| Ok(()))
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
        let options = self.check_options();
        let database = Arc::new(Database::open(path, &options, Access::Read)?);
        let (view, _) = load(database, self.identity.cluster_id, &options)?;
        scrub_by_steps(&view, step)
    }
}

fn scrubbed_at(directory: &Directory) -> Option<Micros> {
    Micros::from_secs(directory.scrubbed_at()?)
}

fn scrub_by_steps(view: &ReadView, step: &mut Step<'_>) -> Result<(), StoreFault> {
    for ledger in view.ledgers() {
        match ledger.dropped() {
            None => Scrub::new(ledger, step)?.run()?,
            Some(_) => ledger.check_reclaimed()?,
        }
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

struct Scrub<'v, 's> {
    view: &'v LedgerView,
    step: &'s mut Step<'s>,
    contents: ContentsScan<'v>,
    /// The tiles being filled, by level.
    tiles: Vec<(Tile, u64)>,
    full_tiles: usize,
    indexes: Indexes,
}

impl<'v, 's> Scrub<'v, 's> {
    fn new(view: &'v LedgerView, step: &'s mut Step<'s>) -> Result<Self, StoreFault> {
        let indexes = state(view, step)?;
        Ok(Self { view, step, contents: view.all_contents()?, tiles: Vec::new(), full_tiles: 0, indexes })
    }

    fn step(&mut self) -> Result<(), StoreFault> {
        (self.step)(self.view.database.take_read_bytes())
    }

    fn run(mut self) -> Result<(), StoreFault> {
        self.log()?;
        if let Some(index) = self.contents.peek()? {
            return Err(self.wrong(index, "there are contents of what is no transaction"));
        }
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
            self.step()?;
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
        if count != leaf.op_count || ops_root(&record.operations) != leaf.ops_root {
            return Err(self.wrong(index, "the operations do not have the leaf's ops_root"));
        }
        self.indexes.transaction(index, leaf);
        let contents = self.contents.take(index, record.operations.len())?;
        match &contents.meta {
            StoredMeta::Present { meta, salt } => {
                let salt = salt.as_ref().try_into().map_err(|error| self.wrong(index, error))?;
                if meta_digest(&salt, meta) != leaf.meta_digest {
                    return Err(self.wrong(index, "the meta does not have the leaf's meta_digest"));
                }
            }
            StoredMeta::Erased { .. } => {
                return Err(self.wrong(index, "the meta is gone and nothing erased it"));
            }
        }
        for (position, (bytes, content)) in record.operations.iter().zip(&contents.operations).enumerate() {
            let operation = Operation::decode(bytes).map_err(|error| self.wrong(index, error))?;
            self.content(index, &operation, content)?;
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

    /// Checks that what is stored of an operation's contents fits the operation.
    fn content(
        &self,
        index: LogIndex,
        operation: &Operation,
        content: &StoredContent,
    ) -> Result<(), StoreFault> {
        let key = &operation.key;
        let fits = match (operation.kind, content) {
            (OpKind::Put, StoredContent::Present(content)) => {
                let salt = content.salt.as_ref().try_into().map_err(|error| self.wrong(index, error))?;
                operation.wrote(&salt, &content.attributes, &content.value)
            }
            (OpKind::Put, StoredContent::Erased { by }) => self.erases(*by, index, key)?,
            (OpKind::Delete, StoredContent::Nothing) => true,
            (OpKind::Erase, StoredContent::Nothing) => self.is_erased(operation)?,
            _ => false,
        };
        if fits {
            return Ok(());
        }
        let problem =
            format!("the contents of the {} of key {} do not fit it", operation.kind, hex::encode(key));
        Err(self.wrong(index, problem))
    }

    /// Whether the transaction at `by` erases what the one at `index` wrote to `key`.
    fn erases(&self, by: LogIndex, index: LogIndex, key: &[u8]) -> Result<bool, StoreFault> {
        let Some(record) = self.view.record(by)? else {
            return Ok(false);
        };
        let operations = record.operations.iter().filter_map(|operation| Operation::decode(operation).ok());
        let mut erases = operations.filter(|op| op.kind == OpKind::Erase && op.key == key);
        Ok(erases.any(|op| op.prev_index == Some(index)))
    }

    /// Whether what an erase operation names is gone.
    fn is_erased(&self, erase: &Operation) -> Result<bool, StoreFault> {
        let Some(index) = erase.prev_index else {
            return Ok(false);
        };
        let written = self.view.revision_index(&erase.key, erase.revision)?;
        let (_, at, part) = self.view.part_of_write(index, &erase.key)?;
        let gone = !matches!(part.slots.get(at), Some(StoredContent::Present(_)));
        Ok(gone && written == Some(index))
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
            self.step()?;
        }
        Ok(found)
    }

    fn wrong(&self, index: LogIndex, problem: impl std::fmt::Display) -> StoreFault {
        self.view.damaged_leaf(index, problem)
    }
}

/// Checks that the newest writes are those of the state tree, and begins the check of the indexes with them.
fn state(view: &LedgerView, step: &mut Step<'_>) -> Result<Indexes, StoreFault> {
    let (database, reader) = (&view.database, LeafReader::new(view));
    let keys = usize::try_from(view.state_tree.keys()).unwrap_or(usize::MAX);
    let mut scan = database.scan_prefix(Table::Leaves, &rows::ledger(view.id()))?;
    let mut found = 0;
    let mut newest = |key: &[u8], row: &[u8]| {
        step(database.take_read_bytes())?;
        let (leaf, position) = view.read_leaf(key, row)?;
        let in_tree = view.state_tree.lookup(&reader, leaf.key());
        let in_tree = in_tree.map_err(|error| state_tree_fault(database.path(), error))?;
        if !in_tree.is_some_and(|(index, op)| index == leaf.index() && op.encode() == leaf.op()) {
            return Err(database.damaged(Table::Leaves, key, "it is not in the state tree"));
        }
        found += 1;
        Ok((leaf, position))
    };
    let indexes = Indexes::new(view.id(), keys, std::iter::from_fn(|| scan.next(&mut newest).transpose()))?;
    if found != keys {
        return Err(StoreFault::mismatch(place(view, Table::Leaves), format!("{keys} keys"), found));
    }
    Ok(indexes)
}

/// How a fault names all of a ledger's rows of a table.
fn place(view: &LedgerView, table: Table) -> String {
    format!("{}, table {}, ledger {}", view.database.path().display(), table.name(), view.head().name)
}
