//! The peer port, served from the beginning: other nodes are answered before this one takes part.

use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use quorate_proto::peer::v1 as pb;

use super::{directories::KnownDirectories, servers::Servers};
use crate::{
    api::Api,
    audit_trail::AuditTrail,
    blocks::Chain,
    consensus::{Consensus, RaftHandler},
    conviction::Convictions,
    health::Health,
    membership::{MembershipService, known_peers::KnownPeers},
    peer::{
        self, Admission, EnrollError, Enrolled, HandlerSlot, Handlers, Joined, PeerHandler, Peers,
        Unauthorized,
    },
    signer::Signer,
    store::log::DirectoryId,
    tls::Listener,
};

/// The server on the peer port, which runs from the beginning. Dropping this closes the port.
pub(super) struct PeerPort {
    pub(super) servers: Servers,
    node: HandlerSlot,
}

impl PeerPort {
    /// Answers known nodes: whether they may take part, and nothing else until [`PeerPort::open`].
    pub(super) fn answer(
        port: Listener,
        (directories, known_peers): (KnownDirectories, KnownPeers),
        peers: &Peers,
        message_bytes: usize,
        health: Health,
    ) -> Self {
        let node = HandlerSlot::default();
        let mut servers = Servers::new();
        let admission = Arc::new(NodeAdmission { known_peers, directories, peers: peers.clone() });
        let handlers = Handlers { admission, node: node.clone(), versions: peers.versions() };
        let (incoming, own, stopping) = (port.incoming(), peers.own(), servers.stopping());
        servers.spawn(async move {
            if let Err(error) = peer::serve(incoming, own, handlers, message_bytes, stopping).await {
                health.fail(format!("the peer port has ended: {error}"));
            }
        });
        peers.announce_start();
        Self { servers, node }
    }

    /// This node takes part from now on: its peers get all answers.
    pub(super) fn open(&self, node: StartedNode) {
        self.node.fill(node);
    }
}

/// Which nodes may make calls, from the applied state, and which ones took part before.
struct NodeAdmission {
    known_peers: KnownPeers,
    directories: KnownDirectories,
    peers: Peers,
}

impl Admission for NodeAdmission {
    fn authorize(&self, peer: NodeId) -> Result<(), Unauthorized> {
        self.known_peers.admit(peer)?;
        if self.peers.is_banned(peer) {
            let why =
                format!("node {peer} is convicted of signing contradictory statements, and must be replaced");
            return Err(Unauthorized { why, removed_in: None });
        }
        Ok(())
    }

    fn banned(&self, peer: NodeId) -> BoxFuture<'static, ()> {
        self.peers.banned(peer)
    }

    fn enroll(
        &self,
        peer: NodeId,
        directory_id: DirectoryId,
    ) -> BoxFuture<'_, Result<Enrolled, EnrollError>> {
        self.directories.enroll(peer, directory_id).boxed()
    }

    fn called_by(&self, peer: NodeId) {
        self.peers.called_by(peer);
    }
}

/// The parts of a running node that answer its peers.
pub(super) struct StartedNode {
    pub(super) consensus: Consensus,
    pub(super) signer: Signer,
    pub(super) membership: MembershipService,
    pub(super) chain: Arc<Chain>,
    pub(super) audit_trail: AuditTrail,
    pub(super) convictions: Convictions,
    pub(super) api: Api,
}

impl PeerHandler for StartedNode {
    fn raft(&self) -> &dyn RaftHandler {
        self.consensus.inbound()
    }

    fn take_cosignatures(&self, from: NodeId, batch: Vec<pb::Cosignature>) {
        if batch.is_empty() {
            self.signer.pause_batching_for_peer();
        } else {
            self.signer.receive(from, batch);
        }
    }

    fn own_cosignatures<'a>(
        &'a self,
        ledger: &'a LedgerName,
        from: TreeSize,
        limit: usize,
        refresh: bool,
    ) -> BoxFuture<'a, Vec<pb::Cosignature>> {
        self.signer.own_cosignatures(ledger, from, limit, refresh).boxed()
    }

    fn join(&self, peer: NodeId, record: Bytes) -> BoxFuture<'_, Joined> {
        self.membership.join(peer, record).boxed()
    }

    fn epoch(&self, epoch: u64) -> BoxFuture<'_, (Bytes, Vec<pb::NodeCosignature>)> {
        self.membership.epoch(epoch).boxed()
    }

    fn record<'a>(&'a self, peer: NodeId, key: &'a str, value: String) -> BoxFuture<'a, bool> {
        self.audit_trail.write_for(peer, key, value).boxed()
    }

    fn attest_login(&self, request: pb::AttestLoginRequest) -> BoxFuture<'_, Result<Bytes, String>> {
        self.api.attest_login(request).boxed()
    }

    fn take_evidence(&self, evidence: String) -> BoxFuture<'_, Vec<NodeId>> {
        self.convictions.submit(evidence).map(Result::unwrap_or_default).boxed()
    }

    fn compare_blocks(&self, theirs: &[pb::BlockClaim]) -> Vec<pb::BlockClaim> {
        self.chain.compare(theirs)
    }
}
