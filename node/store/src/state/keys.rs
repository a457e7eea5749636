//! One ledger as of one size: its keys.
//!
//! The table `leaves` has the newest write of each key, which may be later than the view. The table `revisions` has all
//! overwritten ones. Revisions of a key count from 1 without gaps and their log indexes rise, so a binary search over
//! point reads finds the last one before any size. Only keys that were written after the view cost that search.
//!
//! For a page of a scan, the values of many keys are read at once.
//! Values are stored in log order, so keys that are adjacent have theirs in unrelated blocks, and reading them is most of what a page
//! costs. In the order of their rows they share index lookups. They do not depend on each other, so a large page is read on several
//! threads, which also overlaps waits for the disk, and adds only a sample of its blocks to the cache.

use std::{cmp::Ordering, panic::resume_unwind, thread};

use quorate_core::{
    answer::KeyRange,
    entry::Operation,
    position::{LogIndex, Revision, TreeSize, ValuePlace},
    state_tree::StateLeaf,
};
use quorate_ledger::{
    state_tree::InMemory,
    view::{LeafCursor, LeafSource, LedgerId},
};
use quorate_runtime::host;

use super::{
    contents::{StoredContent, decode_slot, likely_part},
    database::{Caching, Direction, Scan, after_prefix},
    ledger::LedgerView,
    options::Table,
    rows::{self, operation_parts},
};
use crate::faults::StoreFault;

/// A key as of a log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AsOf {
    /// The newest write at or before the index: log index and operation.
    pub write: Option<StateLeaf>,
    /// The write after it, if this view has one.
    pub next: Option<StateLeaf>,
}

impl LedgerView {
    /// The newest write of a key, which may be a delete: log index and operation.
    pub fn newest(&self, key: &[u8]) -> Result<Option<StateLeaf>, StoreFault> {
        self.newest_at(key, self.size())
    }

    /// The same, with its position in its transaction, which may be missing if the key was written again after this view.
    /// The store is asked only if the state tree does not have the answer in memory.
    pub fn newest_with_position(&self, key: &[u8]) -> Result<Option<(StateLeaf, Option<u16>)>, StoreFault> {
        self.check_stored()?;
        match self.state_tree.in_memory(key) {
            InMemory::Write(leaf, position) => return Ok(Some((leaf, position))),
            InMemory::NeverWritten => return Ok(None),
            InMemory::Unknown => {}
        }
        let Some((leaf, position)) = self.stored(key)? else { return Ok(None) };
        let position = self.size().contains(leaf.index()).then_some(position);
        Ok(self.before(leaf, self.size())?.map(|leaf| (leaf, position)))
    }

    /// The newest write of a key with a log index below `size`, at most this view's.
    pub fn newest_at(&self, key: &[u8], size: TreeSize) -> Result<Option<StateLeaf>, StoreFault> {
        match self.stored(key)? {
            Some((leaf, _)) => self.before(leaf, size.min(self.size())),
            None => Ok(None),
        }
    }

    /// The log index of a key's revision.
    pub fn revision_index(&self, key: &[u8], revision: Revision) -> Result<Option<LogIndex>, StoreFault> {
        // The newest write must be read first: once a revision is no longer the newest, its row in `revisions` exists.
        match self.stored(key)? {
            Some((newest, _)) => self.revision_below(&newest, revision),
            None => Ok(None),
        }
    }

    /// The log index of a revision of the key with this newest write.
    fn revision_below(&self, newest: &StateLeaf, revision: Revision) -> Result<Option<LogIndex>, StoreFault> {
        let found = match revision.cmp(&self.revision_of(newest)?) {
            Ordering::Greater => None,
            Ordering::Equal => Some(newest.index()),
            Ordering::Less if revision < Revision::FIRST => None,
            Ordering::Less => Some(self.older_revision(newest.key(), revision)?),
        };
        Ok(found.filter(|index| self.size().contains(*index)))
    }

    /// A key's write with this revision.
    pub fn write(&self, key: &[u8], revision: Revision) -> Result<Option<StateLeaf>, StoreFault> {
        match self.revision_index(key, revision)? {
            Some(index) => self.write_at(key, revision, index).map(Some),
            None => Ok(None),
        }
    }

    /// The newest write of a key with a log index of at most `at`, and the one after it.
    pub fn as_of(&self, key: &[u8], at: LogIndex) -> Result<AsOf, StoreFault> {
        let size = at.size_through().unwrap_or(self.size());
        let write = self.newest_at(key, size)?;
        let next = match &write {
            Some(write) => self.revision_of(write)?.next(),
            None => Some(Revision::FIRST),
        };
        let next = match next {
            Some(revision) => self.write(key, revision)?,
            None => None,
        };
        Ok(AsOf { write, next })
    }

    /// The newest writes at `size` (at most this view's) of the keys in a range, in order of the keys.
    pub fn state_leaves(
        &self,
        range: &KeyRange,
        direction: Direction,
        size: TreeSize,
    ) -> Result<StateLeaves<'_>, StoreFault> {
        self.check_stored()?;
        let first = rows::keyed(self.id(), range.first());
        let end = match range.end() {
            Some(end) => Some(rows::keyed(self.id(), end)),
            None => after_prefix(&rows::ledger(self.id())),
        };
        let rows = self.database.scan(Table::Leaves, &first, end.as_deref(), direction)?;
        Ok(StateLeaves { view: self, rows, size: size.min(self.size()), ended: false })
    }

    /// The row of a key: its newest write, and the write's position in the transaction.
    pub(super) fn stored(&self, key: &[u8]) -> Result<Option<(StateLeaf, u16)>, StoreFault> {
        self.check_stored()?;
        let row_key = rows::keyed(self.id(), key);
        match self.database.get(Table::Leaves, &row_key)? {
            Some(row) => self.read_leaf(&row_key, &row).map(Some),
            None => Ok(None),
        }
    }

    /// Splits a row of the table `leaves`: index u64 ‖ position u16 ‖ the operation's fixed part. The operation's key
    /// is in the row's.
    fn split_leaf<'r>(&self, row_key: &[u8], row: &'r [u8]) -> Result<(LogIndex, u16, &'r [u8]), StoreFault> {
        let split = || {
            let (index, rest) = row.split_first_chunk::<8>()?;
            let (position, fixed) = rest.split_first_chunk::<2>()?;
            let is_whole = fixed.len() == Operation::FIXED_LEN;
            is_whole.then(|| (LogIndex::from_be_bytes(*index), u16::from_be_bytes(*position), fixed))
        };
        split().ok_or_else(|| {
            let len = 10 + Operation::FIXED_LEN;
            self.database.damaged(Table::Leaves, row_key, format!("the row does not have {len} bytes"))
        })
    }

    pub(super) fn read_leaf(&self, row_key: &[u8], row: &[u8]) -> Result<(StateLeaf, u16), StoreFault> {
        let (index, position, fixed) = self.split_leaf(row_key, row)?;
        let operation = [fixed, row_key.get(4..).unwrap_or_default()].concat();
        let leaf = StateLeaf::new(index, operation);
        let leaf = leaf.map_err(|error| self.database.damaged(Table::Leaves, row_key, error))?;
        Ok((leaf, position))
    }

    /// The newest write of the key of `leaf` with a log index below `size`: `leaf` itself or an older one.
    fn before(&self, leaf: StateLeaf, size: TreeSize) -> Result<Option<StateLeaf>, StoreFault> {
        if size.contains(leaf.index()) {
            return Ok(Some(leaf));
        }
        let (mut low, mut high) = (0, self.revision_of(&leaf)?.get());
        let mut found = None;
        // Revision `low` (0: none) is below the size, revision `high` is not.
        while high - low > 1 {
            let middle = low.midpoint(high);
            let revision = Revision::new(middle);
            let index = self.older_revision(leaf.key(), revision)?;
            if size.contains(index) {
                (low, found) = (middle, Some((revision, index)));
            } else {
                high = middle;
            }
        }
        match found {
            Some((revision, index)) => self.write_at(leaf.key(), revision, index).map(Some),
            None => Ok(None),
        }
    }

    /// The log index of a revision before the newest, which must be in the table.
    fn older_revision(&self, key: &[u8], revision: Revision) -> Result<LogIndex, StoreFault> {
        let row_key = rows::revision(self.id(), key, revision);
        let damaged = |problem| self.database.damaged(Table::Revisions, &row_key, problem);
        let row = self.database.get(Table::Revisions, &row_key)?;
        let row = row.ok_or_else(|| damaged("the revision is missing, a later one exists"))?;
        let index = row.as_ref().try_into().map_err(|_| damaged("the row does not have 8 bytes"))?;
        Ok(LogIndex::from_be_bytes(index))
    }

    /// The write of a key that is known to be at `index`.
    fn write_at(&self, key: &[u8], revision: Revision, index: LogIndex) -> Result<StateLeaf, StoreFault> {
        let operation = self.find_write(index, key)?.map(|(_, operation)| operation);
        let operation =
            operation.filter(|op| operation_parts(op).is_some_and(|parts| parts.revision == revision));
        let operation = operation.ok_or_else(|| {
            let problem = format!("revision {revision} of key {} has to be written here", hex::encode(key));
            self.damaged_leaf(index, problem)
        })?;
        StateLeaf::new(index, operation).map_err(|error| self.damaged_leaf(index, error))
    }

    fn revision_of(&self, leaf: &StateLeaf) -> Result<Revision, StoreFault> {
        let parts = operation_parts(leaf.op())
            .ok_or_else(|| self.damaged_leaf(leaf.index(), "an operation does not decode"))?;
        Ok(parts.revision)
    }
}

/// Newest writes in order of their keys.
pub struct StateLeaves<'v> {
    view: &'v LedgerView,
    rows: Scan<'v>,
    size: TreeSize,
    ended: bool,
}

impl Iterator for StateLeaves<'_> {
    type Item = Result<StateLeaf, StoreFault>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let next = self.next_with_position().transpose();
        self.ended = !matches!(next, Some(Ok(_)));
        next.map(|found| found.map(|(leaf, _)| leaf))
    }
}

impl StateLeaves<'_> {
    /// The next write, with its position in its transaction unless the key was written again later.
    pub fn next_with_position(&mut self) -> Result<Option<(StateLeaf, Option<u16>)>, StoreFault> {
        let view = self.view;
        while let Some((leaf, position)) = self.rows.next(|key, row| view.read_leaf(key, row))? {
            let position = self.size.contains(leaf.index()).then_some(position);
            // Keys that were first written later are passed over.
            if let Some(leaf) = view.before(leaf, self.size)? {
                return Ok(Some((leaf, position)));
            }
        }
        Ok(None)
    }
}

/// Has the leaves of its own ledger only.
impl LeafSource for LedgerView {
    type Error = StoreFault;
    type Leaves<'v> = ViewLeaves<'v>;

    fn leaves(&self, ledger: LedgerId) -> Result<ViewLeaves<'_>, StoreFault> {
        if ledger != self.id() {
            let place = format!("view of ledger {}", self.head.name);
            return Err(StoreFault::mismatch(place, self.id().0, ledger.0));
        }
        let rows = self.database.seeker(Table::Leaves, &rows::ledger(ledger))?;
        Ok(ViewLeaves { view: self, rows, sought: Vec::new() })
    }
}

/// Reads newest writes, any number of times through one scan.
pub struct ViewLeaves<'v> {
    view: &'v LedgerView,
    rows: Scan<'v>,
    /// Buffer for the key of the row to find.
    sought: Vec<u8>,
}

impl LeafCursor for ViewLeaves<'_> {
    type Error = StoreFault;

    fn read(
        &mut self,
        first: &[u8],
        count: usize,
        mut each: impl FnMut(LogIndex, Option<u16>, &[u8], &[u8]),
    ) -> Result<(), StoreFault> {
        let view = self.view;
        self.sought.clear();
        self.sought.extend_from_slice(&rows::ledger(view.id()));
        self.sought.extend_from_slice(first);
        self.rows.seek(&self.sought);
        let mut left = count;
        while left > 0 {
            let read = self.rows.next(|row_key, row| {
                let (index, position, fixed) = view.split_leaf(row_key, row)?;
                if view.size().contains(index) {
                    each(index, Some(position), fixed, row_key.get(4..).unwrap_or_default());
                    return Ok(true);
                }
                let older =
                    view.read_leaf(row_key, row).and_then(|(leaf, _)| view.before(leaf, view.size()))?;
                let Some(older) = older else { return Ok(false) };
                let (fixed, key) = older.op().split_at_checked(Operation::FIXED_LEN).unwrap_or_default();
                each(older.index(), None, fixed, key);
                Ok(true)
            })?;
            match read {
                Some(is_leaf) => left -= usize::from(is_leaf),
                None => break,
            }
        }
        Ok(())
    }
}

/// Rows in one request to RocksDB, which works on at most so many together. Their blocks are pinned meanwhile.
const ROWS_AT_ONCE: usize = 32;

/// Values that are worth a thread: reading them takes many times longer than starting it.
const VALUES_PER_THREAD: usize = 250;

impl LedgerView {
    /// What [`LedgerView::value`] returns for each of these places, which must be in ascending order.
    pub fn values(&self, places: &[ValuePlace]) -> Result<Vec<StoredContent>, StoreFault> {
        let threads = places.len() / VALUES_PER_THREAD;
        let caching = if threads < 2 { Caching::Always } else { Caching::Sampled };
        // A simulation has one thread.
        if threads < 2 || host::is_simulated() {
            return self.read_values(places, caching);
        }
        let (own, others) = places.split_at(places.len() / threads);
        thread::scope(|scope| {
            let start = |part| {
                let thread = thread::Builder::new().name("values".to_owned());
                (part, thread.spawn_scoped(scope, move || self.read_values(part, caching)))
            };
            let started: Vec<_> = others.chunks(others.len().div_ceil(threads - 1)).map(start).collect();
            let mut values = self.read_values(own, caching)?;
            for (part, thread) in started {
                values.extend(match thread {
                    Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic))?,
                    Err(_) => self.read_values(part, caching)?,
                });
            }
            Ok(values)
        })
    }

    fn read_values(&self, places: &[ValuePlace], caching: Caching) -> Result<Vec<StoredContent>, StoreFault> {
        let mut values = Vec::with_capacity(places.len());
        let first = |place: &ValuePlace| likely_part(place.position, place.len);
        for places in places.chunks(ROWS_AT_ONCE) {
            let mut keys: Vec<_> = places.iter().map(|place| (place.index, first(place))).collect();
            // A long value has a row of its own, which sorts behind that of the short values after it.
            keys.sort_unstable();
            keys.dedup();
            let row_keys: Vec<_> =
                keys.iter().map(|key| rows::contents_part(self.id(), key.0, key.1)).collect();
            let rows = self.database.get_all(Table::Contents, &row_keys, caching)?;
            for place in places {
                let row =
                    keys.binary_search(&(place.index, first(place))).ok().and_then(|at| rows[at].as_ref());
                let slot = usize::from(place.position - first(place));
                let found = row.and_then(|row| decode_slot(first(place), row, slot).ok());
                values.push(found.map_or_else(|| self.content(place.index, place.position), Ok)?);
            }
        }
        Ok(values)
    }
}
