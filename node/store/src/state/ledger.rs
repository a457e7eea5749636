//! One ledger as of one size: its log, the proofs of its log tree and its state tree, and the tiles themselves.
//!
//! A view needs no snapshot of the database. History only grows, so a view is just a size: everything at or beyond it
//! is skipped. The one thing that is overwritten, the newest write of a key, leads back to the older ones (see
//! [`keys`](super::keys)). So a view costs nothing, may live as long as its reader likes, and all reads through it
//! agree with each other and with its head.
//!
//! `None` means: not in the ledger at this size. What must be there and cannot be read is a fault. [`keys`](super::keys)
//! and [`contents`](super::contents) have the other methods of [`LedgerView`].
//!
//! The sizes and indexes of proofs and tiles come from callers: beyond the view they lead to `None`, never to a fault. So does everything
//! about the log of a dropped ledger, except its last checkpoint.

use std::sync::{Arc, Weak};

use quorate_core::{
    entry::{CommitLeaf, Leaf},
    hash::Hash,
    position::{LogIndex, TreeSize},
    state_tree::{Query, prove},
    system::dropped::DroppedLedger,
    tree::{
        Frontier, TreeError, consistency_path, inclusion_path, root_at,
        tile::{TileError, TileKind, TilePath, TileReader, TileSource},
    },
};
use quorate_ledger::{
    error::StateTreeError,
    state_tree::StateTreeSnapshot,
    view::{KnownRequest, LedgerHead, LedgerId},
};

use super::{
    database::{Caching, Database, Direction, Scan},
    leaf_chunks::{Chunk, LogRecord, NotAChunk},
    options::Table,
    rows::{self, operation_parts},
    tiles::{Edge, LedgerTiles, TileCache},
};
use crate::faults::StoreFault;

#[derive(Debug)]
pub struct LedgerView {
    pub(super) database: Arc<Database>,
    pub(super) cache: Arc<TileCache>,
    pub(super) head: Arc<LedgerHead>,
    pub(super) edge: Edge,
    pub(super) state_tree: StateTreeSnapshot,
    pub(super) rows: Rows,
}

/// Whether a view reads the rows of its ledger.
#[derive(Debug, Clone)]
pub(super) enum Rows {
    /// All views of a ledger share this reference, so its count says whether any of them is left.
    Stored(Arc<()>),
    /// The rows may be deleted once `readers`, the views from before the drop, are gone.
    Dropped { ledger: Arc<DroppedLedger>, readers: Weak<()> },
}

impl Default for Rows {
    fn default() -> Self {
        Self::Stored(Arc::default())
    }
}

impl LedgerView {
    /// What is left of the ledger if it was [dropped](super::dropped).
    #[inline]
    pub fn dropped(&self) -> Option<&Arc<DroppedLedger>> {
        match &self.rows {
            Rows::Stored(_) => None,
            Rows::Dropped { ledger, .. } => Some(ledger),
        }
    }

    /// Callers must refuse to read a dropped ledger. If one does not, that is a fault, and never an empty result.
    #[inline]
    pub(super) fn check_stored(&self) -> Result<(), StoreFault> {
        match self.dropped() {
            None => Ok(()),
            Some(_) => {
                Err(StoreFault::io(format!("ledger {}", self.head.name), "it was read after it was dropped"))
            }
        }
    }

    #[inline]
    pub fn head(&self) -> &Arc<LedgerHead> {
        &self.head
    }

    #[inline]
    pub fn id(&self) -> LedgerId {
        self.head.id
    }

    /// Always the size of a checkpoint.
    #[inline]
    pub fn size(&self) -> TreeSize {
        self.head.frontier.size()
    }

    /// The leaf at `index` with its operations.
    pub fn record(&self, index: LogIndex) -> Result<Option<LogRecord>, StoreFault> {
        if !self.size().contains(index) {
            return Ok(None);
        }
        self.with_chunk(index, |chunk| chunk.entry(index)?.ok_or(NotAChunk)?.to_record()).map(Some)
    }

    /// The leaf at `index` without its operations.
    pub fn leaf(&self, index: LogIndex) -> Result<Option<Vec<u8>>, StoreFault> {
        if !self.size().contains(index) {
            return Ok(None);
        }
        if let Some(dropped) = self.dropped().filter(|_| self.size().last_index() == Some(index)) {
            return Ok(Some(dropped.last_leaf().leaf.clone()));
        }
        self.with_chunk(index, |chunk| Ok(chunk.entry(index)?.ok_or(NotAChunk)?.leaf().to_vec())).map(Some)
    }

    /// The leaves from `first` on, in order.
    pub fn records(&self, first: LogIndex) -> Result<Records<'_>, StoreFault> {
        let start = if self.size().contains(first) {
            self.with_chunk(first, |chunk| Ok(chunk.first()))?
        } else {
            self.size().next_index()
        };
        let end = rows::chunk(self.id(), self.size().next_index());
        let chunks = self.database.scan(
            Table::Blocks,
            &rows::chunk(self.id(), start),
            Some(&end),
            Direction::Ascending,
        )?;
        let block = BlockBounds::default();
        Ok(Records { view: self, chunks, next: first, block, read: Vec::new().into_iter() })
    }

    /// The last leaf at `size`, if that is a commit leaf: `None` if there is no checkpoint of this size.
    pub fn commit_leaf(&self, size: TreeSize) -> Result<Option<CommitLeaf>, StoreFault> {
        if let Some(dropped) = self.dropped() {
            return Ok((size == self.size()).then(|| dropped.commit().clone()));
        }
        let Some(index) = size.last_index().filter(|_| size <= self.size()) else {
            return Ok(None);
        };
        let (commit, leaf) = self.with_chunk(index, |chunk| {
            Ok((chunk.commit(), chunk.entry(index)?.ok_or(NotAChunk)?.leaf().to_vec()))
        })?;
        if commit != index {
            return Ok(None);
        }
        match Leaf::decode(&leaf).map_err(|error| self.damaged_leaf(index, error))? {
            Leaf::Commit(leaf) => Ok(Some(leaf)),
            Leaf::Transaction(_) | Leaf::Opaque(_) => {
                Err(self.damaged_leaf(index, "a commit leaf has to be here, and another leaf is"))
            }
        }
    }

    pub fn is_checkpoint(&self, size: TreeSize) -> Result<bool, StoreFault> {
        Ok(self.checkpoint_up_to(size)? == Some(size))
    }

    /// The smallest size of a checkpoint that has the leaf `index`.
    pub fn checkpoint_with(&self, index: LogIndex) -> Result<Option<TreeSize>, StoreFault> {
        if !self.size().contains(index) {
            return Ok(None);
        }
        self.with_chunk(index, |chunk| chunk.commit().size_through().ok_or(NotAChunk)).map(Some)
    }

    /// The greatest size of a checkpoint that is at most `size`; `None` before the first.
    pub fn checkpoint_up_to(&self, size: TreeSize) -> Result<Option<TreeSize>, StoreFault> {
        if size >= self.size() && self.dropped().is_some() {
            return Ok(Some(self.size()));
        }
        let Some(last) = size.min(self.size()).last_index() else {
            return Ok(None);
        };
        let (first, commit) = self.with_chunk(last, |chunk| Ok((chunk.block_first(), chunk.commit())))?;
        let found = if commit == last { size.min(self.size()) } else { TreeSize::new(first.get()) };
        Ok(Some(found).filter(|size| *size > TreeSize::ZERO))
    }

    /// The newest transaction with this request id, even if its `not_after` has passed.
    pub fn request(&self, request_id: &Hash) -> Result<Option<KnownRequest>, StoreFault> {
        self.check_stored()?;
        known_request(&self.database, self.id(), request_id, self.size())
    }

    /// The same for each of many ids, which are in ascending order.
    pub(super) fn requests(&self, ids: &[Hash]) -> Result<Vec<Option<KnownRequest>>, StoreFault> {
        self.check_stored()?;
        let keys: Vec<_> = ids.iter().map(|id| rows::request(self.id(), id)).collect();
        let found = self.database.get_all(Table::Requests, &keys, Caching::Always)?;
        let newest = |(key, row): (&[u8; rows::REQUEST_LEN], &Option<_>)| {
            newest_request(&self.database, key, Option::as_deref(row), self.size())
        };
        keys.iter().zip(&found).map(newest).collect()
    }

    /// Position and encoded operation of the write of `key` in the transaction at `index`, which must be within the
    /// view's size.
    pub(super) fn find_write(
        &self,
        index: LogIndex,
        key: &[u8],
    ) -> Result<Option<(usize, Vec<u8>)>, StoreFault> {
        self.with_chunk(index, |chunk| {
            let Some(entry) = chunk.entry(index)? else {
                return Ok(None);
            };
            for (position, operation) in entry.operations().enumerate() {
                let operation = operation?;
                if operation_parts(operation).is_some_and(|parts| parts.kind.is_write() && parts.key == key) {
                    return Ok(Some((position, operation.to_vec())));
                }
            }
            Ok(None)
        })
    }

    /// Calls `read` with the chunk that has `index`, which must be within the view's size.
    pub(super) fn with_chunk<T>(
        &self,
        index: LogIndex,
        read: impl FnOnce(&Chunk<'_>) -> Result<T, NotAChunk>,
    ) -> Result<T, StoreFault> {
        self.check_stored()?;
        let wanted = rows::chunk(self.id(), index);
        let missing = || self.damaged_leaf(index, "the leaf is missing");
        let found =
            self.database.last_up_to(Table::Blocks, &rows::ledger(self.id()), &wanted, |key, row| {
                let damaged = |error| self.database.damaged(Table::Blocks, key, error);
                let chunk = parse_chunk(key, row).map_err(damaged)?;
                chunk.entry(index).map_err(|error| self.damaged_leaf(index, error))?.ok_or_else(missing)?;
                read(&chunk).map_err(damaged)
            })?;
        found.ok_or_else(missing)
    }

    pub(super) fn damaged_leaf(&self, index: LogIndex, problem: impl std::fmt::Display) -> StoreFault {
        self.database.damaged(Table::Blocks, &rows::chunk(self.id(), index), problem)
    }
}

fn parse_chunk<'r>(key: &[u8], row: &'r [u8]) -> Result<Chunk<'r>, NotAChunk> {
    let first = key.last_chunk::<8>().ok_or(NotAChunk)?;
    Chunk::parse(LogIndex::from_be_bytes(*first), row)
}

/// The newest transaction of a request before `size`.
pub(super) fn known_request(
    database: &Database,
    ledger: LedgerId,
    request_id: &Hash,
    size: TreeSize,
) -> Result<Option<KnownRequest>, StoreFault> {
    let key = rows::request(ledger, request_id);
    newest_request(database, &key, database.get(Table::Requests, &key)?.as_deref(), size)
}

/// The newest entry below `size` in a row of the table `requests`.
fn newest_request(
    database: &Database,
    key: &[u8],
    row: Option<&[u8]>,
    size: TreeSize,
) -> Result<Option<KnownRequest>, StoreFault> {
    let entries = read_requests(row.unwrap_or_default());
    let entries = entries.ok_or_else(|| database.damaged(Table::Requests, key, "the row is cut short"))?;
    Ok(entries.into_iter().rfind(|known| size.contains(known.index)))
}

/// The entries of a row of the table `requests`, oldest first.
pub(super) fn read_requests(row: &[u8]) -> Option<Vec<KnownRequest>> {
    let (entries, rest) = row.as_chunks::<16>();
    let entries = entries.iter().map(|entry| {
        let (index, not_after) = entry.split_first_chunk::<8>()?;
        Some(KnownRequest {
            index: LogIndex::from_be_bytes(*index),
            not_after: quorate_core::position::Micros::from_be_bytes(*not_after.first_chunk::<8>()?),
        })
    });
    if rest.is_empty() { entries.collect() } else { None }
}

/// Leaves of a ledger in order, read chunk by chunk.
pub struct Records<'v> {
    view: &'v LedgerView,
    chunks: Scan<'v>,
    next: LogIndex,
    block: BlockBounds,
    read: std::vec::IntoIter<LogRecord>,
}

/// Log indexes of the first leaf and the commit leaf of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct BlockBounds {
    pub(super) first: LogIndex,
    pub(super) commit: LogIndex,
}

impl Iterator for Records<'_> {
    type Item = Result<LogRecord, StoreFault>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(record) = self.read.next() {
                return Some(Ok(record));
            }
            if !self.view.size().contains(self.next) {
                return None;
            }
            if let Err(fault) = self.read_chunk() {
                // A scan that failed has ended.
                self.next = self.view.size().next_index();
                return Some(Err(fault));
            }
        }
    }
}

impl Records<'_> {
    /// The block of the leaf that was returned last.
    pub(super) fn block(&self) -> BlockBounds {
        self.block
    }

    /// Reads the next chunk; there must be one.
    fn read_chunk(&mut self) -> Result<(), StoreFault> {
        let (view, wanted) = (self.view, self.next);
        let read = self.chunks.next(|key, row| {
            let chunk =
                parse_chunk(key, row).map_err(|error| view.database.damaged(Table::Blocks, key, error))?;
            let records = chunk_records(&chunk, wanted);
            let records = records.map_err(|error| view.database.damaged(Table::Blocks, key, error))?;
            Ok((BlockBounds { first: chunk.block_first(), commit: chunk.commit() }, records))
        })?;
        let (block, records) = read.ok_or_else(|| view.damaged_leaf(wanted, "the leaf is missing"))?;
        let after = records.last().and_then(|record| record.index.next());
        self.next = after.ok_or_else(|| view.damaged_leaf(wanted, "the leaf is missing"))?;
        (self.block, self.read) = (block, records.into_iter());
        Ok(())
    }
}

/// The records of a chunk from `wanted` on, which is in it.
fn chunk_records(chunk: &Chunk<'_>, wanted: LogIndex) -> Result<Vec<LogRecord>, NotAChunk> {
    (wanted.get()..chunk.end()?)
        .map(|index| chunk.entry(LogIndex::new(index))?.ok_or(NotAChunk)?.to_record())
        .collect()
}

impl LedgerView {
    /// The root of the log tree at a size up to the view's.
    pub fn root_at(&self, size: TreeSize) -> Result<Option<Hash>, StoreFault> {
        if size > self.size() || self.dropped().is_some() {
            return Ok((size == self.size()).then(|| self.head.frontier.root()));
        }
        let root = root_at(&TileReader::new(self.tiles()), size);
        self.answer(root)
    }

    /// The right edge of the log tree at a size up to the view's.
    pub fn frontier_at(&self, size: TreeSize) -> Result<Option<Frontier>, StoreFault> {
        if size > self.size() || self.dropped().is_some() {
            return Ok(None);
        }
        let frontier = Frontier::read(&TileReader::new(self.tiles()), size);
        self.answer(frontier)
    }

    /// The RFC 6962 inclusion path of a leaf at a size up to the view's.
    pub fn inclusion_path(&self, index: LogIndex, size: TreeSize) -> Result<Option<Vec<Hash>>, StoreFault> {
        if size > self.size() {
            return Ok(None);
        }
        if let Some(dropped) = self.dropped() {
            return Ok((index.size_through() == Some(self.size()) && size == self.size())
                .then(|| dropped.last_leaf().path.clone()));
        }
        let path = inclusion_path(&TileReader::new(self.tiles()), index, size);
        self.answer(path)
    }

    /// The RFC 6962 consistency path between two sizes up to the view's.
    pub fn consistency_path(&self, old: TreeSize, new: TreeSize) -> Result<Option<Vec<Hash>>, StoreFault> {
        if new > self.size() || self.dropped().is_some() {
            return Ok(None);
        }
        let path = consistency_path(&TileReader::new(self.tiles()), old, new);
        self.answer(path)
    }

    /// The state proof of a query at the view's size.
    pub fn state_proof(&self, query: &Query) -> Result<Vec<u8>, StoreFault> {
        self.check_stored()?;
        let (Query::Key(first) | Query::Prefix(first) | Query::Range { first, .. }) = query;
        prove(&self.state_tree.walk(self).toward(first), query)
            .map_err(|error| state_tree_fault(self.database.path(), error))
    }

    /// What c2sp.org/tlog-tiles serves at a path: the hashes of a tile, or the entries of a bundle (each u16 length ‖
    /// leaf). `None` if the view's tree has no such tile.
    pub fn tile(&self, path: &TilePath) -> Result<Option<Vec<u8>>, StoreFault> {
        if !path.is_in(self.size()) || self.dropped().is_some() {
            return Ok(None);
        }
        let width = usize::from(path.width());
        match path.kind() {
            TileKind::Entries => self.entries(path.index(), width).map(Some),
            TileKind::Hashes { level } => {
                let tile = self.tiles().tile(level, path.index())?;
                let hashes = tile.hashes().iter().take(width);
                Ok(Some(hashes.flat_map(|hash| *hash.as_bytes()).collect()))
            }
        }
    }

    fn entries(&self, bundle: u64, width: usize) -> Result<Vec<u8>, StoreFault> {
        let first = bundle.saturating_mul(u64::from(quorate_core::tree::tile::WIDTH));
        let mut bytes = Vec::new();
        for record in self.records(LogIndex::new(first))?.take(width) {
            let record = record?;
            let len = u16::try_from(record.leaf.len());
            let len = len.map_err(|error| self.damaged_leaf(record.index, error))?;
            bytes.extend_from_slice(&len.to_be_bytes());
            bytes.extend_from_slice(&record.leaf);
        }
        Ok(bytes)
    }

    pub(super) fn tiles(&self) -> LedgerTiles<'_> {
        LedgerTiles {
            database: &self.database,
            cache: &self.cache,
            ledger: self.id(),
            size: self.size(),
            edge: &self.edge,
        }
    }

    fn answer<T>(
        &self,
        result: Result<T, TreeError<TileError<StoreFault>>>,
    ) -> Result<Option<T>, StoreFault> {
        match result {
            Ok(found) => Ok(Some(found)),
            Err(TreeError::IndexOutsideTree { .. } | TreeError::SizesOutOfOrder { .. }) => Ok(None),
            Err(TreeError::Reader { source: TileError::Source { source, .. }, .. }) => Err(source),
            Err(error @ TreeError::Reader { source: TileError::TooShort { .. }, .. }) => {
                let place = format!("{}, log tree of {}", self.database.path().display(), self.head.name);
                Err(StoreFault::damaged(place, error))
            }
        }
    }
}

pub(super) fn state_tree_fault(path: &std::path::Path, error: StateTreeError<StoreFault>) -> StoreFault {
    match error {
        StateTreeError::Source(fault) => fault,
        damaged => StoreFault::damaged(path.display().to_string(), damaged),
    }
}
