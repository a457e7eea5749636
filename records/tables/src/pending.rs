//! Collects operations for one transaction of the ledger.

use quorate_client::{Ledger, PutOptions, Transaction};
use quorate_keys::Key;

use crate::error::Error;
use crate::format::{Kind, Unit};
use crate::name::TableName;
use crate::row::to_json;

/// This leaves room for the records and the state that a batch adds.
const OPERATIONS: usize = 4_000;
const BYTES: usize = 4 << 20;

#[derive(Default)]
pub(crate) struct Pending {
    transaction: Transaction,
    bytes: usize,
}

impl Pending {
    pub(crate) fn put(&mut self, key: Key, value: String) {
        self.bytes += value.len();
        self.transaction = std::mem::take(&mut self.transaction).put_reserved(key, value, PutOptions::new());
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.transaction.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.transaction.len() >= OPERATIONS || self.bytes >= BYTES
    }

    pub(crate) fn take(&mut self) -> Transaction {
        std::mem::take(self).transaction
    }

    /// Adds a row of a decision, and commits what does not fit any more. Those rows count only once the decision closes their unit.
    pub(crate) async fn write(
        &mut self,
        ledger: &Ledger,
        unit: &mut Unit,
        (kind, table): (Kind, &TableName),
        value: &impl serde::Serialize,
    ) -> Result<(), Error> {
        for (key, part) in unit.add(kind, table, &to_json(value)) {
            if self.is_full() {
                Box::pin(ledger.commit(self.take())).await?;
            }
            self.put(key, part);
        }
        Ok(())
    }
}

/// A unit for a decision. The capture counts its own from 1, and never gets this far.
pub(crate) fn random_unit() -> Result<Unit, Error> {
    let random = getrandom::u64().map_err(Error::Random)?;
    Ok(Unit::new((random >> 12 | 1 << 52).cast_signed()))
}
