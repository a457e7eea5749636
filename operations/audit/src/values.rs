//! The values of a ledger: each write shows what it wrote, or it is proven who erased it.
//!
//! The client compares each value with the digest in the log. A value that is missing is asked for again: the answer must prove
//! an erase operation. Anything else, the value itself included, means that a replica withheld it.

use quorate_client::{Ledger, LogIndex, OperationRecord, ReadOptions};
use quorate_core::entry::OpKind;

use crate::finding::Finding;
use crate::follow::FollowError;
use crate::transactions::check_transactions;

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
