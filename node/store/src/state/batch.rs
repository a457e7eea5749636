//! Turns the effects of a block into rows of one batch.

use std::collections::BTreeMap;

use quorate_core::{
    entry::{OpKind, Operation},
    hash::Hash,
    position::{LogIndex, Revision, TreeSize},
};
use quorate_ledger::effects::{BucketSummary, LedgerEffects, NewRequest, TransactionRecord};

use super::{
    contents::{self, Part, StoredContent, StoredMeta, TransactionContents},
    database::{Batch, Database},
    erased,
    leaf_chunks::ChunkWriter,
    ledger::LedgerView,
    meta,
    options::Table,
    rows::{self, operation_parts},
    tiles::Edge,
};
use crate::faults::StoreFault;

/// Adds all rows of what a block changed in one ledger, and brings its `edge` up to date. `before` is the ledger before
/// the block, `None` for a new one. `missing` says what to do about contents that are missing although this block does
/// not erase them; `entry` is the Raft entry of the block.
pub(crate) fn put_ledger(
    batch: &mut Batch<'_>,
    database: &Database,
    before: Option<&LedgerView>,
    effects: &LedgerEffects,
    edge: &mut Edge,
    missing: Missing,
    entry: u64,
) -> Result<(), StoreFault> {
    let commit = check_shape(effects)?;
    let size_before = before.map_or(TreeSize::ZERO, LedgerView::size);
    if size_before.next_index() != effects.first_index {
        return Err(unfit(
            effects,
            format!("a first leaf {} behind size {size_before}", effects.first_index),
        ));
    }
    let erasures = Erasures::of(effects, missing)?;
    put_log(batch, effects, commit, &erasures)?;
    if !effects.erased.is_empty() {
        let before = before.ok_or_else(|| unfit(effects, "an erasure in a ledger that is being born"))?;
        erased_parts(before, effects)?.put(batch)?;
    }
    for (written, key) in erasures.operations.keys() {
        erased::list(batch, effects.id(), *written, key, entry)?;
    }
    put_state(batch, effects)?;
    put_requests(batch, database, effects)?;
    let mut nodes = effects.node_hashes.iter().copied();
    for (position, hash) in (effects.first_index.get()..).zip(&effects.leaf_hashes) {
        edge.push(effects.id(), TreeSize::new(position), *hash, &mut nodes, batch)?;
    }
    batch.put(Table::Meta, &rows::head(effects.id()), &meta::encode_head(&effects.head))
}

/// About how many bytes of a batch these changes take: a batch that has to grow is copied each time.
pub(crate) fn weight(effects: &LedgerEffects) -> usize {
    let operations = |transaction: &TransactionRecord| -> usize {
        // In its chunk, and as a newest write with its bucket.
        transaction.operations.iter().map(|operation| 2 * operation.len() + 160).sum()
    };
    let contents = |transaction: &TransactionRecord| -> usize {
        let present = transaction.contents.iter().flatten();
        present.map(|content| content.value.len() + content.attributes.len() + 64).sum()
    };
    effects.transactions.iter().map(|one| operations(one) + contents(one) + one.meta.len() + 512).sum()
}

/// The log index of the commit leaf, if leaves, hashes and head agree.
fn check_shape(effects: &LedgerEffects) -> Result<LogIndex, StoreFault> {
    let transactions = u64::try_from(effects.transactions.len()).map_err(|error| unfit(effects, error))?;
    let commit =
        effects.first_index.checked_add(transactions).ok_or_else(|| unfit(effects, "log index overflow"))?;
    let size = effects.head.frontier.size();
    let (leaves, nodes) = (effects.leaf_hashes.len(), effects.node_hashes.len());
    let completed: usize =
        (effects.first_index.get()..=commit.get()).map(|index| index.trailing_ones() as usize).sum();
    if commit.size_through() != Some(size) || leaves != effects.transactions.len() + 1 || nodes != completed {
        let found = format!(
            "a commit leaf at {commit}, hashes of {leaves} leaves and {nodes} nodes, and a head of size {size}"
        );
        return Err(unfit(effects, found));
    }
    Ok(commit)
}

fn unfit(effects: &LedgerEffects, problem: impl std::fmt::Display) -> StoreFault {
    StoreFault::diverged(
        format!("effects on ledger {}", effects.head.name),
        "leaves that reach its head",
        problem,
    )
}

/// Adds leaves, operations, contents and overwritten revisions.
fn put_log(
    batch: &mut Batch<'_>,
    effects: &LedgerEffects,
    commit: LogIndex,
    erasures: &Erasures<'_>,
) -> Result<(), StoreFault> {
    let ledger = effects.id();
    let too_long = |error| unfit(effects, error);
    let mut chunks = ChunkWriter::new(effects.first_index, commit);
    for (index, transaction) in (effects.first_index.get()..).zip(&effects.transactions) {
        let index = LogIndex::new(index);
        chunks.push(&transaction.leaf, &transaction.operations).map_err(too_long)?;
        let contents = contents_of(effects, index, transaction, erasures)?;
        let value_lens = transaction.operations.iter().map_while(|op| Some(operation_parts(op)?.value_len));
        for (position, row) in
            contents::encode(contents, value_lens).map_err(|error| unfit(effects, error))?
        {
            batch.put(Table::Contents, &rows::contents_part(ledger, index, position), &row)?;
        }
        for operation in &transaction.operations {
            let write = operation_parts(operation)
                .ok_or_else(|| unfit(effects, "an operation that does not decode"))?;
            // The previous write of the key is no longer its newest.
            if let Some(overwritten) =
                write.revision.previous().filter(|revision| *revision >= Revision::FIRST)
                && write.kind.is_write()
            {
                let row = rows::revision(ledger, write.key, overwritten);
                batch.put(Table::Revisions, &row, &write.prev_index.to_be_bytes())?;
            }
        }
    }
    chunks.push(&effects.commit_leaf, &[] as &[&[u8]]).map_err(too_long)?;
    for (first, row) in chunks.finish().map_err(too_long)? {
        batch.put(Table::Blocks, &rows::chunk(ledger, first), &row)?;
    }
    Ok(())
}

/// What to do about a put's contents that are missing although its own block does not erase them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    /// It is a fault: apply has them all.
    Fault,
    /// A later block erases them. Only during an [import](super::import), which checks that this comes true for each.
    ErasedLater,
}

/// Log index of an erase operation that is still to come.
const ERASED_LATER: LogIndex = LogIndex::new(u64::MAX);

/// What is stored of a transaction's contents. A put without contents was erased by its own block or, during an import,
/// by a later one.
fn contents_of(
    effects: &LedgerEffects,
    index: LogIndex,
    transaction: &TransactionRecord,
    erasures: &Erasures<'_>,
) -> Result<TransactionContents, StoreFault> {
    if transaction.contents.len() != transaction.operations.len() {
        let lengths = (transaction.contents.len(), transaction.operations.len());
        return Err(unfit(
            effects,
            format!("{} contents for {} operations at {index}", lengths.0, lengths.1),
        ));
    }
    let slots = transaction.operations.iter().zip(&transaction.contents).map(|(operation, content)| {
        let write =
            operation_parts(operation).ok_or_else(|| unfit(effects, "an operation that does not decode"))?;
        Ok(match (write.kind, content) {
            (OpKind::Put, Some(content)) => StoredContent::Present(content.clone()),
            (OpKind::Put, None) => StoredContent::Erased { by: erasures.by(effects, index, write.key)? },
            (OpKind::Delete | OpKind::Erase, None) => StoredContent::Nothing,
            (kind, Some(_)) => return Err(unfit(effects, format!("contents of a {kind} at {index}"))),
        })
    });
    let operations = slots.collect::<Result<_, _>>()?;
    let meta = StoredMeta::Present { meta: transaction.meta.clone(), salt: transaction.meta_salt.clone() };
    Ok(TransactionContents { meta, operations })
}

/// Rows of contents, by their keys, from which values were removed.
#[derive(Default)]
pub(super) struct ErasedParts(BTreeMap<Vec<u8>, Part>);

impl ErasedParts {
    /// Replaces the value in a slot of a stored part, and returns whether there was one. What is already erased keeps its first
    /// erasure, and a delete has nothing to destroy.
    pub(super) fn erase(
        &mut self,
        (row, slot, stored): (Vec<u8>, usize, Part),
        erased: StoredContent,
    ) -> bool {
        let present = |content: &&mut StoredContent| {
            matches!(content, StoredContent::Present(_) | StoredContent::Erased { by: ERASED_LATER })
        };
        let content = self.0.entry(row).or_insert(stored).slots.get_mut(slot).filter(present);
        content.map(|content| *content = erased).is_some()
    }

    pub(super) fn put(self, batch: &mut Batch<'_>) -> Result<(), StoreFault> {
        for (row, part) in self.0 {
            let bytes = contents::encode_part(&part)
                .map_err(|error| StoreFault::damaged("erased contents", error))?;
            batch.put(Table::Contents, &row, &bytes)?;
        }
        Ok(())
    }
}

/// The contents of earlier blocks without what this block erases.
pub(super) fn erased_parts(before: &LedgerView, effects: &LedgerEffects) -> Result<ErasedParts, StoreFault> {
    let erasures = Erasures::of(effects, Missing::Fault)?;
    let mut parts = ErasedParts::default();
    for erasure in &effects.erased {
        let by = erasures.by(effects, erasure.index, &erasure.key)?;
        parts.erase(before.part_of_write(erasure.index, &erasure.key)?, StoredContent::Erased { by });
    }
    Ok(parts)
}

/// The erase operations of a block.
struct Erasures<'e> {
    /// Log index and key of what is erased → log index of the first operation that erases it.
    operations: BTreeMap<(LogIndex, &'e [u8]), LogIndex>,
    missing: Missing,
}

impl<'e> Erasures<'e> {
    fn of(effects: &'e LedgerEffects, missing: Missing) -> Result<Self, StoreFault> {
        let mut erasures = BTreeMap::new();
        for (index, transaction) in (effects.first_index.get()..).zip(&effects.transactions) {
            for operation in &transaction.operations {
                let erase = operation_parts(operation)
                    .ok_or_else(|| unfit(effects, "an operation that does not decode"))?;
                if erase.kind == OpKind::Erase {
                    erasures.entry((erase.prev_index, erase.key)).or_insert(LogIndex::new(index));
                }
            }
        }
        Ok(Self { operations: erasures, missing })
    }

    fn by(&self, effects: &LedgerEffects, index: LogIndex, key: &[u8]) -> Result<LogIndex, StoreFault> {
        let later = (self.missing == Missing::ErasedLater).then_some(ERASED_LATER);
        let by = self.operations.get(&(index, key)).copied().or(later);
        by.ok_or_else(|| unfit(effects, format!("contents at {index} destroyed without an erase operation")))
    }
}

/// Adds the newest writes of keys, with their positions in their transactions, and the buckets of the state tree.
fn put_state(batch: &mut Batch<'_>, effects: &LedgerEffects) -> Result<(), StoreFault> {
    let ledger = effects.id();
    let mut row_key = rows::ledger(ledger).to_vec();
    for (index, operation) in &effects.state_leaves {
        put_leaf(batch, &mut row_key, *index, &operation.bytes, operation.position)?;
    }
    for change in &effects.buckets {
        row_key.truncate(4);
        row_key.extend_from_slice(&change.first_key);
        match &change.bucket {
            Some(bucket) => put_bucket(batch, &row_key, bucket)?,
            None => batch.delete(Table::Buckets, &row_key)?,
        }
    }
    Ok(())
}

/// Adds a key's newest write, and its position in its transaction. `row_key` must begin with the ledger's prefix; it is
/// a buffer that all rows share.
pub(super) fn put_leaf(
    batch: &mut Batch<'_>,
    row_key: &mut Vec<u8>,
    index: LogIndex,
    operation: &[u8],
    position: u16,
) -> Result<(), StoreFault> {
    let split = operation.split_at_checked(Operation::FIXED_LEN);
    let (fixed, key) = split.ok_or_else(|| {
        StoreFault::damaged("the state of a ledger", "the operation of a newest write does not decode")
    })?;
    let mut row = [0; 10 + Operation::FIXED_LEN];
    row[..8].copy_from_slice(&index.to_be_bytes());
    row[8..10].copy_from_slice(&position.to_be_bytes());
    row[10..].copy_from_slice(fixed);
    row_key.truncate(4);
    row_key.extend_from_slice(key);
    batch.put(Table::Leaves, row_key, &row)
}

pub(super) fn put_bucket(
    batch: &mut Batch<'_>,
    row_key: &[u8],
    bucket: &BucketSummary,
) -> Result<(), StoreFault> {
    let mut row = [0; Hash::LEN + 4];
    row[..Hash::LEN].copy_from_slice(bucket.hash.as_bytes());
    row[Hash::LEN..].copy_from_slice(&bucket.count.to_be_bytes());
    batch.put(Table::Buckets, row_key, &row)
}

/// Adds the known requests. If a request id is used again after its `not_after`, its row gets one more entry after the
/// older ones, so that each view finds the entry that was newest for it.
fn put_requests(
    batch: &mut Batch<'_>,
    database: &Database,
    effects: &LedgerEffects,
) -> Result<(), StoreFault> {
    for NewRequest { id, known, again } in &effects.requests {
        let key = rows::request(effects.id(), id);
        let earlier = if *again { database.get(Table::Requests, &key)? } else { None };
        let mut row = earlier.map_or_else(Vec::new, |row| row.to_vec());
        row.extend_from_slice([known.index.to_be_bytes(), known.not_after.to_be_bytes()].as_flattened());
        batch.put(Table::Requests, &key, &row)?;
    }
    Ok(())
}
