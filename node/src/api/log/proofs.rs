//! The parts that answers are made of, from one view of one ledger: transactions, contents, leaves, paths.
//!
//! Contract: indexes and sizes that are passed in must be within the view.
//!
//! What the answers under one checkpoint have in common is computed once. It never changes, since history only grows.

use std::{collections::BTreeMap, sync::Mutex};

use quorate_core::{
    answer::{Contents, LeafProof, Meta, RevealedOperation, TransactionProof},
    entry::{Leaf, Salt},
    hash::Hash,
    position::{LogIndex, Micros, TreeSize},
};
use quorate_ledger::{effects::Content, view::LedgerId};

use crate::{
    api::errors::Problem,
    store::{
        faults::StoreFault,
        state::{LedgerView, LogRecord, StoredMeta},
    },
    sync::lock,
};

pub(crate) fn record(ledger: &LedgerView, index: LogIndex) -> Result<LogRecord, Problem> {
    Ok(ledger.record(index)?.ok_or_else(|| misplaced(index, "a leaf has to be here"))?)
}

/// The transaction at `index` with its meta and all its operations, and without contents or paths. `None` if the leaf there is of
/// another kind.
pub(crate) fn transaction(ledger: &LedgerView, index: LogIndex) -> Result<Option<TransactionProof>, Problem> {
    let LogRecord { leaf, operations, .. } = record(ledger, index)?;
    if operations.is_empty() {
        return Ok(None);
    }
    let reveal =
        |(operation, position)| RevealedOperation { operation, position, path: Vec::new(), contents: None };
    let operations = operations.into_iter().zip(0..).map(reveal).collect();
    Ok(Some(TransactionProof { index, leaf, path: Vec::new(), operations, meta: meta(ledger, index)? }))
}

/// Checks that a view contains the erasure at `by`. Contents are read as they are now, so it may be newer.
pub(crate) fn check_erasure(ledger: &LedgerView, by: LogIndex) -> Result<(), Problem> {
    if ledger.size().contains(by) { Ok(()) } else { Err(Problem::Outdated) }
}

/// The meta of the transaction at `index`; `None` if it was erased.
pub(crate) fn meta(ledger: &LedgerView, index: LogIndex) -> Result<Option<Meta>, Problem> {
    shown_meta(ledger.meta(index)?, index)
}

/// Stored meta for an answer; `None` if it was erased.
pub(crate) fn shown_meta(stored: StoredMeta, index: LogIndex) -> Result<Option<Meta>, Problem> {
    Ok(match stored {
        StoredMeta::Present { meta, salt } => {
            Some(Meta { salt: fixed_salt(&salt, index)?, bytes: meta.to_vec() })
        }
        StoredMeta::Erased { .. } => None,
    })
}

/// Stored contents for an answer.
pub(crate) fn contents(content: Content, index: LogIndex) -> Result<Contents, Problem> {
    Ok(Contents {
        salt: fixed_salt(&content.salt, index)?,
        attributes: content.attributes.into(),
        value: content.value.into(),
    })
}

fn fixed_salt(salt: &[u8], index: LogIndex) -> Result<Salt, Problem> {
    salt.try_into().map_err(|_| Problem::Fault(misplaced(index, "a salt has to have 16 bytes")))
}

/// The inclusion path of a leaf under a size; both are within the view.
pub(crate) fn path(ledger: &LedgerView, index: LogIndex, size: TreeSize) -> Result<Vec<Hash>, Problem> {
    let path = ledger.inclusion_path(index, size)?;
    path.ok_or_else(|| Problem::Fault(misplaced(index, format!("it has to be in the tree of size {size}"))))
}

/// The leaf at `index` and its path under `size`; both are within the view.
pub(crate) fn leaf(ledger: &LedgerView, index: LogIndex, size: TreeSize) -> Result<LeafProof, Problem> {
    let leaf = ledger.leaf(index)?.ok_or_else(|| misplaced(index, "a leaf has to be here"))?;
    Ok(LeafProof { leaf, path: path(ledger, index, size)? })
}

/// The log root at a size within the view.
pub(crate) fn root_of(ledger: &LedgerView, size: TreeSize) -> Result<Hash, Problem> {
    if size == ledger.size() {
        return Ok(ledger.head().frontier.root());
    }
    let root = ledger.root_at(size)?;
    root.ok_or_else(|| Problem::Fault(misplaced(size.next_index(), "the tree has to be at least this large")))
}

/// The consistency proof between two sizes, which are in order and within the view.
pub(crate) fn consistency_between(
    ledger: &LedgerView,
    old: TreeSize,
    new: TreeSize,
) -> Result<Vec<Hash>, Problem> {
    let path = ledger.consistency_path(old, new)?;
    path.ok_or_else(|| Problem::Fault(misplaced(new.next_index(), "the tree has to be at least this large")))
}

/// The time of the leaf at `index`, by which a read as of that index judges expiry.
pub(crate) fn time_of(ledger: &LedgerView, index: LogIndex) -> Result<Micros, Problem> {
    let leaf = ledger.leaf(index)?.ok_or_else(|| misplaced(index, "a leaf has to be here"))?;
    match Leaf::decode(&leaf) {
        Ok(Leaf::Transaction(leaf)) => Ok(leaf.time),
        Ok(Leaf::Commit(leaf)) => Ok(leaf.time),
        Ok(Leaf::Opaque(_)) => Err(misplaced(index, "a leaf of a known kind has to be here").into()),
        Err(error) => Err(misplaced(index, error).into()),
    }
}

/// A fault: the store contradicts itself at a log index.
pub(crate) fn misplaced(index: LogIndex, problem: impl std::fmt::Display) -> StoreFault {
    StoreFault::damaged(format!("the log at index {index}"), problem)
}

/// How many proofs of one kind are remembered.
const MAX_RECENT: usize = 1_024;

#[derive(Default)]
pub(in crate::api) struct RecentProofs {
    /// By size: the root, and the commit leaf with its inclusion path.
    checkpoints: Recent<TreeSize, (Hash, LeafProof)>,
    /// By the smaller size and the larger.
    consistency: Recent<(TreeSize, TreeSize), Vec<Hash>>,
}

type Recent<K, V> = Mutex<BTreeMap<(LedgerId, K), V>>;

impl RecentProofs {
    /// The root of a size, and its commit leaf with the inclusion path.
    pub(in crate::api) fn checkpoint(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
    ) -> Result<(Hash, LeafProof), Problem> {
        remembered(&self.checkpoints, (ledger.id(), size), || {
            let index =
                size.last_index().ok_or_else(|| misplaced(LogIndex::default(), "a checkpoint has leaves"))?;
            let commit = leaf(ledger, index, size)?;
            Ok((root_of(ledger, size)?, commit))
        })
    }

    /// The consistency proof from the smaller of the two sizes to the larger; both are within the view. Empty if
    /// they are equal or the client trusts no checkpoint yet.
    pub(in crate::api) fn consistency(
        &self,
        ledger: &LedgerView,
        trusted: TreeSize,
        size: TreeSize,
    ) -> Result<Vec<Hash>, Problem> {
        if trusted == TreeSize::ZERO || trusted == size {
            return Ok(Vec::new());
        }
        let (old, new) = (trusted.min(size), trusted.max(size));
        remembered(&self.consistency, (ledger.id(), (old, new)), || consistency_between(ledger, old, new))
    }
}

/// Makes a value only if it is not there, and without holding the lock: that may read from the disk.
fn remembered<K: Ord, V: Clone>(
    recent: &Recent<K, V>,
    key: (LedgerId, K),
    make: impl FnOnce() -> Result<V, Problem>,
) -> Result<V, Problem> {
    if let Some(value) = lock(recent).get(&key) {
        return Ok(value.clone());
    }
    let value = make()?;
    let mut recent = lock(recent);
    if recent.len() >= MAX_RECENT {
        recent.clear();
    }
    recent.insert(key, value.clone());
    Ok(value)
}
