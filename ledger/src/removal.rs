//! Ensures that the approval of a removal reaches the clients of a hardened cluster.
//!
//! The leader completes a removal without a signature. If it could omit the approval, or combine the removal with another change,
//! it could make every client refuse the new set.

use prost::Message as _;
use quorate_core::system::{
    epochs::COSIGNERS_KEY,
    hardening::{HardeningError, SystemView},
    nodes::{NODE_PREFIX, NodeRecord, NodeState},
};

use crate::block::Request;

/// While a node is leaving, no other may start to leave, and the next set must remove it and carry its approval.
pub(crate) fn check_pending(view: &SystemView<'_>, request: &Request) -> Result<(), HardeningError> {
    let leaving = view.nodes.values().find(|node| node.standing() == NodeState::Leaving);
    let Some(leaving) = leaving.filter(|_| view.hardening.is_some()) else { return Ok(()) };
    let mut puts = request.writes.iter().filter_map(|write| Some((&write.key, write.put.as_ref()?)));
    let nodes: Vec<NodeRecord> = puts
        .clone()
        .filter(|(key, _)| key.starts_with(NODE_PREFIX))
        .filter_map(|(_, put)| NodeRecord::decode(put.value.clone()).ok())
        .collect();
    let is_allowed = match puts.find(|(key, _)| *key == COSIGNERS_KEY) {
        Some((_, set)) => {
            let is_removal =
                |node: &NodeRecord| node.node_id == leaving.node_id && node.standing() == NodeState::Removed;
            set.attributes == leaving.approval && matches!(nodes.as_slice(), [node] if is_removal(node))
        }
        None => nodes.iter().all(|node| node.standing() != NodeState::Leaving),
    };
    is_allowed.then_some(()).ok_or_else(|| HardeningError::InvalidRecord {
        key: COSIGNERS_KEY.escape_ascii().to_string(),
        problem: format!(
            "node {} is leaving, so the next change must remove it and carry its approval",
            leaving.node_id
        ),
    })
}
