//! An administrator's requests about leadership that any node can serve.
//!
//! They change nothing that is replicated, so they work while nothing can be written.

use std::time::Duration;

use quorate_core::position::NodeId;

use super::{
    refusal::Refusal,
    service::{MembershipService, planning},
};
use crate::consensus::{self, Role};

/// How long a request waits for the election that it causes.
const ELECTION: Duration = Duration::from_secs(5);

impl MembershipService {
    /// Transfers leadership, if this node leads or is the one named. Returns the new leader.
    pub(crate) async fn transfer(&self, to: Option<NodeId>) -> Result<NodeId, Refusal> {
        if let Some(to) = to.filter(|to| self.consensus().is_deposed(to.get())) {
            return Err(Refusal::State(consensus::Refusal::Deposed(to.get()).to_string()));
        }
        let own = self.node().id;
        let status = self.status();
        if to == Some(own)
            && status.role == Role::Follower
            && self.node().health.stuck().is_none()
            && let Some(leader) = status.leader
        {
            match self.consensus().request_leadership(leader).await {
                Ok(()) => _ = self.wait_for_leader(|elected| elected != leader).await,
                Err(error) => tracing::warn!(%error, "the leader did not hand over to this node"),
            }
        }
        // Confirms that this node leads now, or refers the caller to the leader.
        self.hand_over(to).await
    }

    /// Stops following and voting for a node, or undoes that. Returns the leader, once there is one that is not deposed.
    pub(crate) async fn depose(&self, node: NodeId, undo: bool) -> Result<Option<NodeId>, Refusal> {
        let consensus = self.consensus();
        if !undo {
            planning(&self.registry(), 0).present(node)?;
            let mut voters = self.status().membership.configs.into_iter().flatten();
            if voters.all(|voter| voter == node.get() || consensus.is_deposed(voter)) {
                return Err(Refusal::State(format!(
                    "node {node} is the only voter that may lead: add a member, or reinstate one with `quorate member \
                     depose NODE --undo`"
                )));
            }
            // Once the others stop following this node, none of them can catch up, and the longest log may be a deposed node's.
            if node == self.node().id && self.status().role == Role::Leader {
                match self.hand_over(None).await {
                    Ok(to) => {
                        tracing::warn!(%to, "transferred leadership, because this node is being deposed")
                    }
                    Err(error) => {
                        tracing::warn!(%error, "this node is being deposed, and could not transfer leadership")
                    }
                }
            }
        }
        consensus.set_deposed(node.get(), !undo);
        tracing::warn!(%node, deposed = !undo, "an administrator changed whether a node may lead");
        Ok(self.wait_for_leader(|leader| !consensus.is_deposed(leader)).await)
    }

    async fn wait_for_leader(&self, is_wanted: impl Fn(u64) -> bool) -> Option<NodeId> {
        let mut status = self.consensus().status();
        let elected = status.wait_for(|status| status.leader.is_some_and(&is_wanted));
        tokio::time::timeout(ELECTION, elected).await.ok()?.ok()?.leader.map(NodeId::new)
    }
}
