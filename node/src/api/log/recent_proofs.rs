//! What the answers under one checkpoint have in common is computed once. It never changes, since history only grows.

use std::{collections::BTreeMap, sync::Mutex};

use quorate_core::{
    answer::LeafProof,
    hash::Hash,
    position::{LogIndex, TreeSize},
};
use quorate_ledger::view::LedgerId;

use super::proofs::{consistency_between, leaf, misplaced, root_of};
use crate::{api::errors::Problem, store::state::LedgerView, sync::lock};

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
