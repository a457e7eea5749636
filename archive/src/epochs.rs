//! How the replicas of the archived cluster changed, so that a policy from before a change still verifies the archive.
//!
//! Contract: nothing depends on the stored proofs being there or being true. Each change counts only if the replicas
//! that the policy trusts signed it.

use quorate_core::{
    answer::Bundle,
    name::ClusterOrigin,
    note::SignedNote,
    policy::Policy,
    system::epochs::{EpochChain, EpochLink},
};
use quorate_proto::{
    convert::{CheckpointParts, ItemParts},
    v1::{EpochProof, ListEpochsResponse},
};

/// The policy for the newest replicas, if the changes lead there from those of `policy`.
pub(crate) fn follow(
    policy: &Policy,
    cluster: &ClusterOrigin,
    changes: ListEpochsResponse,
) -> Option<Policy> {
    let mut chain = EpochChain::begin(policy.clone(), cluster.clone()).ok()?;
    // An archive outlives its cluster, from which alone a new policy could be exported.
    chain.accept_weaker_sets(true);
    for proof in changes.epochs {
        // Those before the replicas that the policy names lead to others, and are passed over.
        let is_followed = link(proof).is_some_and(|link| chain.follow(link).is_ok());
        if !is_followed && chain.epoch().is_some() {
            return None;
        }
    }
    Some(chain.policy().clone())
}

fn link(proof: EpochProof) -> Option<EpochLink> {
    let checkpoint = CheckpointParts::try_from(proof.checkpoint?).ok()?;
    let item = ItemParts::try_from(proof.item?).ok()?;
    Some(EpochLink {
        note: SignedNote::parse(&checkpoint.note).ok()?,
        bundle: Bundle {
            commit: Some(checkpoint.commit),
            state_proofs: vec![proof.state_proof.to_vec()],
            contents: item.contents.into_iter().collect(),
            ..Bundle::default()
        },
    })
}
