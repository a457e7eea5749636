//! Converts verified leaves to batches of rows, and writes them.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::TryStreamExt as _;
use quorate_client::{Hash, Ledger, LogEntry, LogIndex, OpKind};
use quorate_core::entry::{Leaf, Operation};
use quorate_core::hash::leaf_hash;
use quorate_proto::convert::EntryParts;
use quorate_trail::Erasures;
use tokio::sync::mpsc;

use crate::cell::Cell;
use crate::database::Database;
use crate::documents::{self, document_of};
use crate::error::Error;
use crate::index::Writer;
use crate::rows::{self, Row, Transaction};
use crate::schema::{LOG, OPERATIONS, in_ledgers};
use crate::scope::Scope;
use crate::stand_ins;
use crate::status::Inventory;

/// A batch ends with the first block that takes it over one of these sizes.
const BATCH_ROWS: usize = 10_000;
const BATCH_BYTES: usize = 8 << 20;

/// The changes that some whole blocks of one ledger make to the tables.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) hashes: Vec<Hash>,
    log: Vec<Row>,
    pub(crate) operations: Vec<Row>,
    superseded: Marks,
    erased: Marks,
    documents: BTreeSet<String>,
    bytes: usize,
}

/// Earlier rows that a batch changes, each as key, revision and the log index of the change.
#[derive(Default)]
struct Marks {
    by_key: Vec<Row>,
    by_key_bytes: Vec<Row>,
}

pub(crate) async fn read(
    ledger: Ledger,
    (from, to): (LogIndex, LogIndex),
    scope: Scope,
    erasures: Arc<Erasures>,
    batches: mpsc::Sender<Batch>,
) -> Result<(), Error> {
    let mut entries = ledger.entries(from, Some(to));
    let mut batch = Batch::default();
    while let Some(entry) = entries.try_next().await? {
        let is_last = entry.index + 1 == to.get();
        let ends_block = batch.push(ledger.name(), entry, scope, &erasures)?;
        let is_full = batch.hashes.len() + batch.operations.len() >= BATCH_ROWS || batch.bytes >= BATCH_BYTES;
        if (is_last || (ends_block && is_full)) && batches.send(std::mem::take(&mut batch)).await.is_err() {
            break;
        }
    }
    Ok(())
}

impl Batch {
    /// Adds a verified leaf, and returns whether it ends a block.
    fn push(
        &mut self,
        ledger: &str,
        entry: LogEntry,
        scope: Scope,
        erasures: &Erasures,
    ) -> Result<bool, Error> {
        let index = LogIndex::new(entry.index);
        let entry = EntryParts::try_from(entry).map_err(|_| Error::Newer(index))?;
        let leaf = Leaf::decode(&entry.leaf).map_err(|_| Error::Newer(index))?;
        let mut is_stored = scope == Scope::Everything || matches!(leaf, Leaf::Commit(_));
        if let Leaf::Transaction(_) = leaf {
            let meta = entry.meta.as_ref().ok_or(Error::Withheld(index))?;
            let transaction = Transaction::new(ledger, index, &leaf, Some(meta));
            let mut contents = entry.contents.into_iter();
            for (position, encoded) in (0..).zip(&entry.operations) {
                let operation = Operation::decode(encoded).map_err(|_| Error::Newer(index))?;
                let contents = contents.next().flatten();
                if !scope.includes(&operation.key) {
                    continue;
                }
                is_stored = true;
                // A node or an archive may still have such a value, but it must not reach the database's files.
                let stand_in = stand_ins::find(erasures, ledger, (index, position), &operation);
                let contents =
                    contents.filter(|_| stand_in.is_none()).map(|it| scope.reduce(&operation.key, it));
                self.bytes +=
                    encoded.len() + contents.as_ref().map_or(0, |it| it.value.len() + it.attributes.len());
                self.operations.push(rows::operation(&transaction, position, &operation, contents, stand_in));
                self.note_effects(index, operation);
            }
        }
        self.hashes.push(leaf_hash(&entry.leaf));
        if is_stored {
            self.log.push(rows::log(ledger, index, &leaf, entry.leaf.clone(), entry.meta));
        }
        Ok(matches!(leaf, Leaf::Commit(_)))
    }

    /// Records what an operation changes in other rows.
    fn note_effects(&mut self, index: LogIndex, operation: Operation) {
        let [key, key_bytes] = Cell::text_or_blob(operation.key);
        self.documents.extend(key.as_str().and_then(document_of).map(str::to_owned));
        let (marks, revision) = match operation.kind {
            OpKind::Erase => (&mut self.erased, operation.revision.get()),
            _ if operation.prev_index.is_some() => (&mut self.superseded, operation.revision.get() - 1),
            _ => return,
        };
        let (rows, key) = match key {
            Cell::Null => (&mut marks.by_key_bytes, key_bytes),
            key => (&mut marks.by_key, key),
        };
        rows.push(vec![key, Cell::number(revision), Cell::index(index)]);
    }

    /// Commits the rows together with the position in `ledger`, which the caller has advanced.
    pub(crate) async fn write(
        &self,
        database: &mut Database,
        ledger: &str,
        inventory: &mut Inventory,
        index: &mut Writer,
    ) -> Result<(), Error> {
        let (clear, in_ledger) = (database.dialect().clear_contents(), in_ledgers(&[ledger]));
        database.begin_write().await?;
        database.insert(&LOG, &self.log).await?;
        database.insert(&OPERATIONS, &self.operations).await?;
        for (marks, change, condition) in [
            (&self.superseded, "superseded_at = $3".to_owned(), "operation <> 'erase'"),
            (&self.erased, format!("erased_at = $3, {clear}"), "operation = 'put' AND erased_at IS NULL"),
        ] {
            for (key, rows) in [("key", &marks.by_key), ("key_bytes", &marks.by_key_bytes)] {
                let statement = format!(
                    "UPDATE operations SET {change} WHERE {key} = $1 AND revision = $2 AND {in_ledger} AND {condition}"
                );
                database.run_each(&statement, rows).await?;
            }
        }
        documents::refresh(database, index, &self.documents).await?;
        index.finish(database, inventory.size()).await?;
        inventory.needs_purge |= !self.erased.by_key.is_empty() || !self.erased.by_key_bytes.is_empty();
        inventory.write(database, Some(ledger)).await?;
        database.run("COMMIT").await
    }
}
