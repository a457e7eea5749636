//! The pass of a [scrub](super::scrub) that compares a ledger's contents with its log.
//!
//! Values and meta must match their digests. An erased value must have its erase operation, and what an erase operation names must
//! be erased. That the log itself is well-formed is left to another pass.

use quorate_core::{
    entry::{Leaf, OpKind, Operation, TransactionLeaf, meta_digest},
    position::LogIndex,
};

use super::{
    contents::{StoredContent, StoredMeta, TransactionContents},
    leaf_chunks::LogRecord,
    ledger::LedgerView,
};
use crate::faults::StoreFault;

/// Calls `step` after each leaf.
pub(super) fn contents(
    view: &LedgerView,
    step: &mut dyn FnMut() -> Result<(), StoreFault>,
) -> Result<(), StoreFault> {
    let mut stored = view.all_contents()?;
    for record in view.records(LogIndex::new(0))? {
        let record = record?;
        let leaf = Leaf::decode(&record.leaf).map_err(|error| view.damaged_leaf(record.index, error))?;
        if let Leaf::Transaction(leaf) = leaf {
            transaction(view, &record, &leaf, &stored.take(record.index, record.operations.len())?)?;
        }
        step()?;
    }
    match stored.peek()? {
        Some(index) => Err(view.damaged_leaf(index, "there are contents of what is no transaction")),
        None => Ok(()),
    }
}

fn transaction(
    view: &LedgerView,
    record: &LogRecord,
    leaf: &TransactionLeaf,
    contents: &TransactionContents,
) -> Result<(), StoreFault> {
    let index = record.index;
    let StoredMeta::Present { meta, salt } = &contents.meta else {
        return Err(view.damaged_leaf(index, "the meta is gone and nothing erased it"));
    };
    let salt = salt.as_ref().try_into().map_err(|error| view.damaged_leaf(index, error))?;
    if meta_digest(&salt, meta) != leaf.meta_digest {
        return Err(view.damaged_leaf(index, "the meta does not have the leaf's meta_digest"));
    }
    for (bytes, content) in record.operations.iter().zip(&contents.operations) {
        let operation = Operation::decode(bytes).map_err(|error| view.damaged_leaf(index, error))?;
        if !fits(view, index, &operation, content)? {
            let (kind, key) = (operation.kind, hex::encode(&operation.key));
            return Err(
                view.damaged_leaf(index, format!("the contents of the {kind} of key {key} do not fit it"))
            );
        }
    }
    Ok(())
}

/// Whether what is stored of an operation's contents fits the operation.
fn fits(
    view: &LedgerView,
    index: LogIndex,
    operation: &Operation,
    content: &StoredContent,
) -> Result<bool, StoreFault> {
    match (operation.kind, content) {
        (OpKind::Put, StoredContent::Present(content)) => {
            let salt = content.salt.as_ref().try_into().map_err(|error| view.damaged_leaf(index, error))?;
            Ok(operation.wrote(&salt, &content.attributes, &content.value))
        }
        (OpKind::Put, StoredContent::Erased { by }) => erases(view, *by, index, &operation.key),
        (OpKind::Delete, StoredContent::Nothing) => Ok(true),
        (OpKind::Erase, StoredContent::Nothing) => is_erased(view, operation),
        _ => Ok(false),
    }
}

/// Whether the transaction at `by` erases what the one at `index` wrote to `key`.
fn erases(view: &LedgerView, by: LogIndex, index: LogIndex, key: &[u8]) -> Result<bool, StoreFault> {
    let Some(record) = view.record(by)? else {
        return Ok(false);
    };
    let operations = record.operations.iter().filter_map(|operation| Operation::decode(operation).ok());
    let mut erases = operations.filter(|op| op.kind == OpKind::Erase && op.key == key);
    Ok(erases.any(|op| op.prev_index == Some(index)))
}

/// Whether what an erase operation names is gone.
fn is_erased(view: &LedgerView, erase: &Operation) -> Result<bool, StoreFault> {
    let Some(index) = erase.prev_index else {
        return Ok(false);
    };
    let written = view.revision_index(&erase.key, erase.revision)?;
    let (_, at, part) = view.part_of_write(index, &erase.key)?;
    let gone = !matches!(part.slots.get(at), Some(StoredContent::Present(_)));
    Ok(gone && written == Some(index))
}
