//! The epochs of the cosigner set: how each began, with proof.

use std::sync::Arc;

use quorate_core::{
    position::{Epoch, Revision, TreeSize},
    state_tree::StateLeaf,
};
use quorate_ledger::registry::COSIGNERS_KEY;
use quorate_proto::{reads::Reader, v1};

use super::proofs::misplaced;
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::{Api, Deadline},
        keys::storage::prover,
        validation::CheckpointOptions,
    },
    signer::Requirement,
    store::state::{LedgerView, ReadView},
};

/// Maximum epochs per response.
const MAX_EPOCHS: u32 = 100;

impl Api {
    pub(in crate::api) async fn answer_list_epochs(
        &self,
        request: v1::ListEpochsRequest,
        deadline: Deadline,
    ) -> Result<v1::ListEpochsResponse, Problem> {
        let limit = match request.limit {
            0 => MAX_EPOCHS,
            limit if limit <= MAX_EPOCHS => limit,
            limit => {
                let problem = format_args!("{limit} epochs: at most {MAX_EPOCHS} are returned at once");
                return Err(Reason::LimitTooLarge.of("limit", problem).into());
            }
        };
        self.read_barrier().await?;
        let view = self.view();
        let first = request.from_epoch.max(view.first_epoch()?.get());
        let last = view.cluster().epoch.get().min(first.saturating_add(u64::from(limit)).saturating_sub(1));
        let mut epochs = Vec::new();
        for epoch in first..=last {
            epochs.push(self.epoch_proof(&view, Epoch::new(epoch), &deadline).await?);
        }
        Ok(v1::ListEpochsResponse { epochs, evidence: self.convicted().into_values().collect() })
    }

    async fn epoch_proof(
        &self,
        view: &ReadView,
        epoch: Epoch,
        deadline: &Deadline,
    ) -> Result<v1::EpochProof, Problem> {
        let gone = || misplaced(Default::default(), format!("the set of epoch {epoch} has to be in _system"));
        let system = view.system().ok_or_else(gone)?;
        let write = system.write(COSIGNERS_KEY, Revision::new(epoch.get()))?.ok_or_else(gone)?;
        let Some(start) = view.epoch_start(epoch)? else {
            let words = format!("this node does not have the proof of epoch {epoch} yet: ask another node");
            return Err(Reason::NotCertified.refuse(words).into());
        };
        let wanted = CheckpointOptions { trusted: TreeSize::ZERO, need: Requirement::default() };
        let checkpoint = self.checkpoint_proof(system, start.size, wanted, deadline).await?;
        Ok(v1::EpochProof {
            epoch: epoch.get(),
            checkpoint: Some(checkpoint.into()),
            state_proof: start.state_proof.into(),
            item: Some(item(system, start.size, &write)?),
        })
    }
}

/// The write that stored the cosigner set, with its contents.
fn item(system: &Arc<LedgerView>, size: TreeSize, write: &StateLeaf) -> Result<v1::Item, Problem> {
    let prover = prover(system, Some(size));
    let mut reader = Reader { prover, at: None, expired_by: system.head().time, contents: true };
    Ok(reader.item_of(write, None)?.into())
}
