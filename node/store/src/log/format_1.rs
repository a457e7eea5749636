//! Converts a log of format 1, that of release 0.1.0, to segments.
//!
//! Format 1 is a RocksDB database in `db/`. Column family `log`: the key is the index as 8 bytes big-endian, the value a
//! `quorate.peer.v1.Entry`. Column family `meta`: `vote`, `committed`, `purged`, `records` (their count and digest), and one row
//! `r/<key>` per durable record. Every value ends with a checksum over it and its key. Floor and identity are the same.

use std::{collections::BTreeMap, fs::File, path::Path};

use bytes::Bytes;
use prost::Message;
use quorate_proto::peer::v1 as pb;
use rocksdb::{ColumnFamily, DB, DBRecoveryMode, Direction, IteratorMode, Options};
use rustix::fs::{FlockOperation, fcntl_lock};

use super::{
    change::{Change, Head},
    checksum::checked,
    contents::check_follows,
    fault::LogFault,
    floor::Promise,
    journal::Journal,
    records::{Records, RecordsState},
    recover,
    segment::Folder,
    types::{Bounds, LogEntry, LogId, next_index},
};

pub(super) const DATABASE: &str = "db";
const LOG: &str = "log";
const META: &str = "meta";
const VOTE: &[u8] = b"vote";
const COMMITTED: &[u8] = b"committed";
const PURGED: &[u8] = b"purged";
const RECORDS: &[u8] = b"records";
const RECORD_PREFIX: &[u8] = b"r/";

/// Takes the lock that a process has on the database while it is open. The floor has none in this format.
pub(super) fn lock(dir: &Path) -> Result<File, LogFault> {
    let path = dir.join(DATABASE).join("LOCK");
    let file = File::options().append(true).create(true).open(&path).map_err(LogFault::of_needed(&path))?;
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| LogFault::InUse { path })?;
    Ok(file)
}

/// Writes what the database in `dir` holds into a new folder of segments, synced, and checks that it keeps the promise. The
/// database is only read.
pub(super) fn read(dir: &Path, promise: &Promise, segment_bytes: u64) -> Result<(), LogFault> {
    let mut options = Options::default();
    // What recovery drops after a damaged place is noticed by comparing with the floor.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_max_file_opening_threads(1);
    options.set_max_open_files(256);
    let db = DB::open_cf_for_read_only(&options, dir.join(DATABASE), [LOG, META], false)?;
    let purged = read_meta::<pb::LogId>(&db, PURGED)?.map(LogId::from);
    let committed = read_meta::<pb::LogId>(&db, COMMITTED)?.map(LogId::from);
    let vote = read_meta::<pb::Vote>(&db, VOTE)?.map(Into::into);
    let bounds = Bounds { purged, last: purged, committed, vote };
    let head = Head { previous_bytes: 0, bounds, records: read_records(&db)? };
    let journal = Journal::create(Folder::of_store(dir), head)?;
    let (mut last, first) = (purged, next_index(purged).to_be_bytes());
    // If the iterator ends with an error, that is its last item.
    for row in db.iterator_cf(family(&db, LOG)?, IteratorMode::From(&first, Direction::Forward)) {
        let (key, stored) = row?;
        let entry = decode_entry(&key, &stored)?;
        check_follows(last, entry.id)?;
        last = Some(entry.id);
        journal.writer().try_write(vec![Change::Entry(entry)])?;
        if journal.end().offset >= segment_bytes {
            journal.begin_segment()?;
        }
    }
    journal.sync()?;
    recover::check(&journal.state().contents, promise)
}

/// The entry in a row. Its own index must be that of the row.
pub(super) fn decode_entry(key: &[u8], stored: &[u8]) -> Result<LogEntry, LogFault> {
    let row = || format!("log entry 0x{}", hex::encode(key));
    let entry = LogEntry::try_from(decode::<pb::Entry>(key, stored, row)?);
    let entry = entry.map_err(|field| LogFault::undecodable(&row(), field))?;
    if entry.id.index.to_be_bytes() != key {
        return Err(LogFault::undecodable(&row(), format!("it says it is at index {}", entry.id.index)));
    }
    Ok(entry)
}

fn read_records(db: &DB) -> Result<Records, LogFault> {
    let state = read_meta::<pb::RecordsState>(db, RECORDS)?.map(RecordsState::try_from);
    let mut values = BTreeMap::new();
    for row in db.iterator_cf(family(db, META)?, IteratorMode::From(RECORD_PREFIX, Direction::Forward)) {
        let (key, stored) = row?;
        let Some(record) = key.strip_prefix(RECORD_PREFIX) else { break };
        let value = checked(&key, &stored).ok_or_else(|| LogFault::Checksum { row: meta_row(&key) })?;
        values.insert(record.to_vec(), Bytes::copy_from_slice(value));
    }
    Records::recover(state.transpose()?.unwrap_or_default(), values)
}

fn read_meta<M: Message + Default>(db: &DB, key: &[u8]) -> Result<Option<M>, LogFault> {
    db.get_cf(family(db, META)?, key)?.map(|stored| decode(key, &stored, || meta_row(key))).transpose()
}

fn meta_row(key: &[u8]) -> String {
    format!("log store row `{}`", String::from_utf8_lossy(key))
}

fn decode<M: Message + Default>(key: &[u8], stored: &[u8], row: impl Fn() -> String) -> Result<M, LogFault> {
    let bytes = checked(key, stored).ok_or_else(|| LogFault::Checksum { row: row() })?;
    M::decode(bytes).map_err(|error| LogFault::undecodable(&row(), error))
}

fn family<'a>(db: &'a DB, name: &str) -> Result<&'a ColumnFamily, LogFault> {
    db.cf_handle(name).ok_or_else(|| LogFault::undecodable(name, "the column family does not exist"))
}
