//! Checkpoints with what belongs to them: the certified note, the commit leaf with its inclusion path, and
//! the consistency proof from the checkpoint that the client trusts.

use std::{collections::BTreeMap, sync::Mutex};

use quorate_core::{
    answer::LeafProof,
    hash::Hash,
    position::{LogIndex, TreeSize},
};
use quorate_ledger::view::LedgerId;
use quorate_proto::convert::CheckpointParts;

use super::{
    errors::Problem,
    interface::{Api, Deadline},
    proofs::{leaf, misplaced},
    validation::CheckpointOptions,
};
use crate::{
    signer::{CosignedNote, Requirement},
    store::state::LedgerView,
    sync::lock,
};

/// How many proofs of one kind are remembered.
const MAX_RECENT: usize = 1_024;

/// Age at which signatures are renewed, seconds.
const OLD_S: u64 = 10;

/// What the answers under one checkpoint have in common. It never changes, since history only grows.
#[derive(Default)]
pub(super) struct RecentProofs {
    /// By size: the root, and the commit leaf with its inclusion path.
    checkpoints: Recent<TreeSize, (Hash, LeafProof)>,
    /// By the smaller size and the larger.
    consistency: Recent<(TreeSize, TreeSize), Vec<Hash>>,
}

type Recent<K, V> = Mutex<BTreeMap<(LedgerId, K), V>>;

impl RecentProofs {
    /// The root of a size, and its commit leaf with the inclusion path.
    fn checkpoint(&self, ledger: &LedgerView, size: TreeSize) -> Result<(Hash, LeafProof), Problem> {
        remembered(&self.checkpoints, (ledger.id(), size), || {
            let index =
                size.last_index().ok_or_else(|| misplaced(LogIndex::default(), "a checkpoint has leaves"))?;
            let commit = leaf(ledger, index, size)?;
            Ok((root_of(ledger, size)?, commit))
        })
    }

    /// The consistency proof from the smaller of the two sizes to the larger; both are within the view. Empty if
    /// they are equal or the client trusts no checkpoint yet.
    fn consistency(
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

impl Api {
    /// The checkpoint at a size, once it is certified. The view must have a checkpoint at that size.
    pub(super) async fn checkpoint_proof(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
        wanted: CheckpointOptions,
        deadline: &Deadline,
    ) -> Result<CheckpointParts, Problem> {
        let (root, commit) = self.0.recent_proofs.checkpoint(ledger, size)?;
        let consistency = self.0.recent_proofs.consistency(ledger, wanted.trusted, size)?;
        let certified = self.certified(ledger, size, root, wanted.need, deadline).await?;
        Ok(CheckpointParts { note: certified.note.as_ref().to_owned(), commit, consistency })
    }

    /// The certified note of a size. If its signatures are old and the size is the newest, it is signed again
    /// first.
    async fn certified(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
        root: Hash,
        need: Requirement,
        deadline: &Deadline,
    ) -> Result<CosignedNote, Problem> {
        let name = &ledger.head().name;
        let wait = || self.backend().certified(name, size, root, need, deadline.patience());
        let certified = wait().await?;
        let enough = need.enough(self.backend().majority());
        let oldest = certified.times.get(enough.saturating_sub(1)).copied().unwrap_or(u64::MAX);
        let is_old = self.parts().node.clock.now().as_secs().saturating_sub(oldest) > OLD_S;
        if !is_old || size < self.backend().certified_size(name) {
            return Ok(certified);
        }
        self.renew(name).await;
        Ok(wait().await.unwrap_or(certified))
    }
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
