//! Which nodes are admitted on the peer port, and their addresses, from the applied state.
//!
//! A removed node, and an id that was never registered, are refused with the reason. An id *above* all ids
//! known here is admitted if its certificate proves it: ids ascend, so this node may not know of it yet, and
//! it may even be the leader from which this node would learn of it. Raft accepts nothing from it that is not
//! signed by a known node.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::position::NodeId;
use quorate_ledger::registry::{NodeState, Registry};

use crate::{
    config::{addresses::NewAddress, cluster::Cluster},
    peer::Unauthorized,
    store::state::StateStore,
};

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
    /// Its id is reserved for it, but it has not registered.
    #[error("node {0} was invited and has not registered: `quorate join` does that")]
    Invited(NodeId),
    #[error("node {0} is no node of this cluster: `quorate member list` shows them")]
    Unknown(NodeId),
}

/// The nodes of the cluster according to the applied state. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct KnownPeers {
    me: NodeId,
    cluster: Arc<Cluster>,
    state: Arc<StateStore>,
}

impl KnownPeers {
    #[must_use]
    pub(crate) fn new(me: NodeId, cluster: &Cluster, state: Arc<StateStore>) -> Self {
        Self { me, cluster: Arc::new(cluster.clone()), state }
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
        let registry = self.registry();
        if registry.cosigners().is_none() {
            // As far as this node knows, the cluster is not founded yet. If this node joined later, it waits
            // for a leader that it may not know.
            let known = self.cluster.joined.is_some() || self.cluster.members.contains_key(&node);
            return if known { Ok(()) } else { Err(Stranger::Unknown(node)) };
        }
        match registry.node(node) {
            Some(record) if record.standing() == NodeState::Removed => {
                Err(Stranger::Removed { node, epoch: record.removed_in_epoch })
            }
            Some(_) => Ok(()),
            None if node > registry.highest_id() => Ok(()),
            // It was registered when this node was invited, which may be later than the snapshot that this node got.
            None if self.cluster.peers().contains_key(&node) => Ok(()),
            None if registry.invitation(node).is_some() => Err(Stranger::Invited(node)),
            None => Err(Stranger::Unknown(node)),
        }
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
         stop it, and destroy its keys; its machine can join as a new node under a new id"
    )
}

impl From<Stranger> for Unauthorized {
    fn from(stranger: Stranger) -> Self {
        let removed_in = match &stranger {
            Stranger::Removed { epoch, .. } => Some(*epoch),
            Stranger::Invited(_) | Stranger::Unknown(_) => None,
        };
        Self { why: stranger.to_string(), removed_in }
    }
}
