//! Verifies a change of the cosigner set.

use quorate_core::answer::Bundle;
use quorate_core::note::SignedNote;
use quorate_core::system::epochs::{EpochChain, EpochError, EpochLink};
use quorate_proto::convert::{CheckpointParts, ItemParts};
use quorate_proto::v1;

use crate::error::Distrust;

/// Moves the chain on, and returns whether it did: changes before the set that the policy names are skipped.
pub fn follow_epoch(chain: &mut EpochChain, proof: &v1::EpochProof) -> Result<bool, Distrust> {
    let has_begun = chain.epoch().is_some();
    match chain.follow(link(proof)?) {
        Ok(_) => Ok(true),
        Err(EpochError::NotByOld { .. } | EpochError::NotThePolicys { .. } | EpochError::NotByNew { .. })
            if !has_begun =>
        {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

/// Reads a change from the wire; it is not verified yet.
fn link(proof: &v1::EpochProof) -> Result<EpochLink, Distrust> {
    let missing = |part| Distrust::Missing { part };
    let checkpoint = proof.checkpoint.clone().ok_or_else(|| missing("the checkpoint of an epoch"))?;
    let parts = CheckpointParts::try_from(checkpoint).map_err(|error| error.within("checkpoint"))?;
    let item = proof.item.clone().ok_or_else(|| missing("the cosigner set of an epoch"))?;
    let item = ItemParts::try_from(item).map_err(|error| error.within("item"))?;
    let note = SignedNote::parse(&parts.note).map_err(|error| Distrust::Policy(error.into()))?;
    let bundle = Bundle {
        commit: Some(parts.commit),
        state_proofs: vec![proof.state_proof.to_vec()],
        contents: item.contents.into_iter().collect(),
        ..Bundle::default()
    };
    Ok(EpochLink { note, bundle })
}
