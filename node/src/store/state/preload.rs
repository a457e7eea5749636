//! A walk over the buckets of all state trees that brings them into memory, in short steps between which blocks are applied.

use std::{path::PathBuf, sync::Arc};

use quorate_ledger::state_tree::LeafReader;

use super::{proofs::state_tree_fault, view::ReadView};
use crate::store::faults::StoreFault;

/// About what the rows of a bucket take on the disk.
const BUCKET_BYTES: u64 = 1 << 10;

/// How far the walk has come.
#[derive(Debug, Default)]
pub(crate) struct Preload {
    /// It begins anew in another one.
    database: PathBuf,
    ledger: usize,
    /// A key of the next bucket; empty for the first.
    key: Arc<[u8]>,
}

impl Preload {
    /// Reads the next `buckets` in the newest view, and says about how many bytes that took; `None` if nothing is left. After a fault
    /// it goes on with the next ledger.
    pub(crate) fn step(&mut self, view: &ReadView, buckets: usize) -> Result<Option<u64>, StoreFault> {
        if self.database != view.database.path() {
            *self = Self { database: view.database.path().to_owned(), ..Self::default() };
        }
        let Some(ledger) = view.ledgers().get(self.ledger) else { return Ok(None) };
        let next = ledger.state_tree.preload(&LeafReader::new(&**ledger), &self.key, buckets);
        match &next {
            Ok(Some(key)) => self.key = Arc::clone(key),
            Ok(None) | Err(_) => (self.ledger, self.key) = (self.ledger + 1, Arc::default()),
        }
        next.map_err(|error| state_tree_fault(&self.database, error))?;
        Ok(Some(ledger.state_tree.keys().min(buckets as u64) * BUCKET_BYTES))
    }
}
