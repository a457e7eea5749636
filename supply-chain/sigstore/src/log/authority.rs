//! Whether the author of a value was entitled to write it (`docs/reference/formats.md`, "Marks").
//!
//! Readers do not verify an entry's signature again, and `sigstore create` hands out the key that the descriptor names. Both would let
//! a `writer` confer trust, so the descriptor and the head of every batch count only from an author who may approve.

use quorate_client::{Authority, Ledger, Mark, PutOptions, ReadOptions, TransactionRecord, Value};
use quorate_keys::Key;

use crate::error::Error;

/// The options of a put that confers trust.
pub(super) fn approval() -> PutOptions {
    PutOptions::new().mark(Mark::Approval)
}

/// Only a value without a mark costs a read.
pub(super) async fn read(ledger: &Ledger, value: &Value) -> Result<Authority, Error> {
    match value.mark() {
        Some(mark) => Ok(mark.authority()),
        None => {
            let (_, attribution) =
                Box::pin(ledger.attributed_transaction(value.index, false, ReadOptions::new())).await?;
            Ok(attribution.unmarked_authority())
        }
    }
}

/// The authority of a value that this transaction wrote.
pub(super) fn within(transaction: &TransactionRecord, value: &Value) -> Result<Authority, Error> {
    let authority = value.mark().map(Mark::authority).or(transaction.unmarked_authority);
    authority
        .ok_or_else(|| Error::Damaged(format!("transaction {} came without its metadata", transaction.index)))
}

pub(super) fn require_approver(key: &Key, authority: Authority) -> Result<(), Error> {
    if authority < Authority::Approve {
        return Err(Error::Damaged(format!("{key} was written without the role builder or notary")));
    }
    Ok(())
}
