//! Nodes that move to other addresses, or that get names in place of addresses.
//!
//! Contract: as for the other changes of members ([`service`](super::service)). The new addresses are recorded in
//! `_system`; nodes, clients and Raft's configuration follow the records. Which node answers at an address is proven by its
//! certificate, so a wrong address leads to no wrong node.

use quorate_core::position::{Epoch, NodeId};
use quorate_ledger::registry::{NodeRecord, NodeState, Registry};

use super::{MembershipService, known_peers::unrecorded_moves, refusal::Refusal, service::planning};
use crate::config::addresses::check_address;

/// Where a node is reached from now on.
#[derive(Debug, Clone)]
pub struct Move {
    pub node: NodeId,
    /// `host:port`, for clients.
    pub client: String,
    /// `host:port`, for other nodes.
    pub peer: String,
}

impl MembershipService {
    /// Records where these nodes are reached from now on. Returns the epoch that is then in force.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn move_nodes(&self, moves: &[Move], expected: u64) -> Result<Epoch, Refusal> {
        let _one_at_a_time = self.alone().await;
        let registry = self.lead().await?;
        for Move { node, client, peer } in moves {
            for address in [client, peer] {
                check_address(address)
                    .map_err(|problem| Refusal::State(format!("node {node}: {problem}")))?;
            }
        }
        let moves = moves.iter().map(|to| (to.node, &*to.client, &*to.peer));
        let records = planning(&registry, expected).move_nodes(moves, self.proposer().now())?;
        if records.is_empty() {
            return Ok(registry.epoch());
        }
        self.may_change().await?;
        self.change(&registry, &records).await
    }

    /// The records for moves that this node was told of in a file, because there was no leader to record them.
    pub(crate) fn unrecorded(&self, registry: &Registry) -> Vec<NodeRecord> {
        // A local file has no authority in a hardened cluster. Nodes keep using it until an administrator signs the move.
        if self.node().state.view().cluster().access.hardening().is_some() {
            return Vec::new();
        }
        let moves = unrecorded_moves(registry, &self.node().cluster);
        let records = moves.filter_map(|(id, new)| {
            let record = registry.node(id).filter(|record| record.standing() != NodeState::Removed)?;
            Some(record.moved(&new.client, &new.peer, new.moved_at))
        });
        records.collect()
    }

    /// Records them.
    pub(crate) async fn record_moves(&self) -> Result<(), Refusal> {
        let _one_at_a_time = self.alone().await;
        let registry = self.lead().await?;
        let records = self.unrecorded(&registry);
        if records.is_empty() {
            return Ok(());
        }
        self.change(&registry, &records).await.map(drop)
    }
}
