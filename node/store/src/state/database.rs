//! One RocksDB database, wrapped so that a failed read is a fault and never looks like a missing row.
//!
//! The status of every iterator is checked where it ends: RocksDB ends a scan early at a damaged block, and says so
//! only when asked. A database that was replaced by a snapshot is removed from the disk when its last reader drops it.
//!
//! Somebody may still read the files that a database has replaced.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use rocksdb::{
    BottommostLevelCompaction, ColumnFamily, CompactOptions, DB, DBPinnableSlice, DBRawIterator, LiveFile,
    ReadOptions, WriteBatch,
};

use super::options::{self, StateOptions, Table};
use crate::{faults::StoreFault, removal, space::free_bytes, uncached::UncachedFile};

/// Shared by the writer and all views.
#[derive(derive_more::Debug)]
#[debug("Database {{ path: {:?}, .. }}", files.path)]
pub(crate) struct Database {
    // Dropped (closed) before `files`, which may then remove the directory.
    db: DB,
    /// See [`Database::take_read_bytes`].
    read_bytes: AtomicU64,
    /// Counts the calls of [`Database::get_all`] with [`Caching::Sampled`].
    sampled_reads: AtomicU64,
    files: Files,
}

/// Whether a read adds the blocks that it misses to the block cache. Blocks that are cached already are always used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caching {
    Always,
    /// One read in [`SAMPLE`] does. This suits bulk reads: inserting and evicting blocks that are used once takes time,
    /// and displaces those of other readers. Blocks that are used often, such as those of an index, are still cached soon.
    Sampled,
}

/// A prime, so that a repeated sequence of reads rarely samples the same ones each time.
const SAMPLE: u64 = 11;

/// A file with rows of one table.
pub(crate) struct TableFile {
    pub(crate) bytes: u64,
    pub(super) level: i32,
    pub(super) first: Vec<u8>,
    pub(super) last: Vec<u8>,
}

impl TableFile {
    /// Whether it may have rows from `first` to `last`.
    pub(crate) fn overlaps(&self, first: &[u8], last: &[u8]) -> bool {
        self.first.as_slice() <= last && first <= self.last.as_slice()
    }
}

/// The least that looking up a row reads: one block.
const SEEK_BYTES: usize = 4_096;

/// The directory of a database. Removed when this is dropped, if it was doomed.
struct Files {
    path: PathBuf,
    doomed: AtomicBool,
}

impl Drop for Files {
    fn drop(&mut self) {
        if !self.doomed.load(Ordering::Acquire) {
            return;
        }
        // Nothing depends on this: what is left is removed at the next start.
        if let Err(error) = removal::remove_dir_all(&self.path) {
            tracing::warn!(path = %self.path.display(), %error, "a replaced state database was not removed");
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// The directory must not exist.
    Create,
    Write,
    /// For a copy that is checked: it is read [past the system's cache](crate::uncached).
    Read,
}

impl Database {
    pub(crate) fn open(path: &Path, bounds: &StateOptions, access: Access) -> Result<Self, StoreFault> {
        let fault = |error: rocksdb::Error| StoreFault::rocksdb(path.display().to_string(), &error);
        let mut options = options::database(bounds).map_err(fault)?;
        let tables = options::tables(bounds).map_err(fault)?;
        let opened = match access {
            Access::Read => {
                options.set_use_direct_reads(UncachedFile::is_supported(&path.join("CURRENT")));
                DB::open_cf_descriptors_read_only(&options, path, tables, false)
            }
            Access::Write => DB::open_cf_descriptors(&options, path, tables),
            Access::Create => {
                options.create_if_missing(true);
                options.create_missing_column_families(true);
                options.set_error_if_exists(true);
                DB::open_cf_descriptors(&options, path, tables)
            }
        };
        let db = opened.map_err(fault)?;
        let files = Files { path: path.to_owned(), doomed: AtomicBool::new(false) };
        Ok(Self { db, read_bytes: AtomicU64::new(0), sampled_reads: AtomicU64::new(0), files })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.files.path
    }

    /// Removes the directory when the last user drops the database.
    pub(crate) fn doom(&self) {
        self.files.doomed.store(true, Ordering::Release);
    }

    /// RocksDB itself, for operations on the database as a whole.
    pub(crate) fn rocksdb(&self) -> &DB {
        &self.db
    }

    pub(crate) fn get(&self, table: Table, key: &[u8]) -> Result<Option<DBPinnableSlice<'_>>, StoreFault> {
        let handle = self.handle(table)?;
        let found = self.db.get_pinned_cf(handle, key).map_err(|error| self.fault(table, key, &error))?;
        self.count(found.as_ref().map_or(0, |row| row.len()).max(SEEK_BYTES));
        Ok(found)
    }

    /// The rows of many keys, which are in ascending order. Each file's filter is then asked for many of them at once.
    pub(crate) fn get_all(
        &self,
        table: Table,
        keys: &[impl AsRef<[u8]>],
        caching: Caching,
    ) -> Result<Vec<Option<DBPinnableSlice<'_>>>, StoreFault> {
        let mut reads = ReadOptions::default();
        reads.fill_cache(match caching {
            Caching::Always => true,
            Caching::Sampled => self.sampled_reads.fetch_add(1, Ordering::Relaxed).is_multiple_of(SAMPLE),
        });
        let found = self.db.batched_multi_get_cf_opt(self.handle(table)?, keys, true, &reads);
        self.count(keys.len().saturating_mul(SEEK_BYTES));
        keys.iter()
            .zip(found)
            .map(|(key, row)| row.map_err(|error| self.fault(table, key.as_ref(), &error)))
            .collect()
    }

    /// About how many bytes were read since the last call: a block for each row that was looked up, and the length of
    /// each row that was scanned, cached or not.
    pub(crate) fn take_read_bytes(&self) -> u64 {
        self.read_bytes.swap(0, Ordering::Relaxed)
    }

    fn count(&self, bytes: usize) {
        self.read_bytes.fetch_add(u64::try_from(bytes).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The row `key`, as a crash would leave it.
    pub(crate) fn get_persisted(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreFault> {
        let handle = self.handle(table)?;
        let found = self.db.get_pinned_cf_opt(handle, key, &options::persisted_reads());
        let found = found.map_err(|error| self.fault(table, key, &error))?;
        Ok(found.map(|row| row.to_vec()))
    }

    /// Calls `read` with the last row at or before `key`, if its key starts with `prefix`.
    pub(crate) fn last_up_to<T>(
        &self,
        table: Table,
        prefix: &[u8],
        key: &[u8],
        read: impl FnOnce(&[u8], &[u8]) -> Result<T, StoreFault>,
    ) -> Result<Option<T>, StoreFault> {
        let mut reads = ReadOptions::default();
        reads.set_iterate_lower_bound(prefix);
        let mut rows = self.db.raw_iterator_cf_opt(self.handle(table)?, reads);
        rows.seek_for_prev(key);
        rows.status().map_err(|error| self.fault(table, key, &error))?;
        let Some((found, row)) = rows.item() else {
            return Ok(None);
        };
        self.count(row.len().max(SEEK_BYTES));
        found.starts_with(prefix).then(|| read(found, row)).transpose()
    }

    /// The rows with `first` ≤ key < `end`, ascending or descending.
    pub(crate) fn scan(
        &self,
        table: Table,
        first: &[u8],
        end: Option<&[u8]>,
        direction: Direction,
    ) -> Result<Scan<'_>, StoreFault> {
        let mut reads = ReadOptions::default();
        reads.set_iterate_lower_bound(first);
        if let Some(end) = end {
            reads.set_iterate_upper_bound(end);
        }
        let mut rows = self.db.raw_iterator_cf_opt(self.handle(table)?, reads);
        match direction {
            Direction::Ascending => rows.seek_to_first(),
            Direction::Descending => rows.seek_to_last(),
        }
        Ok(Scan { database: self, table, rows, direction })
    }

    /// All rows whose keys start with `prefix`, ascending.
    pub(crate) fn scan_prefix(&self, table: Table, prefix: &[u8]) -> Result<Scan<'_>, StoreFault> {
        let end = after_prefix(prefix);
        self.scan(table, prefix, end.as_deref(), Direction::Ascending)
    }

    /// All rows whose keys start with `prefix`, for repeated [`Scan::seek`]; it must be called before the first row is read.
    pub(crate) fn seeker(&self, table: Table, prefix: &[u8]) -> Result<Scan<'_>, StoreFault> {
        let mut reads = ReadOptions::default();
        reads.set_iterate_lower_bound(prefix);
        if let Some(end) = after_prefix(prefix) {
            reads.set_iterate_upper_bound(end);
        }
        let rows = self.db.raw_iterator_cf_opt(self.handle(table)?, reads);
        Ok(Scan { database: self, table, rows, direction: Direction::Ascending })
    }

    /// A batch for [`Database::write`], with room for about this many bytes.
    pub(crate) fn batch(&self, bytes: usize) -> Batch<'_> {
        Batch { database: self, rows: WriteBatch::with_capacity_bytes(bytes), handles: [None; _] }
    }

    /// Writes a batch: all of it or nothing. It is readable on return, and on disk only after a flush.
    pub(crate) fn write(&self, batch: Batch<'_>) -> Result<(), StoreFault> {
        self.db
            .write_opt(batch.rows, &options::writes())
            .map_err(|error| StoreFault::rocksdb(self.path().display().to_string(), &error))
    }

    /// Flushes all tables as one, and returns when everything written before is on disk.
    pub(crate) fn flush(&self) -> Result<(), StoreFault> {
        self.flush_tables(true)?.map_err(|error| self.flush_fault(&error))
    }

    /// Starts such a flush. False: none can be started now, because writes wait for earlier flushes or compactions.
    pub(crate) fn start_flush(&self) -> Result<bool, StoreFault> {
        match self.flush_tables(false)? {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == rocksdb::ErrorKind::TryAgain => Ok(false),
            Err(error) => Err(self.flush_fault(&error)),
        }
    }

    fn flush_tables(&self, wait: bool) -> Result<Result<(), rocksdb::Error>, StoreFault> {
        let handles = Table::ALL.map(|table| self.handle(table));
        let handles = handles.into_iter().collect::<Result<Vec<_>, _>>()?;
        Ok(self.db.flush_cfs_opt(&handles, &options::flushes(wait)))
    }

    fn flush_fault(&self, error: &rocksdb::Error) -> StoreFault {
        StoreFault::rocksdb(self.path().display().to_string(), error)
    }

    /// About how many rows a table has, counting those that were overwritten and are not merged yet; 0 if RocksDB does not say.
    pub(crate) fn estimated_rows(&self, table: Table) -> u64 {
        let rows =
            |handle| self.db.property_int_value_cf(handle, rocksdb::properties::ESTIMATE_NUM_KEYS).ok()?;
        self.handle(table).ok().and_then(rows).unwrap_or(0)
    }

    /// The files that hold a table.
    pub(crate) fn files(&self, table: Table) -> Result<Vec<TableFile>, StoreFault> {
        let files = self.db.live_files().map_err(|error| self.flush_fault(&error))?;
        let files = files.into_iter().filter(|file| file.column_family_name == table.name());
        let file = |file: LiveFile| TableFile {
            bytes: u64::try_from(file.size).unwrap_or(u64::MAX),
            level: file.level,
            first: file.start_key.unwrap_or_default(),
            last: file.end_key.unwrap_or_default(),
        };
        Ok(files.map(file).collect())
    }

    /// Merges the files that hold rows from `first` to `last`, so that only the newest version of each is left.
    pub(crate) fn rewrite(&self, table: Table, first: &[u8], last: &[u8]) -> Result<(), StoreFault> {
        self.db.compact_range_cf_opt(self.handle(table)?, Some(first), Some(last), &rewriting());
        Ok(())
    }

    /// Deletes the files below the first level that hold only rows from `first` to `last`. This is durable at once, unlike a write,
    /// and can uncover older versions of these rows.
    pub(crate) fn delete_files(&self, table: Table, first: &[u8], last: &[u8]) -> Result<(), StoreFault> {
        self.db
            .delete_file_in_range_cf(self.handle(table)?, first, last)
            .map_err(|error| self.fault(table, first, &error))
    }

    /// Fails if a flush or a compaction has ever failed. RocksDB would retry forever, but a disk that lost something is
    /// not trusted again.
    pub(crate) fn check_background(&self) -> Result<(), StoreFault> {
        let place = || self.path().display().to_string();
        let errors = self.db.property_int_value(rocksdb::properties::BACKGROUND_ERRORS);
        match errors.map_err(|error| StoreFault::rocksdb(place(), &error))? {
            Some(0) => Ok(()),
            Some(errors) => {
                let why = self.why_it_stopped().unwrap_or_else(|| self.where_it_may_say_why());
                Err(StoreFault::io(place(), format!("{errors} flushes or compactions failed: {why}")))
            }
            None => Err(StoreFault::io(place(), "RocksDB does not say whether flushes failed")),
        }
    }

    /// The error because of which RocksDB refuses writes; `None` while it takes them.
    fn why_it_stopped(&self) -> Option<String> {
        let nothing = WriteBatch::default();
        let stopped = self.db.write_opt(nothing, &options::writes_at_once()).err()?;
        // `Incomplete` only means that a write would wait.
        (stopped.kind() != rocksdb::ErrorKind::Incomplete).then(|| stopped.to_string())
    }

    /// A hint for a compaction that found no space. RocksDB continues after that error, and reports it only in its file
    /// LOG, if there is space for it.
    fn where_it_may_say_why(&self) -> String {
        let free = free_bytes(self.path()).map(|free| format!("{free} bytes are free on its disk, and "));
        format!("{}RocksDB's file LOG may say why", free.unwrap_or_default())
    }

    /// How a fault names a row.
    pub(crate) fn place(&self, table: Table, key: &[u8]) -> String {
        format!("{}, table {}, row {}", self.path().display(), table.name(), hex::encode(key))
    }

    pub(crate) fn damaged(&self, table: Table, key: &[u8], problem: impl std::fmt::Display) -> StoreFault {
        StoreFault::damaged(self.place(table, key), problem)
    }

    fn fault(&self, table: Table, key: &[u8], error: &rocksdb::Error) -> StoreFault {
        StoreFault::rocksdb(self.place(table, key), error)
    }

    fn handle(&self, table: Table) -> Result<&ColumnFamily, StoreFault> {
        let handle = self.db.cf_handle(table.name());
        handle.ok_or_else(|| {
            StoreFault::damaged(
                self.path().display().to_string(),
                format!("there is no table {}", table.name()),
            )
        })
    }
}

/// The first key after all keys that start with `prefix`; `None` when there is none.
pub(crate) fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut after = prefix[..=last].to_vec();
    after[last] += 1;
    Some(after)
}

pub(crate) struct Batch<'d> {
    database: &'d Database,
    rows: WriteBatch,
    /// By table. The database finds them by name, which is too slow for each row.
    handles: [Option<&'d ColumnFamily>; Table::ALL.len()],
}

impl<'d> Batch<'d> {
    /// Adds a row, or replaces the one with the same key.
    pub(crate) fn put(&mut self, table: Table, key: &[u8], row: &[u8]) -> Result<(), StoreFault> {
        let handle = self.handle(table)?;
        self.rows.put_cf(handle, key, row);
        Ok(())
    }

    pub(crate) fn delete(&mut self, table: Table, key: &[u8]) -> Result<(), StoreFault> {
        let handle = self.handle(table)?;
        self.rows.delete_cf(handle, key);
        Ok(())
    }

    /// Deletes the rows with `first` ≤ key < `end`.
    pub(crate) fn delete_range(&mut self, table: Table, first: &[u8], end: &[u8]) -> Result<(), StoreFault> {
        let handle = self.handle(table)?;
        self.rows.delete_range_cf(handle, first, end);
        Ok(())
    }

    fn handle(&mut self, table: Table) -> Result<&'d ColumnFamily, StoreFault> {
        match &mut self.handles[table as usize] {
            Some(handle) => Ok(handle),
            unknown => Ok(unknown.insert(self.database.handle(table)?)),
        }
    }
}

/// The order of a scan, by key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Ascending,
    Descending,
}

/// A scan in progress. [`Scan::next`] returns `None` only where the rows really end.
pub(crate) struct Scan<'d> {
    database: &'d Database,
    table: Table,
    rows: DBRawIterator<'d>,
    direction: Direction,
}

impl Scan<'_> {
    /// Moves to the first row at or after `key`. The scan sees all rows as they were when it was made.
    pub(crate) fn seek(&mut self, key: &[u8]) {
        // Whoever reads buckets in order is there already. A seek would search each sorted run, and end RocksDB's reading ahead.
        if self.rows.key() != Some(key) {
            self.rows.seek(key);
        }
    }

    /// Calls `read` with the next row, if there is one.
    pub(crate) fn next<T>(
        &mut self,
        read: impl FnOnce(&[u8], &[u8]) -> Result<T, StoreFault>,
    ) -> Result<Option<T>, StoreFault> {
        let Some((key, row)) = self.rows.item() else {
            let status = self.rows.status();
            return status.map(|()| None).map_err(|error| self.database.fault(self.table, &[], &error));
        };
        self.database.count(key.len() + row.len());
        let result = read(key, row)?;
        match self.direction {
            Direction::Ascending => self.rows.next(),
            Direction::Descending => self.rows.prev(),
        }
        Ok(Some(result))
    }
}

/// The tables in the directory of a database that are not part of it: replaced, or not finished yet.
pub(super) fn unused_tables(db: &DB) -> Result<BTreeSet<PathBuf>, io::Error> {
    // The directory first: what is made after that does not count.
    let mut tables = with_extension(db, "sst")?;
    for live in db.live_files().map_err(io::Error::other)? {
        tables.remove(&db.path().join(live.name.trim_start_matches('/')));
    }
    Ok(tables)
}

/// The files in the directory of a database whose names end like this.
fn with_extension(db: &DB, extension: &str) -> Result<BTreeSet<PathBuf>, io::Error> {
    let paths = fs::read_dir(db.path())?.map(|entry| entry.map(|entry| entry.path()));
    let paths = paths.collect::<Result<Vec<_>, _>>()?;
    Ok(paths.into_iter().filter(|path| path.extension().is_some_and(|found| found == extension)).collect())
}

/// Options for rewriting files so that nothing is left of replaced and deleted rows. Other compactions go on meanwhile.
fn rewriting() -> CompactOptions {
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
    options
}
