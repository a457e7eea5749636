//! What each author has written, and all together: what quotas are compared with.
//!
//! Every replica counts in the batch of the block itself, so the counts follow the state through crashes and snapshots. They are
//! in no root, and apply never looks at them. The cluster's own ledgers and erases are not counted.
//!
//! Row: `usage/` ‖ author → operations u64, bytes u64, keys u64. The row `usage` has the sums.

use std::{collections::BTreeMap, ops::Add};

use bytes::Bytes;
use prost::Message;
use quorate_core::position::Revision;
use quorate_ledger::effects::{LedgerEffects, TransactionRecord};

use super::{
    database::{Batch, Database},
    options::Table,
    rows::{self, USAGE, operation_parts},
    view::ReadView,
};
use crate::faults::StoreFault;

/// An amount of writing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Puts and deletes.
    pub operations: u64,
    /// Of their keys, values and attributes.
    pub bytes: u64,
    /// Keys that nobody had written before.
    pub keys: u64,
}

impl Usage {
    #[inline]
    pub fn of_write(bytes: usize, is_new_key: bool) -> Self {
        Self { operations: 1, bytes: bytes as u64, keys: is_new_key.into() }
    }

    /// Operations, bytes, keys.
    #[inline]
    pub const fn amounts(self) -> [u64; 3] {
        [self.operations, self.bytes, self.keys]
    }

    pub fn without(self, other: Self) -> Self {
        self.combine(other, u64::saturating_sub)
    }

    fn combine(self, other: Self, by: impl Fn(u64, u64) -> u64) -> Self {
        Self {
            operations: by(self.operations, other.operations),
            bytes: by(self.bytes, other.bytes),
            keys: by(self.keys, other.keys),
        }
    }

    fn of(transaction: &TransactionRecord) -> Self {
        let writes =
            transaction.operations.iter().zip(&transaction.contents).filter_map(|(operation, content)| {
                let write = operation_parts(operation).filter(|operation| operation.kind.is_write())?;
                let bytes =
                    content.as_ref().map_or(0, |content| content.value.len() + content.attributes.len());
                Some(Self::of_write(write.key.len() + bytes, write.revision == Revision::FIRST))
            });
        writes.fold(Self::default(), Add::add)
    }
}

impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, u64::saturating_add)
    }
}

/// The author in a `TransactionMeta`, read without a copy.
#[derive(Message)]
struct Meta {
    #[prost(bytes = "bytes", tag = "1")]
    author: Bytes,
}

/// Usage that is not stored yet, by author.
#[derive(Debug, Default)]
pub(super) struct Tally(BTreeMap<Vec<u8>, Usage>);

impl Tally {
    pub(super) fn count(&mut self, effects: &LedgerEffects) {
        if effects.head.name.is_system() {
            return;
        }
        for transaction in &effects.transactions {
            // A transaction whose meta names nobody still counts towards the sums.
            let author = Meta::decode(transaction.meta.clone()).unwrap_or_default().author;
            let usage = Usage::of(transaction);
            match self.0.get_mut(author.as_ref()) {
                Some(sum) => *sum = *sum + usage,
                None => drop(self.0.insert(author.to_vec(), usage)),
            }
        }
    }

    /// Adds it to what `database` has. Once for a batch.
    pub(super) fn put(&self, database: &Database, batch: &mut Batch<'_>) -> Result<(), StoreFault> {
        let total = self.0.values().copied().reduce(Add::add).map(|total| (USAGE.to_vec(), total));
        for (key, more) in self.0.iter().map(|(author, more)| (rows::usage(author), *more)).chain(total) {
            let sum = read(database, &key)? + more;
            batch.put(Table::Meta, &key, sum.amounts().map(u64::to_be_bytes).as_flattened())?;
        }
        Ok(())
    }
}

impl ReadView {
    /// What an author has written, or with `None` everybody, by now: blocks after this view count too.
    pub fn usage(&self, author: Option<&str>) -> Result<Usage, StoreFault> {
        read(&self.database, &author.map_or_else(|| USAGE.to_vec(), |author| rows::usage(author.as_bytes())))
    }
}

/// Checks that all rows can be read, so that a snapshot with a bad one is refused, and stops no later block.
pub(super) fn check(database: &Database) -> Result<(), StoreFault> {
    let mut scan = database.scan_prefix(Table::Meta, USAGE)?;
    while scan.next(|key, row| decode(database, key, row))?.is_some() {}
    Ok(())
}

fn read(database: &Database, key: &[u8]) -> Result<Usage, StoreFault> {
    database.get(Table::Meta, key)?.map_or(Ok(Usage::default()), |row| decode(database, key, &row))
}

fn decode(database: &Database, key: &[u8], row: &[u8]) -> Result<Usage, StoreFault> {
    let (&[operations, bytes, keys], []) = row.as_chunks() else {
        return Err(database.damaged(Table::Meta, key, "the row does not have 24 bytes"));
    };
    let [operations, bytes, keys] = [operations, bytes, keys].map(u64::from_be_bytes);
    Ok(Usage { operations, bytes, keys })
}
