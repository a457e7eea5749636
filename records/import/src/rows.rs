//! Writes a table in which each row has a key of its own.
//!
//! Contract: a row is written on the condition that its key is as it was last seen. No cursor is needed, so a later export
//! may have its rows in another order, or overlap with an earlier one. What was deleted or erased never comes back.

use bytes::Bytes;
use quorate_client::{KeyState, Precondition, Transaction};
use quorate_core::display;
use quorate_core::hash::sha256;

use crate::batch::{Batch, Job, is_conflict};
use crate::error::Error;
use crate::event::Event;
use crate::report::Report;
use crate::source::{Entry, put_options};

/// How often a batch is tried while others write its keys.
const ATTEMPTS: usize = 5;

pub(crate) async fn import(job: &Job<'_>, update: bool, report: &mut Report) -> Result<(), Error> {
    let mut batches = job.batches(None);
    let mut all_new = false;
    while let Some(batch) = batches.next().await {
        batch.entries.iter().for_each(|(_, entry)| report.count(entry));
        // After a batch of new rows the next one is probably new too: it is written without reading first.
        let written = write(job, &batch, update, all_new && !job.dry_run, report).await?;
        all_new = written == batch.imported();
        report.written += written;
        (job.observer)(Event::Reached(batch.end.unit));
    }
    batches.finish().await
}

/// Returns how many rows it wrote.
async fn write(
    job: &Job<'_>,
    batch: &Batch,
    update: bool,
    assume_new: bool,
    report: &mut Report,
) -> Result<usize, Error> {
    for attempt in 0..ATTEMPTS {
        let (transaction, removed) = missing(job, batch, update, assume_new && attempt == 0).await?;
        let rows = transaction.len();
        if rows > 0 && !job.dry_run {
            match job.ledger.commit(transaction).await {
                Ok(committed) => report.committed(committed),
                Err(error) if is_conflict(&error) => continue,
                Err(error) => return Err(job.explain(batch, error)),
            }
        }
        report.counts.values -= removed;
        report.counts.leave_out("removed_from_ledger", removed);
        return Ok(rows);
    }
    Err(Error::rejected(
        "another process keeps writing the keys of these rows",
        "run the import again when it has ended",
    ))
}

/// The writes of the rows that the ledger lacks, and how many rows it had and has removed.
#[expect(clippy::disallowed_methods, reason = "the keys come from the source")]
async fn missing(
    job: &Job<'_>,
    batch: &Batch,
    update: bool,
    assume_new: bool,
) -> Result<(Transaction, usize), Error> {
    let rows = batch.entries.iter().filter_map(|(row, entry)| match entry {
        Entry::Put { key, value, options } => Some((row, key, value, options)),
        _ => None,
    });
    let keys: Vec<&Bytes> =
        if assume_new { Vec::new() } else { rows.clone().map(|(_, key, ..)| key).collect() };
    let mut found = job.look_up(&keys).await?.into_iter();
    let (mut transaction, mut removed) = (Transaction::new(), 0);
    for (row, key, value, options) in rows {
        let revision = match found
            .next()
            .filter(|read| read.state != KeyState::NeverWritten)
            .map(|read| read.value)
        {
            None => None,
            Some(None) => {
                removed += 1;
                continue;
            }
            Some(Some((_, hash))) if hash == sha256(&[value]) => continue,
            Some(Some((revision, _))) if update => Some(revision),
            Some(Some(_)) => {
                return Err(Error::rejected(
                    format!("row {row}: the ledger has another value under the key {}", display::key(key)),
                    "--update writes a changed row as the next revision; another table needs its own --prefix",
                ));
            }
        };
        transaction = transaction
            .put_with(key.clone(), value.clone(), put_options(key, options.clone()))
            .precondition(Precondition::RevisionEquals(key.clone(), revision));
    }
    Ok((transaction, removed))
}
