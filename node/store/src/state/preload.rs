//! A walk over the buckets of all state trees that brings them into memory, in short steps between which blocks are applied.

use std::{path::PathBuf, sync::Arc};

use quorate_ledger::state_tree::LeafReader;

use super::{ledger::state_tree_fault, view::ReadView};
use crate::faults::StoreFault;

/// How far the walk has come.
#[derive(Debug, Default)]
pub struct Preload {
    /// It begins anew in another one.
    database: PathBuf,
    ledger: usize,
    /// A key of the next bucket; empty for the first.
    key: Arc<[u8]>,
}

impl Preload {
    /// Reads the next `buckets` in the newest view, or says `false` if nothing is left. After a fault it goes on with the next ledger.
    pub fn step(&mut self, view: &ReadView, buckets: usize) -> Result<bool, StoreFault> {
        if self.database != view.database.path() {
            *self = Self { database: view.database.path().to_owned(), ..Self::default() };
        }
        let Some(ledger) = view.ledgers().get(self.ledger) else { return Ok(false) };
        let next = ledger.state_tree.preload(&LeafReader::new(&**ledger), &self.key, buckets);
        match &next {
            Ok(Some(key)) => self.key = Arc::clone(key),
            Ok(None) | Err(_) => (self.ledger, self.key) = (self.ledger + 1, Arc::default()),
        }
        next.map(|_| true).map_err(|error| state_tree_fault(&self.database, error))
    }
}
