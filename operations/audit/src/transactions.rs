//! Feeds the transactions of a ledger, with their values, to a check. One such check is here: each write
//! shows what it wrote, or it is proven who erased it.
//!
//! The client compares each value with the digest in the log. A value that is missing is asked for again: the answer must prove
//! an erase operation. Anything else, the value itself included, means that a replica withheld it.
//!
//! A bookmark is a file that says how far a ledger was checked. Without one the check begins again, which costs only time.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::StreamExt as _;
use quorate_client::files::{FileError, write_atomically};
use quorate_client::{Delivery, Error, Ledger, LogIndex, OperationRecord, ReadOptions, TransactionRecord};
use quorate_core::entry::OpKind;
use quorate_core::name::LedgerName;
use tokio::time::Instant;

use crate::finding::Finding;
use crate::follow::{FollowError, PATIENCE};

/// How often the caller is told the position, and how long to wait after an outage.
const INTERVAL: Duration = Duration::from_secs(1);

/// Checks each transaction from `from` on until it has passed once. `reached` is called periodically with the index to resume from.
/// With `once`, this ends when everything certified was read, and an outage is an error.
pub(crate) async fn check_transactions<F: Future<Output = Result<(), FollowError>>>(
    ledger: &Ledger,
    mut from: LogIndex,
    once: bool,
    reached: impl Fn(LogIndex),
    mut check: impl FnMut(TransactionRecord) -> F,
) -> Result<(), FollowError> {
    let (mut noted, mut checked) = (Instant::now(), None);
    loop {
        let mut deliveries = ledger.subscribe(from).patience(PATIENCE).stream();
        while let Some(delivery) = deliveries.next().await {
            let result = match delivery {
                // A new subscription repeats what was delivered after `from`.
                Ok(Delivery::Transaction(transaction)) if Some(transaction.index) <= checked => Ok(()),
                Ok(Delivery::Transaction(transaction)) => {
                    let index = transaction.index;
                    check(transaction).await.map(|()| checked = Some(index))
                }
                Ok(Delivery::UpTo { next, checkpoint }) => {
                    from = next;
                    let is_done = once && next >= checkpoint.checkpoint().size.next_index();
                    if is_done || noted.elapsed() >= INTERVAL {
                        reached(next);
                        noted = Instant::now();
                    }
                    if is_done {
                        return Ok(());
                    }
                    Ok(())
                }
                Err(error) => Err(error.into()),
            };
            match result {
                Err(FollowError::Client(Error::Unavailable { .. })) if !once => break,
                Err(FollowError::Client(error)) if error.is_dropped() => {
                    reached(from);
                    return Ok(());
                }
                result => result?,
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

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
    check_transactions(ledger, from, once, reached, |transaction| async move {
        for put in &transaction.operations {
            if put.kind == OpKind::Put && put.value.is_none() {
                check_erased(ledger, transaction.index, put).await?;
            }
        }
        Ok(())
    })
    .await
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

/// The checks that keep a bookmark.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Check {
    Values,
    Signatures,
    Sigstore,
}

pub(crate) struct Bookmark(PathBuf);

impl Bookmark {
    pub(crate) fn of(directory: &Path, ledger: &LedgerName, check: Check) -> Self {
        let extension = match check {
            Check::Values => "values",
            Check::Signatures => "signatures",
            Check::Sigstore => "sigstore",
        };
        Self(directory.join(format!("{ledger}.{extension}")))
    }

    pub(crate) fn read(&self) -> LogIndex {
        LogIndex::new(fs::read_to_string(&self.0).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0))
    }

    pub(crate) fn write(&self, next: LogIndex) -> Result<(), FileError> {
        write_atomically(&self.0, format!("{next}\n").as_bytes())
    }
}

/// Moves every bookmark of a ledger back to `next` if it is further.
pub(crate) fn rewind(directory: &Path, ledger: &LedgerName, next: LogIndex) -> Result<(), FileError> {
    let all = [Check::Values, Check::Signatures, Check::Sigstore]
        .map(|check| Bookmark::of(directory, ledger, check));
    all.iter().filter(|bookmark| bookmark.read() > next).try_for_each(|bookmark| bookmark.write(next))
}
