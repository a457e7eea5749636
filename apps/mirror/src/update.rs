//! Brings a copy up to the latest certified checkpoint.
//!
//! A task reads and verifies the log and converts it to batches of rows, while the caller's task writes the previous batch.
//!
//! A replica omits a value that was erased, but the operation that erased it comes later in the log, perhaps after the checkpoint.
//! Such a row is written without its value, and the update does not succeed until the copy holds that erasure too.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{CertifiedCheckpoint, Hash, Ledger, LogEntry, LogIndex, OpKind, ReadOptions};
use quorate_core::entry::{Leaf, Operation};
use quorate_core::hash::leaf_hash;
use quorate_proto::convert::EntryParts;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::cell::Cell;
use crate::documents::{self, document_of};
use crate::error::Error;
use crate::index::{self, Writer};
use crate::mirror::Mirror;
use crate::rows::{self, Row, Transaction};
use crate::schema::{IS_UNACCOUNTED, LOG, OPERATIONS};
use crate::status::Status;

/// A batch ends with the first block that takes it over one of these sizes.
const BATCH_ROWS: usize = 10_000;
const BATCH_BYTES: usize = 8 << 20;
/// How often, and after which pause, the log is read again for an erasure that was applied but not yet certified.
const ERASURE_ATTEMPTS: u32 = 5;
const ERASURE_PAUSE: Duration = Duration::from_millis(500);

/// The result of an update.
#[derive(Debug, Clone)]
pub struct Updated {
    /// The checkpoint that the copy now equals.
    pub checkpoint: Arc<CertifiedCheckpoint>,
    /// The number of operations that were added.
    pub operations: u64,
    /// Whether erased values remain in the SQLite file because another process is reading it. The next update tries again.
    pub holds_erased: bool,
}

/// The changes that some whole blocks make to the tables.
#[derive(Default)]
struct Batch {
    hashes: Vec<Hash>,
    log: Vec<Row>,
    operations: Vec<Row>,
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

impl Mirror {
    /// Copies everything up to the latest certified checkpoint. `progress` gets the size of the copy and that of the ledger.
    ///
    /// # Errors
    /// [`Error`]. The batches that were committed before the error remain valid.
    pub async fn update(&mut self, ledger: &Ledger, progress: &dyn Fn(u64, u64)) -> Result<Updated, Error> {
        self.database.lock().await?;
        let updated = self.update_locked(ledger, progress).await?;
        self.database.unlock().await?;
        Ok(updated)
    }

    pub(crate) async fn update_locked(
        &mut self,
        ledger: &Ledger,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Updated, Error> {
        let mut status = self.status_or_create().await?;
        if !index::is_current(&mut self.database, status.tree.size()).await? {
            self.database.begin_write().await?;
            documents::rebuild_index(&mut self.database, status.tree.size()).await?;
            self.database.run("COMMIT").await?;
            status = Status::read(&mut self.database).await?;
        }
        let (mut operations, mut waiting_for, mut attempts) = (0, None, 0);
        let checkpoint = loop {
            let checkpoint = ledger.current_checkpoint(ReadOptions::new().linearizable()).await?;
            status.prove_prefix(ledger, &checkpoint).await?;
            operations += self.copy(ledger, &mut status, &checkpoint, progress).await?;
            let query = format!("SELECT min(log_index) FROM operations WHERE {IS_UNACCOUNTED}");
            let Some(index) = self.database.rows(&query, &[]).await?.iter().flatten().find_map(Cell::as_u64)
            else {
                break checkpoint;
            };
            attempts = if waiting_for.replace(index) == Some(index) { attempts + 1 } else { 0 };
            if attempts == ERASURE_ATTEMPTS {
                return Err(Error::Withheld(LogIndex::new(index)));
            }
            tokio::time::sleep(ERASURE_PAUSE * attempts).await;
        };
        // The flag was committed with the erasures, so a crash before this point only postpones the purge.
        if status.needs_purge && self.database.purge()? {
            self.database.run("UPDATE copy_status SET needs_purge = 0").await?;
            status.needs_purge = false;
        }
        Ok(Updated { checkpoint, operations, holds_erased: status.needs_purge })
    }

    pub(crate) async fn status_or_create(&mut self) -> Result<Status, Error> {
        if !self.database.has_copy().await? {
            self.database.begin_write().await?;
            self.database.create().await?;
            Status::default().write(&mut self.database).await?;
            self.database.run("COMMIT").await?;
        }
        Status::read(&mut self.database).await
    }

    /// Copies the leaves up to a checkpoint, and returns the number of their operations.
    async fn copy(
        &mut self,
        ledger: &Ledger,
        status: &mut Status,
        certified: &CertifiedCheckpoint,
        progress: &dyn Fn(u64, u64),
    ) -> Result<u64, Error> {
        let goal = certified.checkpoint();
        if status.tree.size() == goal.size {
            return Ok(0);
        }
        let (sender, mut batches) = mpsc::channel(1);
        // Dropping the set cancels the reader.
        let mut reader = JoinSet::new();
        reader.spawn(read(ledger.clone(), status.tree.size().next_index(), goal.size.next_index(), sender));
        let (mut operations, mut index) = (0, Writer::default());
        while let Some(batch) = batches.recv().await {
            status.tree.extend(batch.hashes.iter().copied());
            status.origin.clone_from(&goal.origin);
            status.checkpoint = (status.tree.size() == goal.size).then(|| certified.note().to_string());
            status.needs_purge |= !batch.erased.by_key.is_empty() || !batch.erased.by_key_bytes.is_empty();
            self.write(&batch, status, &mut index).await?;
            operations += batch.operations.len() as u64;
            progress(status.tree.size().get(), goal.size.get());
        }
        reader.join_all().await.into_iter().collect::<Result<(), _>>()?;
        // The reader's proofs are against a checkpoint of its own.
        status.prove_prefix(ledger, certified).await?;
        Ok(operations)
    }

    async fn write(&mut self, batch: &Batch, status: &Status, index: &mut Writer) -> Result<(), Error> {
        let database = &mut self.database;
        let contents = &OPERATIONS.columns[OPERATIONS.position("salt")..];
        let clear: String = contents.iter().map(|(column, _)| format!(", {column} = NULL")).collect();
        database.begin_write().await?;
        database.insert(&LOG, &batch.log).await?;
        database.insert(&OPERATIONS, &batch.operations).await?;
        for (marks, change, condition) in [
            (&batch.superseded, "superseded_at = $3".to_owned(), "operation <> 'erase'"),
            (&batch.erased, format!("erased_at = $3{clear}"), "operation = 'put' AND erased_at IS NULL"),
        ] {
            for (key, rows) in [("key", &marks.by_key), ("key_bytes", &marks.by_key_bytes)] {
                let statement = format!(
                    "UPDATE operations SET {change} WHERE {key} = $1 AND revision = $2 AND {condition}"
                );
                database.run_each(&statement, rows).await?;
            }
        }
        for document in &batch.documents {
            documents::refresh(database, index, document).await?;
        }
        index.finish(database, status.tree.size()).await?;
        status.write(database).await?;
        database.run("COMMIT").await
    }
}

async fn read(
    ledger: Ledger,
    from: LogIndex,
    to: LogIndex,
    batches: mpsc::Sender<Batch>,
) -> Result<(), Error> {
    let mut entries = ledger.entries(from, Some(to));
    let mut batch = Batch::default();
    while let Some(entry) = entries.try_next().await? {
        let is_last = entry.index + 1 == to.get();
        let ends_block = batch.push(entry)?;
        let is_full = batch.log.len() + batch.operations.len() >= BATCH_ROWS || batch.bytes >= BATCH_BYTES;
        if (is_last || (ends_block && is_full)) && batches.send(std::mem::take(&mut batch)).await.is_err() {
            break;
        }
    }
    Ok(())
}

impl Batch {
    /// Adds a verified leaf, and returns whether it ends a block.
    fn push(&mut self, entry: LogEntry) -> Result<bool, Error> {
        let index = LogIndex::new(entry.index);
        let entry = EntryParts::try_from(entry).map_err(|_| Error::Newer(index))?;
        let leaf = Leaf::decode(&entry.leaf).map_err(|_| Error::Newer(index))?;
        if let Leaf::Transaction(_) = leaf {
            let meta = entry.meta.as_ref().ok_or(Error::Withheld(index))?;
            let transaction = Transaction::new(index, &leaf, Some(meta));
            let mut contents = entry.contents.into_iter();
            for (position, encoded) in entry.operations.iter().enumerate() {
                let operation = Operation::decode(encoded).map_err(|_| Error::Newer(index))?;
                let contents = contents.next().flatten();
                self.bytes +=
                    encoded.len() + contents.as_ref().map_or(0, |it| it.value.len() + it.attributes.len());
                self.operations.push(rows::operation(&transaction, position, &operation, contents));
                self.note_effects(index, operation);
            }
        }
        self.hashes.push(leaf_hash(&entry.leaf));
        self.log.push(rows::log(index, &leaf, entry.leaf.clone(), entry.meta));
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
}
