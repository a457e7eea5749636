//! The key `_import/NAME`, which records how much of a history is imported.
//!
//! Contract: neither the name nor the value of a table's cursor depends on the values of its rows. Keys are permanent and
//! the cursor outlives an erased row, so a hash in either would let a reader confirm a guess of that row.

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _, future};
use quorate_client::{
    Error as ClientError, KeyState, Ledger, LogIndex, LogRecord, OpKind, OperationRecord, Query, ReadOptions,
    Revision, TransactionRecord,
};
use quorate_core::display;
use quorate_keys::Key;
use quorate_keys::registry::IMPORT;
use serde::{Deserialize, Serialize};

use crate::batch::{Job, OTHER_SOURCE, Position};
use crate::error::Error;
use crate::event::Event;
use crate::report::Counts;
use crate::source::{Entry, Identity, RESERVED};

/// The value of the cursor's key, as JSON.
#[derive(Serialize, Deserialize)]
pub(crate) struct Cursor {
    pub(crate) prefix: String,
    pub(crate) position: Position,
    pub(crate) counts: Counts,
}

pub(crate) fn key(name: &str) -> Key {
    IMPORT.key(name)
}

/// The name of the source's cursor. Tables whose first rows have the same key are numbered, and are told apart by the
/// value that the ledger holds for that row.
pub(crate) async fn name(job: &Job<'_>, identity: &Identity) -> Result<String, Error> {
    let (stem, first_value, hashed_name) = match identity {
        Identity::Chained { name } => return Ok(name.clone()),
        Identity::Table { stem, first_value, hashed_name } => (stem, first_value, hashed_name),
    };
    // Listing the cursors keeps the hash of the first row out of the request.
    let cursors = Query::Prefix(key(&format!("{}/", job.source.survey.kind)).into());
    let cursors = job.ledger.scan(cursors, ReadOptions::new()).keys_only().with_absent().all().await?;
    if cursors.iter().any(|cursor| cursor.key == key(hashed_name).as_ref()) {
        (job.observer)(Event::Hint(&format!(
            "an earlier release began this import, and left hashes of its rows in the name and the values of {}: read \
             \"Erasing imported data\" in the manual before you erase a row",
            key(hashed_name)
        )));
        return Ok(hashed_name.clone());
    }
    let (mut erased, mut number) = (None, 0_u64);
    loop {
        number += 1;
        let name = format!("{stem}-{number}");
        let first = writes(job.ledger, &key(&name), Revision::FIRST).try_next().await?;
        match first.map(|write| write.value) {
            None => return Ok(erased.unwrap_or(name)),
            Some(Some(value)) if value.value == first_value => return Ok(name),
            Some(Some(_)) => {}
            // The remaining rows will show whether it is this table.
            Some(None) => erased = erased.or(Some(name)),
        }
    }
}

/// Reads the cursor, and checks that this job can continue from it. `None` if nothing is imported yet.
pub(crate) async fn read(job: &Job<'_>, key: &Key) -> Result<Option<(Cursor, Revision)>, Error> {
    let read = job.ledger.get(key, ReadOptions::new()).await?;
    let Some(revision) = read.written.map(|written| written.revision) else { return Ok(None) };
    let is_table = !job.source.mode.is_chained();
    if is_table && matches!(read.state, KeyState::Erased { .. }) {
        // Erasure by age also reaches cursors. The log still shows which rows were written with this one.
        let rows = compare(job, key, revision).await?;
        let counts = Counts { values: rows, ..Counts::default() };
        let position = Position::after(rows as u64);
        return Ok(Some((Cursor { prefix: job.prefix.to_owned(), position, counts }, revision)));
    }
    let Some(cursor) = read.value.and_then(|value| serde_json::from_slice::<Cursor>(&value.value).ok())
    else {
        return Err(Error::rejected(
            format!(
                "the key {} was deleted or overwritten, so it is not known how much is imported",
                display::line(&key.to_string())
            ),
            "put back its last value, which `quorate history` shows",
        ));
    };
    if cursor.prefix != job.prefix {
        return Err(Error::rejected(
            format!("this source was imported with --prefix {:?}, not {:?}", cursor.prefix, job.prefix),
            "give the same prefix to continue, or a --name to import it a second time",
        ));
    }
    let survey = &job.source.survey;
    if survey.last < cursor.position.unit {
        let (last, imported) = (survey.unit(survey.last), survey.unit(cursor.position.unit));
        let message = format!("the source ends with {last}, and is already imported up to {imported}");
        return Err(Error::rejected(message, format!("an older copy has nothing to add; {OTHER_SOURCE}")));
    }
    if is_table {
        compare(job, key, revision).await?;
    }
    Ok(Some((cursor, revision)))
}

/// The most transactions that are read with one call.
const AT_ONCE: usize = 1_000;
/// Transactions with at most this many log indexes between them are read with one call.
const MAX_GAP: u64 = 8;

/// The rows in the transactions that wrote the cursor, up to its revision `last`, in order.
pub(crate) fn writes(
    ledger: &Ledger,
    cursor: &Key,
    last: Revision,
) -> BoxStream<'static, Result<OperationRecord, ClientError>> {
    let moves = ledger.history(cursor).oldest_first().stream();
    let ledger = ledger.clone();
    moves
        .try_take_while(move |write| future::ok(write.revision <= last))
        .map_ok(|write| write.index)
        .try_chunks(AT_ONCE)
        .map_err(|error| error.1)
        .map_ok(move |indexes| transactions(&ledger, &indexes))
        .try_flatten()
        .map_ok(|transaction| stream::iter(transaction.operations).map(Ok))
        .try_flatten()
        .try_filter(|write: &OperationRecord| {
            future::ready(write.kind == OpKind::Put && !write.key.starts_with(RESERVED.as_bytes()))
        })
        .boxed()
}

/// The transactions at these ascending log indexes.
fn transactions(
    ledger: &Ledger,
    indexes: &[LogIndex],
) -> BoxStream<'static, Result<TransactionRecord, ClientError>> {
    let runs: Vec<Vec<LogIndex>> =
        indexes.chunk_by(|one, next| next.get() - one.get() <= MAX_GAP).map(<[_]>::to_vec).collect();
    let ledger = ledger.clone();
    let read = move |run: Vec<LogIndex>| {
        let end = LogIndex::new(run[run.len() - 1].get() + 1);
        ledger.transactions(run[0], Some(end), true).try_filter_map(move |leaf| {
            future::ok(match leaf {
                LogRecord::Transaction(one) if run.binary_search(&one.index).is_ok() => Some(one),
                _ => None,
            })
        })
    };
    stream::iter(runs).flat_map(read).boxed()
}

/// Reads back the rows that earlier runs wrote under a cursor, checks that the table begins with them, and returns their number.
///
/// This detects a table whose past has changed without storing a digest of it. Erased rows are compared by key only.
async fn compare(job: &Job<'_>, cursor: &Key, last: Revision) -> Result<usize, Error> {
    let (mut stored, mut batches) = (writes(job.ledger, cursor, last), job.batches(None));
    let (mut batch, mut rows, mut erased) = (Vec::new().into_iter(), 0, 0);
    while let Some(write) = stored.try_next().await? {
        if batch.as_slice().is_empty() {
            let Some(next) = batches.next().await else {
                batches.finish().await?;
                let message = format!("the source ends with row {rows}, and more rows are already imported");
                return Err(Error::rejected(
                    message,
                    format!("an older copy has nothing to add; {OTHER_SOURCE}"),
                ));
            };
            (job.observer)(Event::Reached(next.end.unit));
            batch = next.entries.into_iter();
        }
        rows += 1;
        erased += usize::from(write.value.is_none());
        let is_same = matches!(batch.next(), Some((_, Entry::Put { key, value, .. }))
            if key == write.key && write.value.as_ref().is_none_or(|stored| stored.value == value));
        if !is_same {
            let message = format!(
                "the source is not the one that was imported: row {rows} differs from revision {} of the key {}",
                write.revision,
                display::key(&write.key)
            );
            return Err(Error::unverified(message, OTHER_SOURCE));
        }
    }
    batches.abandon().await;
    if erased > 0 {
        (job.observer)(Event::Warning(&format!(
            "the ledger has erased {} of the {} imported earlier; these are compared by key only, and are not written \
             again. If this is another table, give it its own --name",
            display::thousands(erased),
            display::count(rows, "row")
        )));
    }
    Ok(rows)
}
