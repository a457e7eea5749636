//! [`Peers`]: which nodes this one calls, and where they are reached.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures::future::BoxFuture;
use quorate_core::position::NodeId;
use quorate_proto::peer::v1 as pb;
use tokio::sync::watch;
use tonic::{Code, Status};

use super::{
    channel::{Connections, Dialler, REMOVED_HEADER, peer_error, ping},
    cosign_stream::CosignQueue,
    versions::{SPOKEN, VersionCheck},
};
use crate::{
    activity::RefusedPeers,
    config,
    consensus::{Envelopes, PeerError},
    sync::lock,
    tls::{PeerIdentity, PeerSecurity},
};

/// The connections that this node makes to its peers. Cheap to clone; clones share them.
///
/// A channel is made when a peer's address is learnt; it connects with the first call, and again with the next call
/// after a connection was lost. Must be used within a tokio runtime.
#[derive(Clone, derive_more::Debug)]
#[debug("Peers {{ own: {:?}, .. }}", self.own())]
pub struct Peers(Arc<Inner>);

struct Inner {
    dialler: Dialler,
    envelopes: Envelopes,
    /// By node id. Held only to look up or replace an entry.
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    /// Who said that this node was removed, and in which epoch: each one's own word.
    removal_notices: watch::Sender<BTreeMap<NodeId, u64>>,
    /// Convicted nodes, which are treated as if they had crashed.
    banned: watch::Sender<BTreeSet<NodeId>>,
}

/// One peer, at one address.
struct Peer {
    address: String,
    connections: Connections,
    cosignatures: CosignQueue,
}

impl Peers {
    /// No peers yet; they are added as they are learnt. Messages over `message_bytes` are refused in both directions.
    #[must_use]
    pub fn new(own: PeerIdentity, security: PeerSecurity, message_bytes: usize) -> Self {
        let versions = VersionCheck::new(own.node, SPOKEN, RefusedPeers::default());
        Self::speaking(own, security, message_bytes, config::Raft::default().round_trip_target(), versions)
    }

    /// The same, with the round trip that bulk data may cause, and the versions that are spoken.
    #[must_use]
    pub fn speaking(
        own: PeerIdentity,
        security: PeerSecurity,
        message_bytes: usize,
        round_trip_target: Duration,
        versions: VersionCheck,
    ) -> Self {
        let envelopes = Envelopes::new(*own.cluster.as_bytes(), own.node.get());
        let dialler = Dialler { own, security, message_bytes, round_trip_target, versions };
        let (peers, removal_notices) = (Mutex::default(), watch::Sender::default());
        Self(Arc::new(Inner { dialler, envelopes, peers, removal_notices, banned: watch::Sender::default() }))
    }

    /// Forgets the peers that are not among these.
    pub fn keep(&self, nodes: &BTreeSet<NodeId>) {
        self.lock().retain(|node, _| nodes.contains(node));
    }

    /// Ends all communication with a convicted node, except for forwarding evidence.
    pub(crate) fn ban(&self, node: NodeId) {
        self.0.banned.send_if_modified(|banned| banned.insert(node));
    }

    pub(crate) fn is_banned(&self, node: NodeId) -> bool {
        self.0.banned.borrow().contains(&node)
    }

    /// Completes when a node is banned.
    pub(crate) fn banned(&self, node: NodeId) -> BoxFuture<'static, ()> {
        let mut banned = self.0.banned.subscribe();
        Box::pin(async move {
            if banned.wait_for(|banned| banned.contains(&node)).await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }

    /// Reports a banned node as unreachable, so that its followers elect another leader without waiting for a timeout.
    pub(super) fn check_not_banned(&self, node: NodeId) -> Result<(), PeerError> {
        match self.is_banned(node) {
            true => Err(PeerError::Unreachable { node: node.get(), why: "it is convicted".to_owned() }),
            false => Ok(()),
        }
    }

    /// The peers that are known.
    pub fn known(&self) -> Vec<NodeId> {
        self.lock().keys().copied().collect()
    }

    /// Who said that this node was removed, and in which epoch.
    pub fn removal_notices(&self) -> watch::Receiver<BTreeMap<NodeId, u64>> {
        self.0.removal_notices.subscribe()
    }

    /// What a failed call means. If the peer says that this node was removed, that is noted.
    pub(super) fn failed(&self, node: NodeId, status: &Status) -> PeerError {
        let removed =
            status.metadata().get(REMOVED_HEADER).filter(|_| status.code() == Code::PermissionDenied);
        if let Some(epoch) = removed.and_then(|value| value.to_str().ok()).and_then(|text| text.parse().ok())
        {
            self.0.removal_notices.send_if_modified(|heard| heard.insert(node, epoch) != Some(epoch));
        }
        peer_error(node, status)
    }

    /// Peer `node` is reached at `address` ("host:port"). A changed address replaces the channel; calls in flight on
    /// the old one go on. This node's own id is ignored.
    pub fn learn_address(&self, node: NodeId, address: &str) {
        if node == self.own().node || address.is_empty() {
            return;
        }
        let mut peers = self.lock();
        if peers.get(&node).is_some_and(|known| known.address == address) {
            return;
        }
        let connections = self.0.dialler.connections(node, address);
        let cosignatures =
            CosignQueue::start(node, connections.control.clone(), self.envelopes().to(node.get()));
        peers.insert(node, Peer { address: address.to_owned(), connections, cosignatures });
    }

    /// Calls every peer once, so that those that could not reach this node end their backoff.
    pub(crate) fn announce_start(&self) {
        for peer in self.lock().values() {
            tokio::spawn(ping(peer.connections.control.clone()));
        }
    }

    /// Shortens the backoff towards a peer that has just called this node.
    pub(crate) fn called_by(&self, node: NodeId) {
        self.reach(node, |connections| connections.backoff.peer_is_alive()).ok();
    }

    /// Which versions are spoken on its connections.
    #[must_use]
    pub fn versions(&self) -> VersionCheck {
        self.0.dialler.versions.clone()
    }

    /// Who this node is.
    pub(crate) fn own(&self) -> PeerIdentity {
        self.0.dialler.own
    }

    pub(super) fn envelopes(&self) -> &Envelopes {
        &self.0.envelopes
    }

    /// Applies `select` to the connections to a peer.
    pub(super) fn reach<T>(
        &self,
        node: NodeId,
        select: impl FnOnce(&Connections) -> T,
    ) -> Result<T, PeerError> {
        self.lock().get(&node).map(|peer| select(&peer.connections)).ok_or_else(|| PeerError::Unreachable {
            node: node.get(),
            why: "its address is not known yet".to_owned(),
        })
    }

    /// Offers cosignatures to every peer; a peer whose queue is full misses them.
    pub(super) fn broadcast(&self, cosignatures: &[pb::Cosignature]) {
        for (_, peer) in self.lock().iter().filter(|(node, _)| !self.is_banned(**node)) {
            peer.cosignatures.offer(cosignatures.to_vec());
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Peer>> {
        lock(&self.0.peers)
    }
}
