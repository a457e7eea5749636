//! The values of a ledger: each write shows what it wrote, or it is proven who erased it.
//!
//! The client compares each value with the digest in the log. A value that is missing is asked for again: the answer must prove
//! an erase operation. Anything else, the value itself included, means that a replica withheld it.

use std::time::Duration;

use futures::StreamExt as _;
use quorate_client::{Delivery, Error, Ledger, LogIndex, OperationRecord, ReadOptions};
use quorate_core::entry::OpKind;
use tokio::time::Instant;

use crate::finding::Finding;
use crate::follow::{FollowError, PATIENCE};

/// How often the caller learns how far this is.
const NOTE_EVERY: Duration = Duration::from_secs(1);

/// Reads all values of a ledger from a log index on, as it grows. `reached` is called now and then with the index to go on from.
/// With `once`, it ends when everything certified was read.
///
/// # Errors
/// [`FollowError::Audit`] if a value is withheld; [`FollowError::Client`] if an answer is wrong or, with `once`, if nobody
/// answers.
pub async fn check_values(
    ledger: &Ledger,
    from: LogIndex,
    once: bool,
    reached: impl Fn(LogIndex),
) -> Result<(), FollowError> {
    let (mut from, mut noted) = (from, Instant::now());
    loop {
        let mut deliveries = ledger.subscribe(from).patience(PATIENCE).stream();
        while let Some(delivery) = deliveries.next().await {
            let (next, is_all) = match take(ledger, delivery).await {
                Ok(None) => continue,
                Ok(Some(progress)) => progress,
                // Go on with whoever answers again.
                Err(FollowError::Client(Error::Unavailable { .. })) if !once => break,
                Err(error) => return Err(error),
            };
            from = next;
            let is_done = once && is_all;
            if is_done || noted.elapsed() >= NOTE_EVERY {
                reached(next);
                noted = Instant::now();
            }
            if is_done {
                return Ok(());
            }
        }
        tokio::time::sleep(NOTE_EVERY).await;
    }
}

/// Checks a delivery. Between them: the index to go on from, and whether that is all that is certified.
async fn take(
    ledger: &Ledger,
    delivery: Result<Delivery, Error>,
) -> Result<Option<(LogIndex, bool)>, FollowError> {
    match delivery? {
        Delivery::Transaction(transaction) => {
            let puts = transaction.operations.iter().filter(|write| write.kind == OpKind::Put);
            for put in puts.filter(|put| put.value.is_none()) {
                check_erased(ledger, transaction.index, put).await?;
            }
            Ok(None)
        }
        Delivery::UpTo { next, checkpoint } => {
            Ok(Some((next, next >= checkpoint.checkpoint().size.next_index())))
        }
    }
}

/// Checks that a value which was not shown was erased.
async fn check_erased(ledger: &Ledger, index: LogIndex, put: &OperationRecord) -> Result<(), FollowError> {
    // The newest write as of this index is the one in question.
    let mut writes = ledger.history(&put.key).options(ReadOptions::new().at(index)).page_size(1);
    let page = writes.next_page().await?;
    let write = page.and_then(|page| page.entries.into_iter().next());
    if write.is_some_and(|write| write.index == index && write.erased_at.is_some()) {
        return Ok(());
    }
    let what = format!(
        "a replica withheld the value of key {}, revision {}, and it was not erased",
        put.key.escape_ascii(),
        put.revision
    );
    Err(FollowError::from_finding(Finding { ledger: ledger.name().to_owned(), index, what }))
}
