//! Transfers leadership when this node is degraded, and before it stops. `succession` chooses the successor.

use std::time::Duration;

use quorate_core::position::NodeId;

use super::succession::{Candidate, Reason, successor};
use crate::{
    consensus::{Consensus, Probe, Role},
    membership::MembershipService,
};

/// How long a node that is asked to stop tries to hand its leadership over. It serves meanwhile.
const BEFORE_STOP: Duration = Duration::from_secs(2);

/// How often it checks whether a willing voter has caught up.
const RETRY: Duration = Duration::from_millis(10);

/// Starts a transfer if a healthier voter has the log up to `committed`, and returns whether it did.
pub(super) async fn to_healthier(
    consensus: &Consensus,
    reason: &Reason,
    probes: &[Probe],
    committed: u64,
) -> bool {
    let Some(heir) = choose(consensus, reason, probes, committed) else { return false };
    tracing::warn!(to = heir, "transferring leadership: {reason}");
    consensus.transfer_leadership(heir).await.is_ok()
}

/// Has another node lead before this one stops: writes then wait for a few messages, not for an election. If nobody can
/// take over, as when all nodes are stopping, the others elect a leader once this one is gone.
pub(super) async fn before_stop(membership: &MembershipService) {
    let consensus = membership.consensus();
    consensus.stand_for_election(false);
    let status = consensus.status().borrow().clone();
    if status.role != Role::Leader {
        return;
    }
    let handing = async {
        let probes = consensus.ask_voters().await;
        if !probes.iter().any(|probe| probe.state.has_room) {
            return Err("no other voter can take over".to_owned());
        }
        let heir = loop {
            match choose(consensus, &Reason::Stopping, &probes, status.committed.map_or(0, |id| id.index)) {
                Some(heir) => break heir,
                None => tokio::time::sleep(RETRY).await,
            }
        };
        membership.hand_over(Some(NodeId::new(heir))).await.map_err(|refusal| refusal.to_string())
    };
    let handed = tokio::time::timeout(BEFORE_STOP, handing).await;
    match handed.unwrap_or_else(|_| Err(format!("nobody took over within {BEFORE_STOP:?}"))) {
        Ok(heir) => tracing::info!(to = %heir, "leadership is handed over"),
        Err(why) => tracing::warn!(why, "this node stops while it leads"),
    }
}

/// `committed` is the commit index of a moment ago: under load, a healthy voter may always lack the newest entries.
fn choose(consensus: &Consensus, reason: &Reason, probes: &[Probe], committed: u64) -> Option<u64> {
    let replication = consensus.replication();
    let candidates = probes.iter().filter_map(|probe| {
        Some(Candidate { node: probe.node, state: probe.state, progress: *replication.get(&probe.node)? })
    });
    // A voter that lacks a purged entry needs a snapshot.
    let purged = consensus.status().borrow().purged.map_or(0, |id| id.index);
    successor(reason, &candidates.collect::<Vec<_>>(), committed.max(purged))
}
