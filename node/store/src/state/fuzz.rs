//! Fuzzing of the state's rows and files: what is accepted is the same when it is written and read again. And the rows of a
//! database as they are, so that snapshots can be altered behind RocksDB's checksums.

use std::path::Path;

use quorate_core::{hash::sha256, position::LogIndex};
use quorate_runtime::fuzz::Decoder;

use super::{
    contents,
    database::{Access, Database},
    directory::{identity_text, parse_identity, parse_snapshot_note, snapshot_note},
    erased::{self, ErasedValue},
    leaf_chunks::{Chunk, ChunkWriter, LogRecord},
    meta::{AppliedRow, decode_head, encode_head},
    options::{StateOptions, Table},
    view::ReadView,
};
use crate::{faults::StoreFault, log::Identity};

/// A row of a state's database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    table: Table,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
}

/// The rows of the database in `path`, table by table.
///
/// # Errors
/// A fault of the store.
pub fn read_rows(path: &Path) -> Result<Vec<Vec<Row>>, StoreFault> {
    let database = Database::open(path, &StateOptions::default(), Access::Read)?;
    let rows_of = |table| {
        let (mut scan, mut rows) = (database.scan_prefix(table, &[])?, Vec::new());
        while let Some(row) =
            scan.next(|key, value| Ok(Row { table, key: key.into(), value: value.into() }))?
        {
            rows.push(row);
        }
        Ok(rows)
    };
    Table::ALL.into_iter().map(rows_of).collect()
}

/// Removes rows from the database in `path`, and then adds rows.
///
/// # Errors
/// A fault of the store.
pub fn replace_rows(path: &Path, removed: &[&Row], added: &[&Row]) -> Result<(), StoreFault> {
    let database = Database::open(path, &StateOptions::default(), Access::Write)?;
    let mut batch = database.batch(0);
    removed.iter().try_for_each(|row| batch.delete(row.table, &row.key))?;
    added.iter().try_for_each(|row| batch.put(row.table, &row.key, &row.value))?;
    database.write(batch)?;
    database.flush()
}

/// The list of erased values of a snapshot that is not installed.
///
/// # Errors
/// A fault of the store.
pub fn erased_values(view: &ReadView) -> Result<Vec<ErasedValue>, StoreFault> {
    erased::first(&view.database, usize::MAX)
}

/// The seeds are those of `rows` that have a decoder of their own. The others are read through a database only.
pub fn decoders(rows: &[Vec<Row>]) -> [Decoder; 2] {
    let accepts = |row: &[u8]| [chunk, part, applied, head].map(|read| read(row)).iter().any(Option::is_some);
    let seeds = rows.iter().flatten().map(|row| row.value.clone()).filter(|row| accepts(row)).collect();
    let files =
        [identity_text(Identity { cluster_id: [7; 16], node_id: 2 }), snapshot_note("snapshot-1", b"label")];
    let facts = files.iter().filter_map(|file| Some(file.rsplit_once("sha256 ")?.0.into())).collect();
    [
        Decoder { name: "state-rows", seeds, accepts },
        Decoder { name: "state-files", seeds: facts, accepts: |facts| file(facts).is_some() },
    ]
}

fn chunk(row: &[u8]) -> Option<()> {
    let first = LogIndex::from_be_bytes(*row.get(1..)?.first_chunk()?);
    let records = |row: &[u8]| -> Option<(LogIndex, Vec<LogRecord>)> {
        let chunk = Chunk::parse(first, row).ok()?;
        let record = |index| chunk.entry(LogIndex::new(index)).ok()??.to_record().ok();
        Some((chunk.commit(), (first.get()..chunk.end().ok()?).map(record).collect::<Option<_>>()?))
    };
    let (commit, read) = records(row)?;
    assert!(read.last().is_some_and(|last| last.index <= commit));
    let mut writer = ChunkWriter::new(first, commit);
    read.iter().for_each(|record| writer.push(&record.leaf, &record.operations).expect("it was in a row"));
    // The writer closes a chunk that is long.
    if let [(_, again)] = &writer.finish().expect("it was in a row")[..] {
        assert_eq!(records(again), Some((commit, read)));
    }
    Some(())
}

fn part(row: &[u8]) -> Option<()> {
    let at = |position| {
        let part = contents::decode(position, row.to_vec()).ok()?;
        assert_eq!(contents::encode_part(&part).as_deref(), Ok(row));
        // Reading each slot alone would take the square of their number.
        for slot in [0, part.slots.len() / 2, part.slots.len()] {
            assert_eq!(contents::decode_slot(position, row, slot).ok().as_ref(), part.slots.get(slot));
        }
        Some(())
    };
    at(0).or(at(1))
}

fn applied(row: &[u8]) -> Option<()> {
    let read = AppliedRow::decode(row).ok()?;
    assert_eq!(AppliedRow::decode(&read.encode()), Ok(read));
    Some(())
}

fn head(row: &[u8]) -> Option<()> {
    let read = decode_head(row).ok()?;
    assert_eq!(decode_head(&encode_head(&read)), Ok(read));
    Some(())
}

/// An input is a file without the line of its checksum.
fn file(facts: &[u8]) -> Option<()> {
    let text = str::from_utf8(facts).ok()?;
    let file = format!("{text}sha256 {}\n", sha256(&[facts]));
    let altered = format!("{text}\n{}", &file[text.len()..]);
    assert!(parse_identity(&altered).is_none() && parse_snapshot_note(&altered).is_none());
    if let Some((name, label)) = parse_snapshot_note(&file) {
        assert_eq!(
            Path::new(name).file_name(),
            Some(name.as_ref()),
            "a snapshot is in the state's directory"
        );
        assert_eq!(parse_snapshot_note(&snapshot_note(name, &label)), Some((name, label)));
        return Some(());
    }
    let found = parse_identity(&file)?;
    let cluster_id = hex::decode(found.cluster).ok()?.try_into().ok()?;
    let again = identity_text(Identity { cluster_id, node_id: found.node });
    let again = parse_identity(&again).expect("what is written can be read");
    assert!(again.node == found.node && again.cluster.eq_ignore_ascii_case(found.cluster));
    Some(())
}
