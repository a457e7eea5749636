//! Recognises a request that is repeated with its idempotency key.
//!
//! A repetition writes nothing. Its result is derived from the ledger as it was before the first request, so later writes, such as
//! an untrust, do not change it.

use std::collections::BTreeMap;

use quorate_client::{
    Committed, Error as ClientError, LogIndex, OpKind, Precondition, PutOptions, Transaction, TransactionId,
    TransactionRecord,
};
use quorate_core::hash::sha256;
use quorate_verdict::rule::Slot;

use super::change::Draft;
use super::handle::Notary;
use crate::error::Error;

/// The key of the transaction that begins with the artifact at this position. An operation can take several transactions.
pub(super) fn transaction_key(key: &[u8], position: usize) -> Vec<u8> {
    match position {
        0 => key.to_vec(),
        _ => sha256(&[format!("artifact {position}\n").as_bytes(), key]).as_bytes().to_vec(),
    }
}

impl Notary {
    /// A notary that reads the ledger as it was just before a transaction; `None` if it was empty.
    pub(super) fn before(&self, index: LogIndex) -> Option<Self> {
        Some(self.clone().with_read_options(self.read_options.at(index.previous()?)))
    }

    /// The transaction that the caller has committed with this key, unless the cluster has forgotten it.
    pub(super) async fn committed_with(&self, key: &[u8]) -> Result<Option<LogIndex>, Error> {
        let request = TransactionId::Request { author: None, idempotency_key: key.to_vec() };
        match self.ledger.transaction_without_values(request).await {
            Ok((transaction, _)) => Ok(Some(transaction.index)),
            Err(ClientError::NotFound { .. }) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Sends the transaction at `index` again to get its result, and gives `draft` its writes. Returns `None` if it has other
    /// records than `draft`, or if the cluster has forgotten its key.
    pub(super) async fn resend(
        &self,
        index: LogIndex,
        key: &[u8],
        draft: &mut Draft,
    ) -> Result<Option<Committed>, Error> {
        let Some((transaction, written)) = rebuild(self.ledger.transaction(index).await?) else {
            return Ok(None);
        };
        let is_record = |(slot, _): &(&Slot, &Vec<u8>)| matches!(slot, Slot::Record(_));
        if !written.iter().filter(is_record).eq(draft.writes.iter().filter(is_record)) {
            return Ok(None);
        }
        draft.writes = written;
        match self.ledger.commit(transaction.idempotency_key(key)).await {
            Err(ClientError::Rejected(rejection)) if rejection.precondition.is_some() => Ok(None),
            result => Ok(Some(result?)),
        }
    }
}

/// The request that a transaction came from, and the values that it wrote. Returns `None` if one of them was erased.
#[expect(clippy::disallowed_methods, reason = "the keys are those of a transaction that is in the ledger")]
fn rebuild(first: TransactionRecord) -> Option<(Transaction, BTreeMap<Slot, Vec<u8>>)> {
    // The cluster recognises a key before it tests preconditions. This one is false, so a request whose key has just been forgotten
    // cannot be executed again and overwrite a newer untrust.
    let never_written = Precondition::RevisionEquals(first.operations.first()?.key.clone(), None);
    let mut transaction = Transaction::new().precondition(never_written);
    let mut written = BTreeMap::new();
    for operation in first.operations {
        if operation.kind == OpKind::Delete {
            transaction = transaction.delete(operation.key);
            continue;
        }
        let value = operation.value?;
        let mut options = PutOptions::new();
        if let Some(content_type) = value.content_type() {
            options = options.content_type(content_type);
        }
        if let Some(mark) = value.mark() {
            options = options.mark(mark);
        }
        if value.is_amendment() {
            options = options.amendment();
        }
        let slot = str::from_utf8(&operation.key).ok().and_then(Slot::parse);
        written.extend(slot.map(|slot| (slot, value.value.to_vec())));
        transaction = transaction.put_with(operation.key, value.value, options);
    }
    Some((transaction, written))
}
