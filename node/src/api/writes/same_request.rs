//! Whether a request whose idempotency key is known asks for what was committed under that key.
//!
//! Contract: keys, values, attributes and expiry are compared, in the order of the writes. Salts are not: a program that was
//! started again draws new ones, and without the salt the digests in the log compare nothing. So values are compared where
//! they are stored, expired ones too. Of an erased value only the length is left. Preconditions are not in the log.

use std::sync::Arc;

use quorate_core::{
    entry::{OpKind, Operation},
    position::{LogIndex, Micros},
};
use quorate_ledger::block::Write;

use crate::{
    api::{
        errors::{Problem, key_reused},
        interface::blocking,
        log::proofs::misplaced,
    },
    store::state::{LedgerView, StoredContent},
};

/// Refuses writes that are not those of the transaction at `index`.
pub(in crate::api) async fn check(
    ledger: &Arc<LedgerView>,
    index: LogIndex,
    writes: Vec<Write>,
) -> Result<(), Problem> {
    let view = Arc::clone(ledger);
    match blocking(move || is_same(&view, index, &writes)).await? {
        true => Ok(()),
        false => Err(key_reused(index).into()),
    }
}

fn is_same(ledger: &LedgerView, index: LogIndex, writes: &[Write]) -> Result<bool, Problem> {
    let gone = || misplaced(index, "the transaction of a known request has to be here");
    let operations = ledger.record(index)?.ok_or_else(gone)?.operations;
    if operations.len() != writes.len() {
        return Ok(false);
    }
    let contents = ledger.contents(index)?.ok_or_else(gone)?.operations;
    for ((write, operation), content) in writes.iter().zip(&operations).zip(&contents) {
        let operation = Operation::decode(operation).map_err(|error| misplaced(index, error))?;
        if !did(&operation, content, write) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether an operation did what a write asks for.
fn did(operation: &Operation, content: &StoredContent, write: &Write) -> bool {
    let Some(put) = &write.put else {
        let kind = if write.erase.is_some() { OpKind::Erase } else { OpKind::Delete };
        let names_it = write.erase.is_none_or(|revision| operation.revision.get() == revision);
        return operation.kind == kind && operation.key == write.key && names_it;
    };
    operation.kind == OpKind::Put
        && operation.key == write.key
        && operation.expires_at.map_or(0, Micros::get) == put.expires_at
        && match content {
            StoredContent::Present(content) => {
                content.value == put.value && content.attributes == put.attributes
            }
            StoredContent::Erased { .. } | StoredContent::ErasedInTrail => {
                u32::try_from(put.value.len()) == Ok(operation.value_len)
            }
            StoredContent::Nothing => false,
        }
}
