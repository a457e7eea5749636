//! The pass of a [scrub](super::scrub) that compares a ledger's contents with its log.
//!
//! Values and meta must match their digests. An erased value must have its erase operation, here or in the control ledger of its trail, and
//! what an erase operation names must be erased. That the log itself is well-formed is left to another pass.

use std::collections::BTreeMap;

use quorate_core::{
    entry::{Leaf, OpKind, Operation, Salt, TransactionLeaf, meta_digest},
    position::LogIndex,
    trail::StandIn,
};

use quorate_ledger::{effects::Content, lanes::Lanes, log_hashes::value_digests};

use super::{
    contents::{StoredContent, StoredMeta, TransactionContents},
    leaf_chunks::LogRecord,
    ledger::LedgerView,
};
use crate::faults::StoreFault;

/// Values are hashed together, which is quicker in lanes, once there are so many, or so many bytes.
const VALUES_TOGETHER: usize = 64;
const BYTES_TOGETHER: usize = 1 << 20;

/// Puts whose values are not hashed yet.
#[derive(Default)]
struct Unhashed {
    puts: Vec<(LogIndex, Operation, Content)>,
    bytes: usize,
}

impl Unhashed {
    fn push(&mut self, view: &LedgerView, put: (LogIndex, Operation, Content)) -> Result<(), StoreFault> {
        self.bytes += put.2.value.len();
        self.puts.push(put);
        if self.puts.len() < VALUES_TOGETHER && self.bytes < BYTES_TOGETHER {
            Ok(())
        } else {
            self.check(view)
        }
    }

    fn check(&mut self, view: &LedgerView) -> Result<(), StoreFault> {
        let digests = value_digests(Lanes::if_quicker(), self.puts.iter().map(|(.., content)| content));
        self.bytes = 0;
        for ((index, put, content), digest) in self.puts.drain(..).zip(digests) {
            // The digest does not say where the salt ends.
            let has_lengths = content.salt.len() == size_of::<Salt>()
                && u32::try_from(content.value.len()) == Ok(put.value_len);
            if !has_lengths || digest != put.value_digest {
                return Err(unfit(view, index, &put));
            }
        }
        Ok(())
    }
}

/// Calls `step` after each leaf. `stand_ins` are the erased ones, if the ledger was rotated.
pub(super) fn contents(
    view: &LedgerView,
    stand_ins: Option<&BTreeMap<StandIn, LogIndex>>,
    step: &mut dyn FnMut() -> Result<(), StoreFault>,
) -> Result<(), StoreFault> {
    let (mut stored, mut unhashed) = (view.all_contents()?, Unhashed::default());
    for record in view.records(LogIndex::new(0))? {
        let record = record?;
        let leaf = Leaf::decode(&record.leaf).map_err(|error| view.damaged_leaf(record.index, error))?;
        if let Leaf::Transaction(leaf) = leaf {
            let contents = stored.take(record.index, record.operations.len())?;
            transaction(view, stand_ins, &record, &leaf, contents, &mut unhashed)?;
        }
        step()?;
    }
    unhashed.check(view)?;
    match stored.peek()? {
        Some(index) => Err(view.damaged_leaf(index, "there are contents of what is no transaction")),
        None => Ok(()),
    }
}

fn transaction(
    view: &LedgerView,
    stand_ins: Option<&BTreeMap<StandIn, LogIndex>>,
    record: &LogRecord,
    leaf: &TransactionLeaf,
    contents: TransactionContents,
    unhashed: &mut Unhashed,
) -> Result<(), StoreFault> {
    let index = record.index;
    let StoredMeta::Present { meta, salt } = &contents.meta else {
        return Err(view.damaged_leaf(index, "the meta is gone and nothing erased it"));
    };
    let salt = salt.as_ref().try_into().map_err(|error| view.damaged_leaf(index, error))?;
    if meta_digest(&salt, meta) != leaf.meta_digest {
        return Err(view.damaged_leaf(index, "the meta does not have the leaf's meta_digest"));
    }
    for (position, (bytes, content)) in (0..).zip(record.operations.iter().zip(contents.operations)) {
        let operation = Operation::decode(bytes).map_err(|error| view.damaged_leaf(index, error))?;
        let fits = match (operation.kind, content) {
            (OpKind::Put, StoredContent::Present(content)) => {
                unhashed.push(view, (index, operation, content))?;
                continue;
            }
            (OpKind::Put, StoredContent::Erased { by }) => erases(view, by, index, &operation.key)?,
            (OpKind::Put, StoredContent::ErasedInTrail) => stand_ins.is_some_and(|erased| {
                let ledger = view.head().name.as_str();
                erased.contains_key(&StandIn::new(
                    ledger,
                    index,
                    position,
                    &operation.key,
                    &operation.value_digest,
                ))
            }),
            (OpKind::Delete, StoredContent::Nothing) => true,
            (OpKind::Erase, StoredContent::Nothing) => is_erased(view, &operation)?,
            _ => false,
        };
        if !fits {
            return Err(unfit(view, index, &operation));
        }
    }
    Ok(())
}

fn unfit(view: &LedgerView, index: LogIndex, operation: &Operation) -> StoreFault {
    let (kind, key) = (operation.kind, hex::encode(&operation.key));
    view.damaged_leaf(index, format!("the contents of the {kind} of key {key} do not fit it"))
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
