//! Checkpoints with what belongs to them: the certified note, the commit leaf with its inclusion path, and
//! the consistency proof from the checkpoint that the client trusts.
//!
//! A caller is referred from a checkpoint that lacks cosignatures to the next one that has them.
//! A skipped checkpoint cannot be signed later, because a smaller size with a later time is evidence of a rollback.

use quorate_core::{hash::Hash, position::TreeSize};
use quorate_proto::{
    convert::{self, CheckpointParts},
    v1::ErrorDetail,
};

use crate::{
    api::{
        errors::{Problem, Reason},
        interface::{Api, Deadline},
        validation::CheckpointOptions,
    },
    signer::{CosignedNote, Requirement},
    store::{faults::StoreFault, state::LedgerView},
};

/// Age at which signatures are renewed, seconds.
const OLD_S: u64 = 10;

impl Api {
    /// The checkpoint at a size, once it is certified. The view must have a checkpoint at that size.
    pub(in crate::api) async fn checkpoint_proof(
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
        let now = self.parts().node.clock.agreed().as_secs();
        // If the signatures of a recent block look old, a cosigner's clock is wrong. Writes must not wait because of that.
        let is_recent = now.checked_sub(ledger.head().time.as_secs()).is_some_and(|age| age <= OLD_S);
        let is_old = !is_recent && certified.age_s(enough, now).is_none_or(|age| age > OLD_S);
        if !is_old || size < self.backend().certified_size(name) {
            return Ok(certified);
        }
        self.backend().refresh(name, need).await;
        Ok(wait().await.unwrap_or(certified))
    }
}

/// The most stored checkpoints that one call examines.
const SEARCHED: usize = 256;

impl Api {
    /// Adds the next certified checkpoint to a `not_certified` refusal of `size`.
    pub(super) fn with_next_certified(
        &self,
        problem: Problem,
        ledger: &LedgerView,
        size: TreeSize,
        need: Requirement,
    ) -> Problem {
        let Problem::Refused(status) = &problem else { return problem };
        if convert::detail(status).is_none_or(|detail| detail.reason != Reason::NotCertified.row().0) {
            return problem;
        }
        match self.next_certified(ledger, size, need) {
            Ok(Some(next)) => {
                let message = format!("{}; the next certified checkpoint has size {next}", status.message());
                let detail = ErrorDetail { index: next.get().checked_sub(1), ..ErrorDetail::default() };
                Reason::NotCertified.detailed(message, detail).into()
            }
            Ok(None) => problem,
            Err(fault) => fault.into(),
        }
    }

    fn next_certified(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
        need: Requirement,
    ) -> Result<Option<TreeSize>, StoreFault> {
        let enough = need.enough(self.backend().majority());
        let stored = self.view().cosignatures_from(ledger.id(), size, SEARCHED)?;
        // The cosignatures of witnesses are not stored.
        let certified = stored
            .into_iter()
            .filter(|(_, cosignatures)| need.witnesses == 0 && cosignatures.len() >= enough);
        let newest = self.backend().newest_meeting(&ledger.head().name, need);
        Ok(certified.map(|(size, _)| size).chain([newest]).find(|next| *next > size))
    }
}
