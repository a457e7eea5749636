//! Frees the disk space of dropped ledgers.
//!
//! The block that drops a ledger only writes the row [`rows::reclaim`]. Views take no snapshot of the database, so the ledger's
//! rows must stay while a view from before the drop exists. Then the files that hold nothing else are deleted, and the remaining
//! rows are deleted and compacted away. **If we crash**, the row is still there and every step is repeated. A snapshot carries the
//! row too, so its receiver does the same.

use std::sync::Arc;

use quorate_ledger::view::LedgerId;
use quorate_runtime::sync::lock;

use super::{
    database::{Database, Direction},
    destroy::OlderFiles,
    ledger::{LedgerView, Rows},
    options::Table,
    rows,
    scrub::Step,
    store::StateStore,
    view::ReadView,
};
use crate::{faults::StoreFault, space::free_bytes};

impl ReadView {
    /// The dropped ledgers that may still take disk space on this node.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn unreclaimed(&self) -> Result<Vec<Arc<LedgerView>>, StoreFault> {
        let mut scan = self.database.scan_prefix(Table::Meta, rows::RECLAIM)?;
        let mut ledgers = Vec::new();
        while let Some(id) =
            scan.next(|key, _| Ok(key.last_chunk().map(|id| LedgerId(u32::from_be_bytes(*id)))))?
        {
            // No root covers the row, so it alone never deletes anything.
            ledgers.extend(
                id.and_then(|id| self.by_id(id)).filter(|ledger| ledger.dropped().is_some()).cloned(),
            );
        }
        Ok(ledgers)
    }
}

impl LedgerView {
    /// Whether the ledger was dropped and nothing needs its rows any more.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn is_reclaimable(&self) -> Result<bool, StoreFault> {
        if !matches!(&self.rows, Rows::Dropped { readers, .. } if readers.strong_count() == 0) {
            return Ok(false);
        }
        // Erased values are destroyed first, because that relies on finding the files that replace them.
        let mut erased =
            self.database.scan_prefix(Table::Meta, &[rows::ERASED, &rows::ledger(self.id())].concat())?;
        Ok(erased.next(|_, _| Ok(()))?.is_none())
    }

    /// The ledger's rows in each table, from the first key to below the second, except the cosignatures of its head.
    fn ranges(&self) -> impl Iterator<Item = (Table, [u8; 4], Vec<u8>)> {
        Table::ALL.into_iter().filter(|table| *table != Table::Meta).map(|table| {
            let end = match table {
                Table::Cosignatures => rows::cosignatures(self.id(), self.size()).to_vec(),
                _ => rows::ledger(LedgerId(self.id().0.saturating_add(1))).to_vec(),
            };
            (table, rows::ledger(self.id()), end)
        })
    }

    /// Checks that a dropped ledger has no rows, unless it is listed for their deletion. Cosignatures can arrive at any time.
    pub(super) fn check_reclaimed(&self) -> Result<(), StoreFault> {
        if self.database.get(Table::Meta, &rows::reclaim(self.id()))?.is_some() {
            return Ok(());
        }
        for (table, first, end) in self.ranges().filter(|(table, ..)| *table != Table::Cosignatures) {
            let mut scan = self.database.scan(table, &first, Some(&end), Direction::Ascending)?;
            if let Some(key) = scan.next(|key, _| Ok(key.to_vec()))? {
                return Err(self.database.damaged(table, &key, "the row belongs to a dropped ledger"));
            }
        }
        Ok(())
    }
}

impl StateStore {
    /// Deletes the rows of a ledger that [is reclaimable](LedgerView::is_reclaimable), and the files that hold nothing else. This
    /// needs no free space. Returns the older files, which keep their space while a snapshot links them.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn delete_dropped(&self, ledger: &LedgerView) -> Result<OlderFiles, StoreFault> {
        let database = &ledger.database;
        if !ledger.is_reclaimable()? {
            return Err(StoreFault::io(format!("ledger {}", ledger.head.name), "its rows are still in use"));
        }
        // Deleted files do not come back after a crash, so the drop must be durable first.
        database.flush()?;
        database.check_background()?;
        let mut batch = database.batch(0);
        for (table, first, end) in ledger.ranges() {
            // The end is inclusive here, and only in this table can it be the key of a row.
            if table != Table::Cosignatures {
                database.delete_files(table, &first, &end)?;
            }
            batch.delete_range(table, &first, &end)?;
        }
        database.write(batch)?;
        database.flush()?;
        self.older_files(database)
    }

    /// Rewrites the files that the deleted rows share with other ledgers. `None` if the disk has no room for that yet. `step` is
    /// called with the bytes that were rewritten.
    ///
    /// # Errors
    /// A fault of the store, or the error of `step`.
    pub fn compact_dropped(
        &self,
        ledger: &LedgerView,
        step: &mut Step<'_>,
    ) -> Result<Option<OlderFiles>, StoreFault> {
        let database = &ledger.database;
        for (table, first, end) in ledger.ranges() {
            let bytes = rewritten_bytes(database, table, &first, &end)?;
            // A compaction that fills the disk would stop the node.
            if free_bytes(database.path()).is_some_and(|free| free / 2 < bytes) {
                return Ok(None);
            }
            if bytes > 0 {
                database.rewrite(table, &first, &end)?;
                database.check_background()?;
                step(bytes)?;
            }
        }
        self.older_files(database).map(Some)
    }

    /// Notes that a dropped ledger takes no more space in the database of this view.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn forget_dropped(&self, ledger: &LedgerView) -> Result<(), StoreFault> {
        let _nothing_is_applied = lock(&self.writer);
        let mut batch = ledger.database.batch(0);
        batch.delete(Table::Meta, &rows::reclaim(ledger.id()))?;
        ledger.database.write(batch)
    }
}

/// An upper bound of what compacting a range writes. RocksDB can only compact all files of a table that is merged by size.
fn rewritten_bytes(database: &Database, table: Table, first: &[u8], end: &[u8]) -> Result<u64, StoreFault> {
    let files = database.files(table)?;
    let rewritten = files.iter().filter(|file| table.is_scattered() || file.overlaps(first, end));
    Ok(rewritten.map(|file| file.bytes).sum())
}
