//! Equivocation: after a disagreement, a suspected fork or a fault, this node compares its blocks with those of the others.
//!
//! A leader that sends followers different blocks signs the proof against itself. A follower that got the
//! wrong block computes a different root than the majority and stops; by then its own word proves nothing.
//! But the block in its log and the one that the others have at the same position, both signed, convict the
//! leader, so each side that has both keeps them as evidence.

use std::{sync::Arc, time::Duration};

use futures::future;

use crate::{blocks::Chain, evidence::EvidenceFiles, peer::Peers};

/// The delay before a search. It limits the cost of false signatures, and lets the remaining signatures arrive, which tell an
/// outvoted node to stop.
const DELAY: Duration = Duration::from_secs(1);

/// Searches whenever two nodes sign different roots. If the leader cosigns each follower's root, no follower ever stops.
/// Also searches when an election reveals different blocks, because that election may have no winner.
pub(super) async fn search_on_disagreement(chain: Arc<Chain>, peers: Peers, evidence: EvidenceFiles) {
    loop {
        tokio::select! {
            biased;
            () = evidence.disagreement() => {}
            () = chain.suspected_fork() => {}
        }
        tokio::time::sleep(DELAY).await;
        search(&chain, &peers).await;
    }
}

/// Asks every other node once. One that does not answer is not asked again: an operator will investigate this
/// node anyway.
pub(super) async fn search(chain: &Chain, peers: &Peers) {
    let held = chain.held();
    let asked = peers.known().into_iter().map(|node| {
        let held = held.clone();
        async move {
            match peers.compare_blocks(node, held).await {
                Ok(theirs) => {
                    let others = chain.compare(&theirs).len();
                    tracing::info!(%node, others, "compared blocks: this many differ there");
                }
                Err(error) => tracing::warn!(%node, %error, "blocks cannot be compared"),
            }
        }
    });
    future::join_all(asked).await;
}
