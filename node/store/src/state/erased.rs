//! The list of erased values whose bytes may still be on this node's disks.
//!
//! An erase replaces a row; the bytes before it stay in older files, and in the Raft log. So the batch that erases a value
//! also puts it on this list, with the Raft entry up to which the log may hold it. It comes off when the bytes are gone
//! ([`destroy`](super::destroy)). **If we crash**, the list is as old as the rest of the state, and the log brings both
//! forward. A snapshot has the list of the files that it consists of.
//!
//! Row: [`rows::erased`] → Raft index u64. The row without a value, [`rows::ERASED`] alone, is about the log only.

use quorate_core::position::LogIndex;
use quorate_ledger::view::LedgerId;

use super::{
    database::{Batch, Database},
    options::Table,
    rows,
};
use crate::faults::StoreFault;

/// Where the contents of the transaction stand in a row's key: ledger and log index.
const WRITTEN: std::ops::Range<usize> = rows::ERASED.len()..rows::ERASED.len() + 12;

/// An erased value that may still be on this node's disks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErasedValue {
    /// The key of its row.
    pub(super) row: Vec<u8>,
    pub(super) entry: u64,
}

impl ErasedValue {
    /// Index of the last Raft entry that may hold it.
    #[must_use]
    pub fn entry(&self) -> u64 {
        self.entry
    }

    /// Whether this stands for no value, but for all that the log may hold up to its entry.
    pub fn is_log(&self) -> bool {
        self.row == rows::ERASED
    }

    /// The first and the last key that contents of its transaction can have; `None` if this is about the log only.
    pub(super) fn contents(&self) -> Option<(Vec<u8>, Vec<u8>)> {
        let first = self.row.get(WRITTEN)?.to_vec();
        let last = [&first[..], &u16::MAX.to_be_bytes()].concat();
        Some((first, last))
    }
}

/// Lists a value: `entry` is the last Raft entry that holds it.
pub(super) fn list(
    batch: &mut Batch<'_>,
    ledger: LedgerId,
    written: LogIndex,
    key: &[u8],
    entry: u64,
) -> Result<(), StoreFault> {
    batch.put(Table::Meta, &rows::erased(ledger, written, key), &entry.to_be_bytes())
}

/// Lists everything that the Raft log holds up to `entry`.
pub(super) fn list_log(batch: &mut Batch<'_>, entry: u64) -> Result<(), StoreFault> {
    batch.put(Table::Meta, rows::ERASED, &entry.to_be_bytes())
}

/// The first values on the list, in the order of their rows.
pub(super) fn first(database: &Database, most: usize) -> Result<Vec<ErasedValue>, StoreFault> {
    let mut scan = database.scan_prefix(Table::Meta, rows::ERASED)?;
    let mut values = Vec::new();
    while values.len() < most
        && let Some(value) = scan.next(|key, row| decode(database, key, row))?
    {
        values.push(value);
    }
    Ok(values)
}

/// Checks that all rows can be read.
pub(super) fn check(database: &Database) -> Result<(), StoreFault> {
    let mut scan = database.scan_prefix(Table::Meta, rows::ERASED)?;
    while scan.next(|key, row| decode(database, key, row))?.is_some() {}
    Ok(())
}

fn decode(database: &Database, key: &[u8], row: &[u8]) -> Result<ErasedValue, StoreFault> {
    let entry = row.try_into().map(u64::from_be_bytes);
    let entry = entry.map_err(|error| database.damaged(Table::Meta, key, error))?;
    Ok(ErasedValue { row: key.to_vec(), entry })
}

/// How many values are on the list, and whether the log is.
pub(super) fn count(database: &Database) -> Result<(u64, bool), StoreFault> {
    let mut scan = database.scan_prefix(Table::Meta, rows::ERASED)?;
    let (mut values, mut log) = (0, false);
    while let Some(is_value) = scan.next(|key, _| Ok(key.len() > rows::ERASED.len()))? {
        values += u64::from(is_value);
        log |= !is_value;
    }
    Ok((values, log))
}
