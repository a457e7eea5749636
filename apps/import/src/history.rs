//! Writes a source whose order matters: each entry becomes the next revision of its key.
//!
//! Contract: every transaction also moves a cursor, `_import/NAME`, on the condition that nobody else has moved it. So after
//! any crash, and beside any other run, the ledger holds exactly what the source has up to the cursor. That is why one
//! transaction is in flight at a time; the speed comes from their size, and from reading ahead.

use bytes::Bytes;
use quorate_client::{KeyState, Precondition, PutOptions, ReadOptions, Revision, Transaction};
use serde::{Deserialize, Serialize};

use crate::batch::{Batch, Job, OTHER_SOURCE, Position, is_conflict};
use crate::error::Error;
use crate::event::Event;
use crate::report::{Counts, Tally};
use crate::source::{Entry, RESERVED};

/// The last transaction of a killed run may be committed after the next run has begun. That is no reason to give up.
const ATTEMPTS: usize = 3;

/// The value of the cursor's key, as JSON.
#[derive(Serialize, Deserialize)]
struct Cursor {
    prefix: String,
    position: Position,
    counts: Counts,
}

pub(crate) async fn import(job: &Job<'_>, name: &str, tally: &mut Tally) -> Result<(), Error> {
    let key = format!("{RESERVED}{name}");
    for _ in 0..ATTEMPTS {
        if attempt(job, &key, tally).await? {
            return Ok(());
        }
    }
    Err(Error::rejected(
        format!("another process is importing {name} too"),
        "let it finish: nothing is written twice",
    ))
}

/// Imports from the cursor to the end. False if somebody else moves the cursor meanwhile.
async fn attempt(job: &Job<'_>, key: &str, tally: &mut Tally) -> Result<bool, Error> {
    let (cursor, mut revision) = read_cursor(job, key).await?.unzip();
    let (position, counts) = cursor.map(|cursor| (cursor.position, cursor.counts)).unzip();
    tally.counts = counts.unwrap_or_default();
    let mut batches = job.batches(position);
    while let Some(batch) = batches.next().await {
        let before = tally.counts.clone();
        batch.entries.iter().for_each(|(_, entry)| tally.count(entry));
        if !job.dry_run {
            let cursor = Cursor {
                prefix: job.prefix.to_owned(),
                position: batch.end.clone(),
                counts: tally.counts.clone(),
            };
            let value = serde_json::to_vec(&cursor).map_err(Error::other)?;
            let transaction = writes(job, &batch, key, before.deletes)
                .await?
                .put_with(key.to_owned(), value, PutOptions::new().content_type("application/json"))
                .precondition(Precondition::RevisionEquals(key.to_owned().into(), revision));
            match job.ledger.commit(transaction).await {
                Ok(committed) => {
                    revision = committed.revisions.last().copied();
                    tally.committed(committed);
                }
                Err(error) if is_conflict(&error) => {
                    // If the source has a fault, the next attempt meets it too.
                    batches.finish().await.ok();
                    return Ok(false);
                }
                Err(error) => return Err(job.explain(&batch, error)),
            }
        }
        tally.written += tally.counts.entries() - before.entries();
        (job.observer)(Event::Reached(batch.end.unit));
    }
    batches.finish().await.map(|()| true)
}

async fn read_cursor(job: &Job<'_>, key: &str) -> Result<Option<(Cursor, Revision)>, Error> {
    let read = job.ledger.get(key, ReadOptions::new()).await?;
    if read.state == KeyState::NeverWritten {
        return Ok(None);
    }
    let found = read
        .value
        .and_then(|value| Some((serde_json::from_slice::<Cursor>(&value.value).ok()?, value.revision)));
    let Some((cursor, revision)) = found else {
        return Err(Error::rejected(
            format!("the key {key} was deleted or overwritten, so it is not known how much is imported"),
            "put back its last value, which `quorate history` shows",
        ));
    };
    if cursor.prefix != job.prefix {
        return Err(Error::rejected(
            format!("this source was imported with --prefix {:?}, not {:?}", cursor.prefix, job.prefix),
            "give the same prefix to continue, or a --name to import it a second time",
        ));
    }
    let survey = job.source.survey();
    if survey.last < cursor.position.unit {
        let (last, imported) = (survey.unit(survey.last), survey.unit(cursor.position.unit));
        let message = format!("the source ends with {last}, and is already imported up to {imported}");
        return Err(Error::rejected(message, format!("an older copy has nothing to add; {OTHER_SOURCE}")));
    }
    Ok(Some((cursor, revision)))
}

/// The entries of a batch as writes. `deletes` is how many deletions came before it.
async fn writes(
    job: &Job<'_>,
    batch: &Batch,
    cursor: &str,
    mut deletes: usize,
) -> Result<Transaction, Error> {
    let deleted = batch.entries.iter().filter_map(|(_, entry)| match entry {
        Entry::Delete { key, .. } => Some(key),
        _ => None,
    });
    let mut found = job.look_up(&deleted.collect::<Vec<&Bytes>>()).await?.into_iter();
    let mut transaction = Transaction::new();
    for (_, entry) in &batch.entries {
        match entry {
            Entry::Put { key, value, options } => {
                transaction = transaction.put_with(key.clone(), value.clone(), options.clone());
            }
            Entry::Delete { key, options } => {
                // A source that begins in the middle of a history deletes keys that the ledger never had.
                if found
                    .next()
                    .is_some_and(|read| !matches!(read.state, KeyState::NeverWritten | KeyState::Deleted))
                {
                    transaction = transaction.delete(key.clone());
                }
                // A deletion has no attributes, so its time and transaction get a key of their own.
                deletes += 1;
                transaction = transaction.put_with(
                    format!("{cursor}/deleted/{deletes:012}"),
                    key.clone(),
                    options.clone(),
                );
            }
            Entry::LeftOut(_) => {}
        }
    }
    Ok(transaction)
}
