//! The nodes that are barred from leading.
//!
//! This node drops every message by which a deposed node could lead or raise the term. Raft tolerates lost messages, so its
//! safety is unaffected. A deposed node still follows, votes and cosigns.
//!
//! A node enters the set by an administrator's call to this node, or by sending it an unauthorised entry. No peer can add another.
//! The set is cleared when this node has had no leader for a while, so that neither a mistake nor a later crash
//! leaves the cluster without one.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use tokio::time::Instant;

use super::{membership::NodeId, peer_transport::PeerError, refusal::Refusal};
use crate::sync::lock;

/// Clones share the set.
#[derive(Clone, Debug)]
pub(crate) struct Deposed {
    since: Arc<Mutex<BTreeMap<NodeId, Instant>>>,
    /// How long the other nodes have to elect a leader.
    grace: Duration,
}

impl Deposed {
    pub(crate) fn new(grace: Duration) -> Self {
        Self { since: Arc::default(), grace }
    }

    pub(crate) fn set(&self, node: NodeId, is_deposed: bool) {
        if is_deposed {
            lock(&self.since).insert(node, Instant::now());
        } else {
            lock(&self.since).remove(&node);
        }
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        lock(&self.since).contains_key(&node)
    }

    /// Checks a request that only a leader or a candidate sends.
    pub(crate) fn check_request(&self, peer: NodeId) -> Result<(), Refusal> {
        if self.contains(peer) { Err(Refusal::Deposed(peer)) } else { Ok(()) }
    }

    /// Checks a response. Raft would adopt the vote in one that `disputes` this node's vote.
    pub(crate) fn check_response(&self, peer: NodeId, disputes: bool) -> Result<(), PeerError> {
        if disputes && self.contains(peer) {
            return Err(PeerError::failed(peer, Refusal::Deposed(peer)));
        }
        Ok(())
    }

    /// Reinstates the nodes without which there has been no leader for too long.
    pub(crate) fn expire(&self, leader_silence: Duration) {
        lock(&self.since).retain(|node, since| {
            let has_expired = leader_silence.min(since.elapsed()) > self.grace;
            if has_expired {
                tracing::warn!(node, "a deposed node may lead again, because no other node was elected");
            }
            !has_expired
        });
    }
}
