//! Writes a source whose order matters: each entry becomes the next revision of its key.
//!
//! Contract: every transaction also moves a cursor, `_import/NAME`, on the condition that nobody else has moved it. So after
//! any crash, and beside any other run, the ledger holds exactly what the source has up to the cursor.

use std::collections::HashMap;

use bytes::Bytes;
use quorate_client::{KeyState, Transaction};
use quorate_keys::Key;

use crate::amend;
use crate::batch::{Batch, Batches, Job};
use crate::cursor::{self, Cursor};
use crate::error::Error;
use crate::event::Event;
use crate::pipeline::{Pipeline, SMALL_BYTES, Step, Stop, WINDOW};
use crate::report::Report;
use crate::source::{Entry, Identity, put_options};

/// The last transactions of a killed run may be committed after the next run has begun. That is no reason to give up.
const ATTEMPTS: usize = 3;

/// Returns the name of the cursor, which is `given` or derived from the source.
pub(crate) async fn import(
    job: &Job<'_>,
    given: Option<&str>,
    identity: &Identity,
    report: &mut Report,
) -> Result<String, Error> {
    let mut name = String::new();
    for _ in 0..ATTEMPTS {
        name = match given {
            Some(given) => given.to_owned(),
            None => cursor::name(job, identity).await?,
        };
        let key = cursor::key(&name);
        if attempt(job, &key, report).await? {
            amend::delete_dropped(job, &key, report).await?;
            amend::find_redacted(job, report).await?;
            return Ok(name);
        }
    }
    Err(Error::rejected(
        format!("another process is importing {name} too"),
        "let it finish: nothing is written twice",
    ))
}

/// Imports from the cursor to the end. False if somebody else moves the cursor meanwhile.
async fn attempt(job: &Job<'_>, key: &Key, report: &mut Report) -> Result<bool, Error> {
    let (cursor, revision) = cursor::read(job, key).await?.unzip();
    let (position, counts) = cursor.map(|cursor| (cursor.position, cursor.counts)).unzip();
    report.counts = counts.unwrap_or_default();
    let mut pipeline = Pipeline::new(job.ledger, key, revision);
    let mut batches = job.batches(position);
    let mut group = gather(&mut batches).await;
    // The first batch shows that the source continues what was imported.
    if !group.is_empty() {
        amend::restore_undropped(job, key, report).await?;
    }
    while let Some(last) = group.last() {
        if job.dry_run {
            group.iter().flat_map(|batch| &batch.entries).for_each(|(_, entry)| report.count(entry));
            report.written += group.iter().map(Batch::imported).sum::<usize>();
        } else if !commit(job, &group, key, &mut pipeline, report).await? {
            // If the source has a fault, the next attempt meets it too.
            batches.abandon().await;
            return Ok(false);
        }
        (job.observer)(Event::Reached(last.end.unit));
        group = gather(&mut batches).await;
    }
    batches.finish().await.map(|()| true)
}

/// The next batches: as many small ones as can be in flight together, up to the first large one.
async fn gather(batches: &mut Batches) -> Vec<Batch> {
    let mut group: Vec<Batch> = Vec::new();
    while group.len() < WINDOW
        && group.last().is_none_or(|last| last.bytes <= SMALL_BYTES)
        && let Some(batch) = batches.next().await
    {
        group.push(batch);
    }
    group
}

/// Commits one transaction for each batch. False if somebody else moves the cursor meanwhile.
async fn commit(
    job: &Job<'_>,
    group: &[Batch],
    key: &Key,
    pipeline: &mut Pipeline<'_>,
    report: &mut Report,
) -> Result<bool, Error> {
    let mut deletable = deletable(job, group).await?;
    let mut steps = Vec::new();
    for batch in group {
        let writes = writes(batch, key, report.counts.deletes, &mut deletable);
        batch.entries.iter().for_each(|(_, entry)| report.count(entry));
        let cursor = Cursor {
            prefix: job.prefix.to_owned(),
            position: batch.end.clone(),
            counts: report.counts.clone(),
        };
        let cursor = serde_json::to_vec(&cursor).map_err(Error::other)?.into();
        steps.push(Step { writes, cursor, is_small: batch.bytes <= SMALL_BYTES });
    }
    let mut done = 0;
    while done < steps.len() {
        let (committed, stop) = pipeline.round(&steps[done..]).await;
        for committed in committed {
            report.committed(committed);
            report.written += group[done].imported();
            done += 1;
        }
        match stop {
            None => {}
            Some(Stop::Overtaken) => return Ok(false),
            Some(Stop::Failed(error)) => return Err(job.explain(&group[done], error)),
        }
    }
    Ok(true)
}

/// For each key that the batches delete, whether the ledger can delete it now. A source that begins in the middle of a
/// history deletes keys that the ledger never had.
async fn deletable(job: &Job<'_>, group: &[Batch]) -> Result<HashMap<Bytes, bool>, Error> {
    let deleted = group.iter().flat_map(|batch| &batch.entries).filter_map(|(_, entry)| match entry {
        Entry::Delete { key, .. } => Some(key),
        _ => None,
    });
    let mut keys: Vec<&Bytes> = deleted.collect();
    keys.sort_unstable();
    keys.dedup();
    let states = job.look_up(&keys).await?.into_iter().map(|held| held.state);
    let has_put = states.map(|state| !matches!(state, KeyState::NeverWritten | KeyState::Deleted));
    Ok(keys.into_iter().cloned().zip(has_put).collect())
}

/// The entries of a batch as writes. `deletes` is how many deletions came before it.
#[expect(clippy::disallowed_methods, reason = "the keys come from the source")]
fn writes(
    batch: &Batch,
    cursor: &Key,
    mut deletes: usize,
    deletable: &mut HashMap<Bytes, bool>,
) -> Transaction {
    let mut transaction = Transaction::new();
    for (_, entry) in &batch.entries {
        match entry {
            Entry::Put { key, value, options } => {
                if let Some(has_put) = deletable.get_mut(key) {
                    *has_put = true;
                }
                transaction =
                    transaction.put_with(key.clone(), value.clone(), put_options(key, options.clone()));
            }
            Entry::Delete { key, options } => {
                if deletable.insert(key.clone(), false) == Some(true) {
                    transaction = transaction.delete(key.clone());
                }
                // A deletion has no attributes, so its time and transaction get a key of their own.
                deletes += 1;
                let record = cursor.join(format!("/deleted/{deletes:012}"));
                transaction = transaction.put_reserved(record, key.clone(), options.clone());
            }
            Entry::LeftOut(_) => {}
        }
    }
    transaction
}
