//! Follows the applied state: the addresses of the other nodes, and whether this node still belongs to the
//! cluster.
//!
//! A node that applies its own removal signs that checkpoint and then stops, also after every restart. Its peer
//! port stays open, so the remaining members can fetch the signature. A node that was down at that time hears of
//! its removal from the nodes that refuse it: a single one cannot stop it, a majority of the members that it knows can.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_core::position::{Epoch, NodeId};
use quorate_ledger::registry::{NodeRecord, Registry};

use super::known_peers::{KnownPeers, removal_notice};
use crate::{consensus::Consensus, context::NodeContext, peer::Peers, signer::Signer};

pub(crate) struct Follower {
    pub(crate) node: NodeContext,
    /// This node's own vkey.
    pub(crate) vkey: String,
    pub(crate) known_peers: KnownPeers,
    pub(crate) consensus: Consensus,
    pub(crate) signer: Signer,
    pub(crate) peers: Peers,
}

impl Follower {
    /// Runs until the node has a fault.
    pub(crate) async fn run(self) {
        let mut notices = self.peers.removal_notices();
        let told = async {
            loop {
                let said = notices.borrow_and_update().clone();
                if let Some(epoch) = self.sent_away(&said) {
                    return Some(epoch);
                }
                notices.changed().await.ok()?;
            }
        };
        let removed_in = tokio::select! {
            epoch = self.follow_until_removed() => epoch,
            epoch = told => epoch,
        };
        if let Some(epoch) = removed_in {
            self.node.health.fail(removal_notice(epoch));
        }
    }

    /// Returns the epoch that removes this node once its signature is no longer outstanding, or `None` after a fault.
    async fn follow_until_removed(&self) -> Option<u64> {
        let (health, mut applied) = (&self.node.health, self.consensus.applied());
        let mut known: Option<Arc<Registry>> = None;
        while health.is_good() {
            let registry = self.known_peers.registry();
            if known.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &registry)) {
                if let Some(epoch) = self.known_peers.removed() {
                    let signed = self.signer.sign_removal(Epoch::new(epoch)).await;
                    return signed.map(|()| epoch).map_err(|fault| health.fail(fault.to_string())).ok();
                }
                self.follow(&registry);
                known = Some(registry);
            }
            applied.changed().await.ok()?;
        }
        None
    }

    fn follow(&self, registry: &Registry) {
        if let Some(record) = registry.node(self.node.id).filter(|record| record.vkey != self.vkey) {
            return self.node.health.fail(format!(
                "this node's cosigner key is {}, but node {} is registered with {}: these are not its files",
                self.vkey, self.node.id, record.vkey
            ));
        }
        let addresses = self.known_peers.addresses();
        // A removed node still receives the log until it knows of its removal.
        let served = self.consensus.status().borrow().membership.members.keys().copied().collect::<Vec<_>>();
        let mut kept: BTreeSet<NodeId> = addresses.keys().copied().collect();
        kept.extend(served.into_iter().map(NodeId::new));
        self.peers.keep(&kept);
        for (node, address) in addresses {
            self.peers.learn_address(node, &address);
        }
    }

    /// The epoch in which this node was removed, once a majority of the members known here say so.
    fn sent_away(&self, said: &BTreeMap<NodeId, u64>) -> Option<u64> {
        let registry = self.known_peers.registry();
        let members = registry.nodes().values().filter(|node| node.cosigns()).count();
        let by_members =
            said.iter().filter(|(node, _)| registry.node(**node).is_some_and(NodeRecord::cosigns));
        let epochs: Vec<u64> = by_members.map(|(_, epoch)| *epoch).collect();
        (members > 0 && epochs.len() > members / 2).then(|| epochs.iter().copied().min().unwrap_or(0))
    }
}
