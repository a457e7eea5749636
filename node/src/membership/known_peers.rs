//! Which nodes are admitted on the peer port, and their addresses, from the applied state.
//!
//! A node is refused if the applied state proves that it is not a member: it was removed, or it can no longer
//! register. Any other node with a valid certificate is admitted, because this node may be behind. The caller
//! may be the only candidate that can win an election, or the leader from which this node would learn of it.
//! Raft accepts no block that is not signed by a registered node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use quorate_core::position::{Epoch, Micros, NodeId};
use quorate_ledger::registry::{NodeRecord, NodeState, Registry};

use crate::{
    config::{addresses::NewAddress, cluster::Cluster},
    peer::Unauthorized,
    store::state::StateStore,
};

/// A later leader whose clock is behind by this much may still accept an invitation that looks expired here.
const CLOCK_SKEW_US: u64 = 60_000_000;

/// Why a node is not admitted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Stranger {
    #[error(
        "node {node} was removed from this cluster in epoch {epoch}: a removed node never comes back; stop it, and destroy \
         its keys; its machine can join as a new node under a new id"
    )]
    Removed {
        node: NodeId,
        /// The first epoch without it.
        epoch: u64,
    },
    /// It must keep running, because the checkpoint that removes it may need its signature.
    #[error("node {0} is being removed from this cluster: keep it running until the change is certified")]
    RemovalPending(NodeId),
    #[error("the invitation for node {0} expired unused: create a new one with `quorate member invite`")]
    InvitationExpired(NodeId),
    #[error("node {0} is not a node of this cluster: `quorate member list` lists the nodes")]
    Unknown(NodeId),
}

/// The nodes of the cluster according to the applied state. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct KnownPeers {
    me: NodeId,
    cluster: Arc<Cluster>,
    state: Arc<StateStore>,
    /// The newest epoch whose certificate is known to be durable on this node.
    certified: Arc<AtomicU64>,
}

impl KnownPeers {
    #[must_use]
    pub(crate) fn new(me: NodeId, cluster: &Cluster, state: Arc<StateStore>) -> Self {
        Self { me, cluster: Arc::new(cluster.clone()), state, certified: Arc::default() }
    }

    /// Records that the certificate of an epoch is durable, so the nodes that it removes may be told to stop.
    pub(crate) fn set_certified(&self, epoch: Epoch) {
        self.certified.fetch_max(epoch.get(), Ordering::Relaxed);
    }

    /// The registry as of the last applied block.
    #[must_use]
    pub(crate) fn registry(&self) -> Arc<Registry> {
        Arc::clone(&self.state.view().cluster().registry)
    }

    /// Admits a node on the peer port, or refuses it.
    ///
    /// # Errors
    /// [`Stranger`]: why it is refused.
    pub(crate) fn admit(&self, node: NodeId) -> Result<(), Stranger> {
        let view = self.state.view();
        let certified = Epoch::new(self.certified.load(Ordering::Relaxed));
        let applied_time =
            || view.ledgers().iter().map(|ledger| ledger.head().time).max().unwrap_or_default();
        admit(&view.cluster().registry, node, certified, applied_time)
    }

    /// Addresses of the other nodes: as recorded, or before that as in the cluster file; or those that they have moved to
    /// since.
    #[must_use]
    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, String> {
        let registry = self.registry();
        let mut addresses: BTreeMap<NodeId, String> = if registry.nodes().is_empty() {
            self.cluster.peers()
        } else {
            let present = registry.nodes().iter().filter(|(_, node)| node.standing() != NodeState::Removed);
            present.map(|(id, node)| (*id, node.peer_address.clone())).collect()
        };
        for (id, new) in unrecorded_moves(&registry, &self.cluster) {
            addresses.entry(id).and_modify(|address| address.clone_from(&new.peer));
        }
        addresses.remove(&self.me);
        addresses
    }

    /// The epoch in which this node was removed, if it was.
    #[must_use]
    pub(crate) fn removed(&self) -> Option<u64> {
        let registry = self.registry();
        let record = registry.node(self.me).filter(|record| record.standing() == NodeState::Removed)?;
        Some(record.removed_in_epoch)
    }
}

/// The admission rule. Invitations expire by `applied_time`, the time of the applied log, and not by the clock: a
/// node that is behind must not conclude that an invitation went unused.
fn admit(
    registry: &Registry,
    node: NodeId,
    certified: Epoch,
    applied_time: impl Fn() -> Micros,
) -> Result<(), Stranger> {
    match (registry.node(node), registry.invitation(node)) {
        (Some(record), _) if is_removal_pending(registry, record, certified) => {
            Err(Stranger::RemovalPending(node))
        }
        (Some(record), _) if record.standing() == NodeState::Removed => {
            Err(Stranger::Removed { node, epoch: record.removed_in_epoch })
        }
        // Before the first cosigner set, any invitations are those of the cluster that this one was restored from.
        _ if registry.cosigners().is_none() => Ok(()),
        (None, Some(invitation))
            if applied_time().get() > invitation.expires_at.saturating_add(CLOCK_SKEW_US) =>
        {
            Err(Stranger::InvitationExpired(node))
        }
        (None, None) if node <= registry.highest_id() => Err(Stranger::Unknown(node)),
        _ => Ok(()),
    }
}

/// Whether a node was removed in an epoch that is not known to be certified. That can only be the current
/// epoch, because the next one does not begin before it is certified.
pub(super) fn is_removal_pending(registry: &Registry, record: &NodeRecord, certified: Epoch) -> bool {
    let epoch = registry.epoch();
    record.standing() == NodeState::Removed && record.removed_in_epoch == epoch.get() && certified < epoch
}

/// The moves that this node was told of in a file, and that are not recorded yet.
pub(super) fn unrecorded_moves<'a>(
    registry: &Registry,
    cluster: &'a Cluster,
) -> impl Iterator<Item = (NodeId, &'a NewAddress)> {
    let recorded = |id: NodeId| registry.node(id).map_or(0, |record| record.moved_at);
    cluster.moved.iter().map(|(id, new)| (*id, new)).filter(move |(id, new)| new.moved_at > recorded(*id))
}

/// What a removed node reports.
#[must_use]
pub(crate) fn removal_notice(epoch: u64) -> String {
    format!(
        "this node was removed from the cluster in epoch {epoch}: it neither votes, signs nor serves, and never will again; \
         once `quorate member list` shows no change under way, stop it, and destroy its keys; \
         its machine can join as a new node under a new id"
    )
}

impl From<Stranger> for Unauthorized {
    fn from(stranger: Stranger) -> Self {
        let removed_in = match &stranger {
            Stranger::Removed { epoch, .. } => Some(*epoch),
            Stranger::RemovalPending(_) | Stranger::InvitationExpired(_) | Stranger::Unknown(_) => None,
        };
        Self { why: stranger.to_string(), removed_in }
    }
}

#[cfg(test)]
mod tests {
    use quorate_ledger::registry::{CosignerSet, InvitationRecord};

    use super::*;
    use crate::store::state::testing::origin;

    /// In epoch 2, which removed node 1. The invitation for node 3 expires at time 100.
    fn admission(node: u64, certified: u64, time: u64) -> Result<(), Stranger> {
        let invitation = InvitationRecord { node_id: 3, expires_at: 100, ..InvitationRecord::default() };
        let set = CosignerSet { epoch: 2, cosigners: Vec::new() };
        let removed = NodeRecord { node_id: 1, removed_in_epoch: 2, ..NodeRecord::default() };
        let registry = Registry::from_documents(&origin(), [], [invitation], Some(set));
        let registry = registry.with(removed.in_state(NodeState::Removed));
        admit(&registry, NodeId::new(node), Epoch::new(certified), || Micros::new(time))
    }

    #[test]
    fn a_node_is_admitted_while_it_may_have_registered() {
        assert_eq!(admission(3, 2, 100 + CLOCK_SKEW_US), Ok(()));
        assert_eq!(admission(4, 2, 101), Ok(()));
        assert_eq!(admission(3, 2, 101 + CLOCK_SKEW_US), Err(Stranger::InvitationExpired(NodeId::new(3))));
        assert_eq!(admission(2, 2, 0), Err(Stranger::Unknown(NodeId::new(2))));
        assert_eq!(admit(&Registry::default(), NodeId::new(4), Epoch::new(0), || Micros::new(0)), Ok(()));
    }

    #[test]
    fn a_removed_node_is_refused_at_once_and_told_to_stop_after_certification() {
        let notice = |certified| Unauthorized::from(admission(1, certified, 0).unwrap_err()).removed_in;
        assert_eq!((notice(1), notice(2)), (None, Some(2)));
    }
}
