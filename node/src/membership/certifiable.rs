//! Whether a removal could be certified.
//!
//! The checkpoint that takes nodes out of the cosigner set needs a majority of the old and of the new set. It cannot
//! be taken back, and clients are not served until it is certified. So the leader checks that enough nodes are signing,
//! both when it accepts the request and before it changes the set. Responding to Raft is not enough: the cosigner
//! key of a node may be unavailable.
//!
//! A promotion needs no such check, because a majority of the old set and the new member are a majority of the new set.

use std::{collections::BTreeSet, pin::pin, time::Duration};

use futures::StreamExt as _;
use quorate_core::position::NodeId;
use quorate_ledger::registry::{NodeRecord, NodeState, Registry};

use super::plan::list;
use crate::{context::NodeContext, signer::Signer};

/// How long nodes have to show a signature. Shorter than a client's first attempt, so that the client gets the reason.
const TIMEOUT: Duration = Duration::from_millis(2_500);

/// Why the nodes that are leaving in `after` cannot be taken out of the cosigner set now.
pub(super) async fn obstacle(node: &NodeContext, signer: &Signer, after: &Registry) -> Option<String> {
    // A replacement does not sign before it is a member. The caller has checked that it has caught up.
    let mut signing = nodes(&node.state.view().cluster().registry, |it| it.standing() == NodeState::Joining);
    let mut active = pin!(signer.active_cosigners().take_until(tokio::time::sleep(TIMEOUT)));
    loop {
        let problem = missing_majority(after, &signing)?;
        let Some(next) = active.next().await else { return Some(problem) };
        signing.insert(next);
    }
}

fn nodes(registry: &Registry, select: impl Fn(&NodeRecord) -> bool) -> BTreeSet<NodeId> {
    registry.nodes().iter().filter(|(_, record)| select(record)).map(|(id, _)| *id).collect()
}

fn missing_majority(after: &Registry, signing: &BTreeSet<NodeId>) -> Option<String> {
    let old = nodes(after, NodeRecord::cosigns);
    let new = nodes(after, |record| record.standing() == NodeState::Member);
    [&old, &new].into_iter().find_map(|set| {
        let problems: Vec<_> =
            set.difference(signing).map(|id| format!("node {id} is not signing")).collect();
        let needed = set.len() / 2 + 1;
        (set.len() - problems.len() < needed).then(|| {
            let set = list(set.iter().map(|id| id.get()));
            format!(
                "the change needs signatures from {needed} of the nodes {set}, but {}",
                problems.join(" and ")
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last of `count` nodes is leaving.
    fn problem(count: u64, signing: &[u64]) -> Option<String> {
        let after = (1..=count).fold(Registry::default(), |registry, node_id| {
            let state = if node_id == count { NodeState::Leaving } else { NodeState::Member };
            registry.with(NodeRecord { node_id, ..NodeRecord::default() }.in_state(state))
        });
        missing_majority(&after, &signing.iter().copied().map(NodeId::new).collect())
    }

    #[test]
    fn a_removal_needs_a_majority_of_both_sets() {
        assert_eq!(problem(4, &[1, 2, 4]), None);
        assert_eq!(problem(3, &[1, 2]), None);
        assert_eq!(problem(2, &[1, 2]), None);
        assert!(problem(4, &[1, 2]).unwrap().contains("3 of the nodes 1, 2, 3, 4, but node 3"));
        assert!(problem(3, &[1, 3]).unwrap().contains("2 of the nodes 1, 2, but node 2"));
    }
}
