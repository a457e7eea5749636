//! Destroys the bytes of erased values in the files of the state.
//!
//! RocksDB keeps the earlier version of a row until it merges the file that has it with a newer one. Here that is done at
//! once, for the files in question. What remains are older files that somebody still uses, and copies of the state made
//! before: [`StateStore::has_older`] says whether there are any.

use std::{collections::BTreeSet, path::PathBuf};

use quorate_core::{entry::OpKind, name::LedgerName, position::LogIndex};
use quorate_runtime::sync::lock;

use super::{
    contents::StoredContent,
    database::{Database, unused_tables},
    erased::{self, ErasedValue},
    options::Table,
    rows::operation_parts,
    scrub::Step,
    store::StateStore,
    view::ReadView,
};
use crate::faults::StoreFault;

/// Files and directories that may hold erased values as long as they exist.
#[derive(Debug)]
pub struct OlderFiles {
    /// The database whose files were rewritten.
    database: PathBuf,
    tables: BTreeSet<PathBuf>,
    copies: Vec<PathBuf>,
}

impl ReadView {
    /// Whether everything that was erased is on the list. It is not if an earlier release wrote this state, until
    /// [`StateStore::list_earlier`].
    pub fn lists_erased(&self) -> bool {
        self.lists_erased
    }

    /// How many erased values may still be on this node's disks, and whether older parts of the log may.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn erased_here(&self) -> Result<(u64, bool), StoreFault> {
        erased::count(&self.database)
    }

    /// Lists again what is erased of the transaction at `index`: the request that it answers was sent again, and is in the
    /// Raft entry `entry` with its values. Only the apply thread may call this, before it writes what that entry changes.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn list_repeated(&self, entry: u64, ledger: &LedgerName, index: LogIndex) -> Result<(), StoreFault> {
        let Some(ledger) = self.ledger(ledger) else { return Ok(()) };
        let (Some(record), Some(contents)) = (ledger.record(index)?, ledger.contents(index)?) else {
            return Ok(());
        };
        let mut batch = self.database.batch(0);
        for (operation, content) in record.operations.iter().zip(&contents.operations) {
            if let (StoredContent::Erased { .. } | StoredContent::ErasedInTrail, Some(write)) =
                (content, operation_parts(operation))
            {
                erased::list(&mut batch, ledger.id(), index, write.key, entry)?;
            }
        }
        self.database.write(batch)
    }
}

impl StateStore {
    /// The first values on the list of what may still be on this node's disks.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn erased(&self, most: usize) -> Result<Vec<ErasedValue>, StoreFault> {
        erased::first(&self.view().database, most)
    }

    /// Rewrites the files of the state that hold these values. Gives the older files that may still hold them.
    ///
    /// # Errors
    /// A fault of the store, or the error of `step`, which is called with the bytes of the files that were rewritten.
    pub fn rewrite_erased(
        &self,
        values: &[ErasedValue],
        step: &mut Step<'_>,
    ) -> Result<OlderFiles, StoreFault> {
        let view = self.view();
        let database = &view.database;
        // From here on the newest version of each row is in a file.
        database.flush()?;
        let mut files = database.files(Table::Contents)?;
        for (first, last) in values.iter().filter_map(ErasedValue::contents) {
            let holding = files.iter().filter(|file| file.overlaps(&first, &last));
            let sizes = holding.map(|file| file.bytes).collect::<Vec<_>>();
            // A single file has one version of each row.
            if sizes.len() > 1 {
                database.rewrite(Table::Contents, &first, &last)?;
                step(sizes.iter().sum())?;
                files = database.files(Table::Contents)?;
            }
        }
        database.check_background()?;
        self.older_files(database)
    }

    pub(super) fn older_files(&self, database: &Database) -> Result<OlderFiles, StoreFault> {
        // While nobody makes a copy under another name than it will have.
        let _alone = lock(&self.naming);
        Ok(OlderFiles {
            database: database.path().to_owned(),
            tables: unused(database)?,
            copies: self.directory.others(database.path())?,
        })
    }

    /// Whether any of these files is left. False if the state was replaced by a snapshot, which has a list of its own.
    ///
    /// # Errors
    /// A fault of the disk.
    pub fn has_older(&self, older: &OlderFiles) -> Result<bool, StoreFault> {
        let view = self.view();
        if view.database.path() != older.database {
            return Ok(false);
        }
        if older.copies.iter().any(|path| path.exists()) {
            return Ok(true);
        }
        Ok(!older.tables.is_disjoint(&unused(&view.database)?))
    }

    /// Takes values off the list, unless the state was replaced since, or the log holds them again.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn forget_erased(&self, values: &[ErasedValue], older: &OlderFiles) -> Result<(), StoreFault> {
        let _nothing_is_applied = lock(&self.writer);
        let database = &self.view().database;
        if database.path() != older.database {
            return Ok(());
        }
        let mut batch = database.batch(0);
        for value in values {
            if database.get(Table::Meta, &value.row)?.as_deref() == Some(&value.entry.to_be_bytes()[..]) {
                batch.delete(Table::Meta, &value.row)?;
            }
        }
        database.write(batch)
    }

    /// Lists everything that was erased while an earlier release ran here, which kept no list: reads all operations.
    ///
    /// # Errors
    /// A fault of the store, or the error of `step`, which is called with the number of bytes read since the last call.
    pub fn list_earlier(&self, step: &mut Step<'_>) -> Result<(), StoreFault> {
        let view = self.view();
        let database = &view.database;
        let entry = view.applied.last.map_or(0, |last| last.index);
        let mut batch = database.batch(0);
        for ledger in view.ledgers().iter().filter(|ledger| ledger.dropped().is_none()) {
            for record in ledger.records(LogIndex::new(0))? {
                for operation in &record?.operations {
                    if let Some(erase) =
                        operation_parts(operation).filter(|write| write.kind == OpKind::Erase)
                    {
                        erased::list(&mut batch, ledger.id(), erase.prev_index, erase.key, entry)?;
                    }
                }
                step(database.take_read_bytes())?;
            }
        }
        self.complete_list(database, batch)
    }
}

fn unused(database: &Database) -> Result<BTreeSet<PathBuf>, StoreFault> {
    unused_tables(database.rocksdb()).map_err(|error| StoreFault::file(database.path(), "listing", &error))
}
