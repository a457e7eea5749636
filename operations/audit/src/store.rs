//! The auditor's own files: one database per ledger.
//!
//! ```text
//! leaves   key                            → log index u64 ‖ the operation's fixed part (63 bytes)
//! buckets  first key of a bucket          → hash (32) ‖ number of keys u32
//! requests request id (32)                → not_after u64
//! expiry   not_after u64 ‖ request id     → nothing
//! meta     "position"                     → see `encode`
//! meta     "signed"                       → size u64 ‖ time u64 (seconds) ‖ root 32: what this witness signed last
//! ```
//!
//! The changes of a block are one transaction, together with the new position. A transaction need not be on
//! disk at once: whatever a crash loses is read again, beginning at the position in the file.

use std::fmt;
use std::path::{Path, PathBuf};

use quorate_core::entry::Operation;
use quorate_core::hash::{Hash, sha256};
use quorate_core::position::{Epoch, LogIndex, Micros, TreeSize};
use quorate_core::tree::Frontier;
use quorate_ledger::effects::BucketSummary;
use quorate_ledger::view::{LeafCursor, LeafSource, LedgerId};
use redb::backends::FileBackend;
use redb::{
    Database, ReadableDatabase as _, ReadableTable, StorageError, Table, TableDefinition, WriteTransaction,
};

use crate::submission::Recorded;

type Definition = TableDefinition<'static, &'static [u8], &'static [u8]>;

pub(crate) const LEAVES: Definition = TableDefinition::new("leaves");
pub(crate) const BUCKETS: Definition = TableDefinition::new("buckets");
pub(crate) const REQUESTS: Definition = TableDefinition::new("requests");
pub(crate) const EXPIRY: Definition = TableDefinition::new("expiry");
const META: Definition = TableDefinition::new("meta");

const POSITION: &[u8] = b"position";
const PROMISE: &[u8] = b"signed";
/// First line of a position.
const HEADER: &[u8] = b"quorate-audit/v1\n";

/// Why the auditor's own files cannot be used. Never a finding about the ledger.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("{}: {source}", path.display())]
    Database { path: PathBuf, source: redb::Error },
    /// The file does not hold what this program writes.
    #[error(
        "{} is damaged: {problem}; everything in it can be read again from the cluster: move it away to audit the ledger \
         from its first leaf",
        path.display()
    )]
    Damaged { path: PathBuf, problem: String },
    /// What was last signed cannot be read, so nothing may be signed.
    #[error("{}: {problem}; nothing will be signed, because this key may have signed checkpoints that are no longer known here", path.display())]
    Promises { path: PathBuf, problem: String },
    #[error("{} is about {found}, not about {wanted}", path.display())]
    OtherLedger { path: PathBuf, wanted: String, found: String },
}

/// The position of an audit: after a commit leaf, or before the first leaf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) origin: String,
    pub(crate) tree: Frontier,
    pub(crate) time: Micros,
    pub(crate) epoch: Epoch,
    pub(crate) state_root: Hash,
}

/// What a witness signed last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Promise {
    pub(crate) size: TreeSize,
    pub(crate) time_secs: u64,
    pub(crate) root: Hash,
}

impl Promise {
    /// Size u64 ‖ time u64 ‖ root (32).
    pub(crate) fn encode(&self) -> Vec<u8> {
        [self.size.to_be_bytes().as_slice(), &self.time_secs.to_be_bytes(), self.root.as_bytes()].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (size, rest) = bytes.split_first_chunk::<8>()?;
        let (time, root) = rest.split_first_chunk::<8>()?;
        Some(Self {
            size: TreeSize::from_be_bytes(*size),
            time_secs: u64::from_be_bytes(*time),
            root: Hash::new(root.try_into().ok()?),
        })
    }

    pub(crate) const fn recorded(self) -> Recorded {
        Recorded { size: self.size, root: self.root }
    }
}

/// The database of one ledger's audit, or of the witness for other logs. Only one process at a time can open it.
#[derive(Debug)]
pub(crate) struct Store {
    database: Database,
    path: PathBuf,
}

impl Store {
    /// Opens or creates the file of an audit, and caches at most this many bytes of it.
    ///
    /// # Errors
    /// [`StoreError`]; also while another process has it open.
    pub(crate) fn open(path: &Path, cache_bytes: usize) -> Result<Self, StoreError> {
        let store = Self::without_tables(path, cache_bytes)?;
        let tables = store.begin()?;
        for table in [LEAVES, BUCKETS, REQUESTS, EXPIRY, META] {
            tables.open_table(table).map_err(|error| store.error(error))?;
        }
        tables.commit().map_err(|error| store.error(error))?;
        Ok(store)
    }

    pub(crate) fn without_tables(path: &Path, cache_bytes: usize) -> Result<Self, StoreError> {
        let database = open_database(path, cache_bytes).map_err(|error| database_error(path, error))?;
        Ok(Self { database, path: path.to_owned() })
    }

    pub(crate) fn error(&self, source: impl Into<redb::Error>) -> StoreError {
        database_error(&self.path, source)
    }

    pub(crate) fn damaged(&self, problem: impl fmt::Display) -> StoreError {
        StoreError::Damaged { path: self.path.clone(), problem: problem.to_string() }
    }

    pub(crate) fn unknown_promises(&self, problem: impl fmt::Display) -> StoreError {
        StoreError::Promises { path: self.path.clone(), problem: problem.to_string() }
    }

    /// A transaction that is on disk once it is committed.
    pub(crate) fn begin(&self) -> Result<WriteTransaction, StoreError> {
        self.database.begin_write().map_err(|error| self.error(error))
    }

    /// The position, if the audit has begun.
    pub(crate) fn position(&self, origin: &str) -> Result<Option<Position>, StoreError> {
        match self.any_position()? {
            Some(Position { origin: found, .. }) if found != origin => {
                Err(StoreError::OtherLedger { path: self.path.clone(), wanted: origin.to_owned(), found })
            }
            position => Ok(position),
        }
    }

    /// The same, whichever ledger it is in.
    pub(crate) fn any_position(&self) -> Result<Option<Position>, StoreError> {
        let Some(row) = self.meta(POSITION).map_err(|error| self.error(error))? else { return Ok(None) };
        decode(&row).map(Some).ok_or_else(|| self.damaged("its position does not decode"))
    }

    /// Replaces the position. It is on disk when this returns.
    pub(crate) fn replace_position(&self, position: &Position) -> Result<(), StoreError> {
        self.put_meta(POSITION, &encode(position)).map_err(|error| self.error(error))
    }

    /// What was signed last, if anything.
    pub(crate) fn promise(&self) -> Result<Option<Promise>, StoreError> {
        let Some(row) = self.meta(PROMISE).map_err(|error| self.error(error))? else { return Ok(None) };
        Promise::decode(&row)
            .map(Some)
            .ok_or_else(|| self.unknown_promises("what was signed last does not decode"))
    }

    /// Records what is about to be signed. It is on disk when this returns.
    pub(crate) fn put_promise(&self, promise: &Promise) -> Result<(), StoreError> {
        self.put_meta(PROMISE, &promise.encode()).map_err(|error| self.error(error))
    }

    fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error> {
        let read = self.database.begin_read()?;
        let table = read.open_table(META)?;
        Ok(table.get(key)?.map(|row| row.value().to_vec()))
    }

    fn put_meta(&self, key: &[u8], value: &[u8]) -> Result<(), redb::Error> {
        let transaction = self.database.begin_write()?;
        transaction.open_table(META)?.insert(key, value)?;
        Ok(transaction.commit()?)
    }

    /// The stored buckets of the state tree, in key order.
    pub(crate) fn buckets(&self) -> Result<Vec<(Vec<u8>, BucketSummary)>, StoreError> {
        let read = self.database.begin_read().map_err(|error| self.error(error))?;
        let table = read.open_table(BUCKETS).map_err(|error| self.error(error))?;
        let mut buckets = Vec::new();
        for row in table.range(..).map_err(|error| self.error(error))? {
            let (key, value) = row.map_err(|error| self.error(error))?;
            let summary =
                decode_bucket(value.value()).ok_or_else(|| self.damaged("a bucket does not decode"))?;
            buckets.push((key.value().to_vec(), summary));
        }
        Ok(buckets)
    }
}

/// Creates the file if it is missing. redb would leave its mode to the umask.
fn open_database(path: &Path, cache_bytes: usize) -> Result<Database, redb::DatabaseError> {
    let file = quorate_base::files::options(quorate_base::files::Readers::Owner).read(true).open(path)?;
    quorate_base::files::sync_parent(path)?;
    Database::builder().set_cache_size(cache_bytes).create_with_backend(FileBackend::new(file))
}

fn database_error(path: &Path, source: impl Into<redb::Error>) -> StoreError {
    StoreError::Database { path: path.to_owned(), source: source.into() }
}

/// Writes the position into a transaction.
pub(crate) fn put_position(transaction: &WriteTransaction, position: &Position) -> Result<(), redb::Error> {
    transaction.open_table(META)?.insert(POSITION, encode(position).as_slice())?;
    Ok(())
}

/// ```text
/// header | time u64 | epoch u64 | state root 32 | size u64 | peaks 32 each | origin length u16 | origin | sha256 of all 32
/// ```
fn encode(position: &Position) -> Vec<u8> {
    let mut bytes = HEADER.to_vec();
    bytes.extend(position.time.to_be_bytes());
    bytes.extend(position.epoch.to_be_bytes());
    bytes.extend(position.state_root.as_bytes());
    bytes.extend(position.tree.size().to_be_bytes());
    position.tree.peaks().iter().for_each(|peak| bytes.extend(peak.as_bytes()));
    bytes.extend(u16::try_from(position.origin.len()).unwrap_or(u16::MAX).to_be_bytes());
    bytes.extend(position.origin.as_bytes());
    let digest = sha256(&[&bytes]);
    bytes.extend(digest.as_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Position> {
    let (body, digest) = bytes.split_last_chunk::<32>()?;
    if sha256(&[body]).as_bytes() != digest {
        return None;
    }
    let mut rest = body.strip_prefix(HEADER)?;
    let mut number = || -> Option<[u8; 8]> {
        let (number, after) = rest.split_first_chunk::<8>()?;
        rest = after;
        Some(*number)
    };
    let (time, epoch) = (Micros::from_be_bytes(number()?), Epoch::from_be_bytes(number()?));
    let (state_root, after) = rest.split_first_chunk::<32>()?;
    let (size, mut rest) = after.split_first_chunk::<8>()?;
    let size = TreeSize::from_be_bytes(*size);
    let mut peaks = Vec::new();
    for _ in 0..size.get().count_ones() {
        let (peak, after) = rest.split_first_chunk::<32>()?;
        peaks.push(Hash::new(*peak));
        rest = after;
    }
    let (len, origin) = rest.split_first_chunk::<2>()?;
    if usize::from(u16::from_be_bytes(*len)) != origin.len() {
        return None;
    }
    Some(Position {
        origin: String::from_utf8(origin.to_vec()).ok()?,
        tree: Frontier::from_parts(size, peaks).ok()?,
        time,
        epoch,
        state_root: Hash::new(*state_root),
    })
}

pub(crate) fn encode_bucket(bucket: &BucketSummary) -> Vec<u8> {
    [bucket.hash.as_bytes().as_slice(), &bucket.count.to_be_bytes()].concat()
}

fn decode_bucket(bytes: &[u8]) -> Option<BucketSummary> {
    let (hash, count) = bytes.split_first_chunk::<32>()?;
    Some(BucketSummary { hash: Hash::new(*hash), count: u32::from_be_bytes(count.try_into().ok()?) })
}

/// The row for a key's newest write.
pub(crate) fn encode_leaf(index: LogIndex, operation: &[u8]) -> Vec<u8> {
    let fixed = operation.get(..Operation::FIXED_LEN).unwrap_or(operation);
    [index.to_be_bytes().as_slice(), fixed].concat()
}

/// Log index and fixed part of the operation in a row.
pub(crate) fn decode_leaf(row: &[u8]) -> Option<(LogIndex, &[u8])> {
    let (index, fixed) = row.split_first_chunk::<8>()?;
    (fixed.len() == Operation::FIXED_LEN).then_some((LogIndex::from_be_bytes(*index), fixed))
}

/// The leaves as a transaction sees them, for the state tree.
pub(crate) struct Leaves<'t, 'x>(pub(crate) &'t Table<'x, &'static [u8], &'static [u8]>);

impl LeafSource for Leaves<'_, '_> {
    type Error = StorageError;
    type Leaves<'s>
        = &'s Self
    where
        Self: 's;

    fn leaves(&self, _: LedgerId) -> Result<&Self, StorageError> {
        Ok(self)
    }
}

impl LeafCursor for &Leaves<'_, '_> {
    type Error = StorageError;

    fn read(
        &mut self,
        first: &[u8],
        count: usize,
        mut each: impl FnMut(LogIndex, Option<u16>, &[u8], &[u8]),
    ) -> Result<(), StorageError> {
        for row in self.0.range(first..)?.take(count) {
            let (key, value) = row?;
            // A malformed row leaves a gap, which the tree's hashes reveal.
            if let Some((index, fixed)) = decode_leaf(value.value()) {
                each(index, None, fixed, key.value());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_reads_back_and_a_damaged_one_does_not() {
        let mut tree = Frontier::new();
        tree.extend((0..13_u8).map(|byte| sha256(&[&[byte]])));
        let position = Position {
            origin: "a/b/default".to_owned(),
            tree,
            time: Micros::new(5),
            epoch: Epoch::new(6),
            state_root: Hash::new([7; 32]),
        };
        let bytes = encode(&position);
        assert_eq!(decode(&bytes), Some(position));
        for place in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[place] ^= 1;
            assert_eq!(decode(&damaged), None, "byte {place}");
        }
    }
}
