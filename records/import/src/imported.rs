//! Reads back the rows that earlier runs wrote under a cursor, and compares them with the table.
//!
//! This detects a table whose past has changed without storing a digest of it. Erased rows are compared by key only.

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _, future};
use quorate_client::{
    Error as ClientError, Ledger, LogIndex, LogRecord, OpKind, OperationRecord, Revision, TransactionRecord,
};
use quorate_core::display;
use quorate_keys::Key;

use crate::batch::{Job, OTHER_SOURCE};
use crate::error::Error;
use crate::event::Event;
use crate::source::{Entry, RESERVED};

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

/// Checks that the table begins with the rows that are imported, and returns their number.
pub(crate) async fn compare(job: &Job<'_>, cursor: &Key, last: Revision) -> Result<usize, Error> {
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
