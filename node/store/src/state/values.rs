//! Reads the values of many keys at once, for a page of a scan.
//!
//! Values are stored in log order, so keys that are adjacent have theirs in unrelated blocks, and reading them is most of what a page
//! costs. In the order of their rows they share index lookups. They do not depend on each other, so a large page is read on several
//! threads, which also overlaps waits for the disk, and adds only a sample of its blocks to the cache.

use std::{panic::resume_unwind, thread};

use quorate_core::position::ValuePlace;
use quorate_runtime::host;

use super::{
    contents::{StoredContent, decode_slot, likely_part},
    database::Caching,
    ledger::LedgerView,
    options::Table,
    rows,
};
use crate::faults::StoreFault;

/// Rows in one request to RocksDB, which works on at most so many together. Their blocks are pinned meanwhile.
const ROWS_AT_ONCE: usize = 32;

/// Values that are worth a thread: reading them takes many times longer than starting it.
const VALUES_PER_THREAD: usize = 250;

impl LedgerView {
    /// What [`LedgerView::value`] returns for each of these places, which must be in ascending order.
    pub fn values(&self, places: &[ValuePlace]) -> Result<Vec<StoredContent>, StoreFault> {
        let threads = places.len() / VALUES_PER_THREAD;
        let caching = if threads < 2 { Caching::Always } else { Caching::Sampled };
        // A simulation has one thread.
        if threads < 2 || host::is_simulated() {
            return self.read_values(places, caching);
        }
        let (own, others) = places.split_at(places.len() / threads);
        thread::scope(|scope| {
            let start = |part| {
                let thread = thread::Builder::new().name("values".to_owned());
                (part, thread.spawn_scoped(scope, move || self.read_values(part, caching)))
            };
            let started: Vec<_> = others.chunks(others.len().div_ceil(threads - 1)).map(start).collect();
            let mut values = self.read_values(own, caching)?;
            for (part, thread) in started {
                values.extend(match thread {
                    Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic))?,
                    Err(_) => self.read_values(part, caching)?,
                });
            }
            Ok(values)
        })
    }

    fn read_values(&self, places: &[ValuePlace], caching: Caching) -> Result<Vec<StoredContent>, StoreFault> {
        let mut values = Vec::with_capacity(places.len());
        let first = |place: &ValuePlace| likely_part(place.position, place.len);
        for places in places.chunks(ROWS_AT_ONCE) {
            let mut keys: Vec<_> = places.iter().map(|place| (place.index, first(place))).collect();
            // A long value has a row of its own, which sorts behind that of the short values after it.
            keys.sort_unstable();
            keys.dedup();
            let row_keys: Vec<_> =
                keys.iter().map(|key| rows::contents_part(self.id(), key.0, key.1)).collect();
            let rows = self.database.get_all(Table::Contents, &row_keys, caching)?;
            for place in places {
                let row =
                    keys.binary_search(&(place.index, first(place))).ok().and_then(|at| rows[at].as_ref());
                let slot = usize::from(place.position - first(place));
                let found = row.and_then(|row| decode_slot(first(place), row, slot).ok());
                values.push(found.map_or_else(|| self.content(place.index, place.position), Ok)?);
            }
        }
        Ok(values)
    }
}
