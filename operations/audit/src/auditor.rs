//! The audit of one ledger: recomputes it leaf by leaf.

use std::collections::VecDeque;
use std::path::Path;

use quorate_client::LogLeaf;
use quorate_core::checker::{
    Changes, CheckError, LedgerState, Newest, Predecessor, Transaction, Write, check_block,
};
use quorate_core::checkpoint::Checkpoint;
use quorate_core::entry::{CommitLeaf, Leaf, Operation};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::position::{Epoch, LogIndex, Micros, TreeSize};
use quorate_core::state_tree::StateLeaf;
use quorate_core::tree::Frontier;
use quorate_ledger::effects::BucketChange;
use quorate_ledger::error::StateTreeError;
use quorate_ledger::state_tree::{LeafReader, StateTrees};
use quorate_ledger::view::LedgerId;
use redb::{ReadableTable as _, Table, WriteTransaction};
use tokio::sync::watch;

use crate::finding::Finding;
use crate::store::{
    BUCKETS, EXPIRY, LEAVES, Leaves, Position, Promise, REQUESTS, Store, StoreError, decode_leaf,
    encode_bucket, encode_leaf, put_position,
};
use crate::submission::Recorded;

/// Every audit has a state tree of its own, so there is only this one id.
const LEDGER: LedgerId = LedgerId(0);
/// Roots of recent checkpoints that are remembered, to compare them with what replicas show.
const ROOTS: usize = 65_536;

/// How much memory an audit may use, besides about 15 bytes per key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    /// Cached pages of the database, bytes.
    pub store_cache: usize,
    /// Cached leaves of the state tree, bytes.
    pub tree_cache: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Self { store_cache: 64 << 20, tree_cache: 64 << 20 }
    }
}

/// Why an audit cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum AuditError {
    /// The ledger is wrong.
    #[error(transparent)]
    Finding(#[from] Finding),
    /// The auditor's own files are wrong.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The audit of one ledger. Everything up to its position was recomputed and is right.
#[derive(Debug)]
pub struct Auditor {
    store: Store,
    state_trees: StateTrees,
    position: Position,
    /// Leaves after the position, of a block that has not ended.
    open: Vec<Transaction>,
    /// The log tree including them.
    tree: Frontier,
    roots: VecDeque<(TreeSize, Hash)>,
    operations: u64,
    /// The last field, so that it is dropped after the store has closed its file.
    alive: watch::Sender<()>,
}

impl Auditor {
    /// Opens the audit of the ledger with this origin in this file, or begins one.
    ///
    /// # Errors
    /// [`StoreError`]; a damaged file is an error, and never begins a new audit.
    pub fn open(path: &Path, origin: &str, bounds: Bounds) -> Result<Self, StoreError> {
        let store = Store::open(path, bounds.store_cache)?;
        let position = store.position(origin)?.unwrap_or_else(|| Position {
            origin: origin.to_owned(),
            tree: Frontier::new(),
            time: Micros::default(),
            epoch: Epoch::default(),
            state_root: Hash::ZERO,
        });
        let mut state_trees = StateTrees::new(bounds.tree_cache);
        let buckets = store.buckets()?.into_iter().map(Ok::<_, std::convert::Infallible>);
        let opened = state_trees.open(LEDGER, &position.state_root, buckets);
        opened.map_err(|error| store.damaged(format!("its state tree: {error}")))?;
        let (tree, roots) = (position.tree.clone(), VecDeque::new());
        let alive = watch::Sender::new(());
        Ok(Self { store, state_trees, position, open: Vec::new(), tree, roots, operations: 0, alive })
    }

    /// Completes when this auditor has been dropped, and its file can be opened again.
    pub(crate) fn closed(&self) -> impl Future<Output = ()> + use<> {
        let mut alive = self.alive.subscribe();
        async move { while alive.changed().await.is_ok() {} }
    }

    #[must_use]
    pub fn origin(&self) -> &str {
        &self.position.origin
    }

    /// The next leaf to read.
    #[must_use]
    pub fn next(&self) -> LogIndex {
        self.tree.size().next_index()
    }

    /// Everything below this was recomputed.
    #[must_use]
    pub fn size(&self) -> TreeSize {
        self.position.tree.size()
    }

    /// The log root at that size.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.position.tree.root()
    }

    /// Time of the last block.
    #[must_use]
    pub fn time(&self) -> Micros {
        self.position.time
    }

    /// Keys ever written.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.state_trees.stats().keys
    }

    /// Operations recomputed since the audit was opened.
    #[must_use]
    pub const fn operations(&self) -> u64 {
        self.operations
    }

    /// The computed root of a checkpoint at or before the position, if it is remembered.
    #[must_use]
    pub fn root_at(&self, size: TreeSize) -> Option<Hash> {
        if size == self.size() {
            return Some(self.root());
        }
        let place = self.roots.binary_search_by_key(&size, |(size, _)| *size).ok()?;
        self.roots.get(place).map(|(_, root)| *root)
    }

    /// Recomputes the next leaves. The result is in the file when this returns: safe if this process crashes,
    /// and if `durable` also if the machine does.
    ///
    /// # Errors
    /// [`AuditError::Finding`] for the first leaf that does not follow. The audit is then over.
    pub fn take(&mut self, leaves: Vec<LogLeaf>, durable: bool) -> Result<(), AuditError> {
        let mut transaction = self.store.begin()?;
        if !durable {
            let set = transaction.set_durability(redb::Durability::None);
            set.map_err(|error| self.store.damaged(error))?;
        }
        for leaf in leaves {
            self.take_leaf(&transaction, leaf)?;
        }
        put_position(&transaction, &self.position).map_err(|error| self.store.error(error))?;
        transaction.commit().map_err(|error| self.store.error(error))?;
        Ok(())
    }

    fn take_leaf(&mut self, transaction: &WriteTransaction, leaf: LogLeaf) -> Result<(), AuditError> {
        let at = leaf.index;
        if at != self.next() {
            return Err(self.finding(at, format!("the next leaf is {}", self.next())));
        }
        self.tree.push(leaf_hash(&leaf.leaf));
        match Leaf::decode(&leaf.leaf).map_err(|error| self.finding(at, error.to_string()))? {
            Leaf::Transaction(decoded) => {
                let opened = Transaction::open(decoded, &leaf.operations);
                self.open.push(opened.map_err(|rule| self.finding(at, rule.to_string()))?);
                Ok(())
            }
            Leaf::Commit(commit) if leaf.operations.is_empty() => self.close(transaction, &commit),
            Leaf::Commit(_) => Err(self.finding(at, "a commit leaf has no operations".to_owned())),
            Leaf::Opaque(_) => {
                Err(self.finding(at, "a leaf of a kind that this version does not know".to_owned()))
            }
        }
    }

    /// Checks the block that ends here, and applies its changes.
    fn close(&mut self, transaction: &WriteTransaction, commit: &CommitLeaf) -> Result<(), AuditError> {
        let block = std::mem::take(&mut self.open);
        let previous =
            Predecessor { size: self.size(), time: self.position.time, epoch: self.position.epoch };
        let tables = Tables::open(transaction, commit.time).map_err(|error| self.store.error(error))?;
        let mut state = State { tables, state_trees: &mut self.state_trees, store: &self.store };
        let checked = check_block(&mut state, previous, &Vec::from_iter(&block), commit);
        drop(state);
        checked.map_err(|error| match error {
            CheckError::Violation(violation) => self.finding(violation.index, violation.rule.to_string()),
            CheckError::State(error) => error.into(),
        })?;
        self.operations += block.iter().map(|it| u64::from(it.leaf().op_count)).sum::<u64>();
        self.position.tree = self.tree.clone();
        (self.position.time, self.position.epoch) = (commit.time, commit.epoch);
        self.position.state_root = commit.state_root;
        self.roots.push_back((self.size(), self.root()));
        if self.roots.len() > ROOTS {
            self.roots.pop_front();
        }
        Ok(())
    }

    /// Compares a checkpoint with the root that was recomputed for its size, if that is known.
    ///
    /// # Errors
    /// A finding that names who showed the checkpoint (`by`).
    pub fn check_root(&self, checkpoint: &Checkpoint, by: &str) -> Result<(), AuditError> {
        match self.root_at(checkpoint.size) {
            Some(root) if root != checkpoint.root => {
                Err(Finding::root(self.origin(), checkpoint.size, &root, &checkpoint.root, by).into())
            }
            _ => Ok(()),
        }
    }

    /// Drops an incomplete block, which will be read again.
    pub fn rewind(&mut self) {
        self.open.clear();
        self.tree = self.position.tree.clone();
    }

    /// Records durably that the root at the position is about to be signed, and gives the time to sign it with.
    /// `None` if a larger size was signed before, as happens when the auditor's files were replaced by older
    /// ones.
    pub(crate) fn promise(&self, now_secs: u64) -> Result<Option<u64>, StoreError> {
        self.promise_at((self.size(), self.root()), now_secs)
    }

    /// The same for any size and root that were recomputed.
    pub(crate) fn promise_at(
        &self,
        (size, root): (TreeSize, Hash),
        now_secs: u64,
    ) -> Result<Option<u64>, StoreError> {
        let before = self.store.promise()?;
        let time = before.as_ref().map_or(now_secs, |before| now_secs.max(before.time_secs));
        if before.is_some_and(|before| before.size > size || (before.size == size && before.root != root)) {
            return Ok(None);
        }
        self.store.put_promise(&Promise { size, root, time_secs: time })?;
        Ok(Some(time))
    }

    pub(crate) fn promised(&self) -> Result<Option<Recorded>, StoreError> {
        Ok(self.store.promise()?.map(Promise::recorded))
    }

    /// The error for something that this process cannot do.
    pub(crate) fn unusable(&self, problem: impl std::fmt::Display) -> StoreError {
        self.store.damaged(problem)
    }

    fn finding(&self, index: LogIndex, what: String) -> AuditError {
        Finding { ledger: self.position.origin.clone(), index, what }.into()
    }
}

/// The audit's files and its state tree, as the checker sees them during one block.
struct State<'a> {
    tables: Tables<'a>,
    state_trees: &'a mut StateTrees,
    store: &'a Store,
}

impl LedgerState for State<'_> {
    type Error = StoreError;

    fn newest(&mut self, key: &[u8]) -> Result<Option<Newest>, StoreError> {
        self.tables.newest(key).map_err(|error| self.store.error(error))
    }

    fn not_after(&mut self, request: &Hash) -> Result<Option<Micros>, StoreError> {
        self.tables.not_after(request).map_err(|error| self.store.error(error))
    }

    fn may_have_written(&mut self, _: &Operation) -> Result<bool, StoreError> {
        Ok(true)
    }

    /// If the root turns out to be wrong, the database transaction is never committed.
    fn apply(&mut self, changes: &Changes<'_>) -> Result<Hash, StoreError> {
        let written: Vec<_> = changes.writes.values().map(Write::state_leaf).collect();
        let leaves: Vec<_> = written.iter().map(|leaf| (leaf.index(), leaf.op())).collect();
        let state_tree =
            self.state_trees.get_mut(LEDGER).ok_or_else(|| self.store.damaged("it has no state tree"))?;
        let updated = state_tree.update(&LeafReader::new(&Leaves(&self.tables.leaves)), &leaves);
        let buckets = updated.map_err(|error| match error {
            StateTreeError::Source(error) => self.store.error(error),
            damaged => self.store.damaged(damaged),
        })?;
        self.tables.put(&written, &buckets, changes).map_err(|error| self.store.error(error))?;
        Ok(self.state_trees.get(LEDGER).map_or(Hash::ZERO, |state_tree| state_tree.root()))
    }
}

type Rows<'x> = Table<'x, &'static [u8], &'static [u8]>;

/// The tables of a transaction.
struct Tables<'x> {
    leaves: Rows<'x>,
    buckets: Rows<'x>,
    requests: Rows<'x>,
    expiry: Rows<'x>,
}

impl<'x> Tables<'x> {
    /// Opens them for a block with this time.
    fn open(transaction: &'x WriteTransaction, time: Micros) -> Result<Self, redb::Error> {
        let mut tables = Self {
            leaves: transaction.open_table(LEAVES)?,
            buckets: transaction.open_table(BUCKETS)?,
            requests: transaction.open_table(REQUESTS)?,
            expiry: transaction.open_table(EXPIRY)?,
        };
        tables.forget_before(time)?;
        Ok(tables)
    }

    fn newest(&self, key: &[u8]) -> Result<Option<Newest>, redb::Error> {
        let Some(row) = self.leaves.get(key)? else {
            return Ok(None);
        };
        let corrupted = || redb::Error::Corrupted("the row of a key does not decode".to_owned());
        let (index, fixed) = decode_leaf(row.value()).ok_or_else(corrupted)?;
        let operation = Operation::decode(&[fixed, key].concat()).map_err(|_| corrupted())?;
        Ok(Some(Newest::of(index, &operation)))
    }

    fn not_after(&self, request: &Hash) -> Result<Option<Micros>, redb::Error> {
        let Some(row) = self.requests.get(request.as_bytes().as_slice())? else {
            return Ok(None);
        };
        let bytes = <[u8; 8]>::try_from(row.value());
        let bytes =
            bytes.map_err(|_| redb::Error::Corrupted("the row of a request does not decode".to_owned()))?;
        Ok(Some(Micros::from_be_bytes(bytes)))
    }

    /// Forgets the requests that are no longer known at this time.
    fn forget_before(&mut self, time: Micros) -> Result<(), redb::Error> {
        let end = time.to_be_bytes();
        let mut gone = Vec::new();
        for row in self.expiry.range(..end.as_slice())? {
            gone.push(row?.0.value().to_vec());
        }
        for row in gone {
            self.expiry.remove(row.as_slice())?;
            // A request that was made again has a later row, and stays.
            if let Some((until, request)) = row.split_first_chunk::<8>()
                && self.requests.get(request)?.is_some_and(|known| known.value() == until)
            {
                self.requests.remove(request)?;
            }
        }
        Ok(())
    }

    fn put(
        &mut self,
        leaves: &[StateLeaf],
        buckets: &[BucketChange],
        changes: &Changes<'_>,
    ) -> Result<(), redb::Error> {
        for leaf in leaves {
            self.leaves.insert(leaf.key(), encode_leaf(leaf.index(), leaf.op()).as_slice())?;
        }
        for BucketChange { first_key, bucket } in buckets {
            match bucket {
                Some(bucket) => {
                    drop(self.buckets.insert(first_key.as_slice(), encode_bucket(bucket).as_slice())?)
                }
                None => drop(self.buckets.remove(first_key.as_slice())?),
            }
        }
        for (request, (_, not_after)) in &changes.requests {
            let until = not_after.to_be_bytes();
            self.requests.insert(request.as_bytes().as_slice(), until.as_slice())?;
            let row = [until.as_slice(), request.as_bytes()].concat();
            self.expiry.insert(row.as_slice(), [].as_slice())?;
        }
        Ok(())
    }
}
