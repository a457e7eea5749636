//! Requests that need a [feature](quorate_ledger::features) that older releases do not accept.
//!
//! Contract: such a request gets into a block only after `_system` has recorded the feature. The leader writes that record
//! with the first such request, and only if every other node has said, since this one started, that it knows the feature.
//! Until then it refuses the request. A node that joins with an older release meanwhile, or goes back to one, stops at the
//! record, before anything that it would misread.

use prost::{Message, bytes::Bytes};
use quorate_core::{name::LedgerName, position::NodeId};
use quorate_ledger::{
    block::Request,
    features::{FEATURES_KEY, FeaturesRecord},
    registry::{NodeState, Registry},
    view::View,
};

use super::{gather::SubmitError, system_records};
use crate::{
    consensus::{Consensus, Role},
    context::NodeContext,
    peer::VersionCheck,
};

/// Knows which features blocks may hold, and which nodes know more. Cheap to clone.
#[derive(Clone)]
pub(super) struct FeatureGate {
    pub(super) node: NodeContext,
    pub(super) consensus: Consensus,
    /// Has heard from the other nodes what they know.
    pub(super) peers: VersionCheck,
}

impl FeatureGate {
    /// The request that has to be committed first, if blocks may not hold everything that this one needs: it records the
    /// feature, and all before it, in `_system`.
    pub(super) fn record_before(&self, request: &Request) -> Result<Option<Request>, SubmitError> {
        let view = self.node.state.view();
        let (newest, feature) = match view.features().needed_by(request) {
            Some(needed) if needed.0 > view.cluster().features => needed,
            _ => return Ok(None),
        };
        // The first transaction records the feature itself, and no other release can be a founder.
        let records_itself = request.ledger == LedgerName::SYSTEM
            && request.writes.iter().any(|write| write.key == FEATURES_KEY);
        if records_itself && view.cluster().registry.cosigners().is_none() {
            return Ok(None);
        }
        let status = self.consensus.status().borrow().clone();
        if status.role != Role::Leader {
            return Err(SubmitError::NotLeader { leader: status.leader.map(NodeId::new) });
        }
        let unaware = unaware(&view.cluster().registry, self.node.id, |node| self.knows(node, newest));
        if !unaware.is_empty() {
            let nodes = unaware.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ");
            return Err(SubmitError::NodesTooOld { feature, nodes });
        }
        tracing::info!(
            feature,
            "used for the first time: releases that do not know it can no longer take part"
        );
        if records_itself {
            return Ok(None);
        }
        // Requests that need it at the same time are answered by one record.
        let key = Bytes::from(format!("features/{newest}"));
        let record = (FEATURES_KEY.to_vec(), FeaturesRecord { newest }.encode_to_vec());
        let record = system_records::request(key, vec![record], Vec::new(), &self.node.clock);
        record.map(Some).map_err(|error| SubmitError::Stopped(error.to_string()))
    }

    /// Why a node cannot join, if blocks may hold features that it does not know.
    pub(super) fn too_old(&self, joining: NodeId) -> Option<String> {
        let newest = self.node.state.view().cluster().features;
        (!self.knows(joining, newest)).then(|| {
            format!(
                "this cluster uses features that the release of node {joining} does not know: install the release that \
                 the other nodes run, then join again"
            )
        })
    }

    fn knows(&self, node: NodeId, feature: u32) -> bool {
        self.peers.features_of(node) >= feature
    }
}

/// The other nodes of the cluster that do not know something.
fn unaware(registry: &Registry, me: NodeId, knows: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
    let nodes = registry.nodes().iter().filter(|(_, node)| node.standing() != NodeState::Removed);
    nodes.map(|(id, _)| *id).filter(|id| *id != me && !knows(*id)).collect()
}
