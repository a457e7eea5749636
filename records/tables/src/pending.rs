//! Collects operations for one transaction of the ledger.

use quorate_client::{PutOptions, Transaction};
use quorate_keys::Key;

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
}
