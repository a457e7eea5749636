//! What answers the calls of peers. A boundary: on the other side is the running node (`lifecycle::peer_port`), or a test.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use quorate_proto::peer::v1 as pb;
use tower::BoxError;
use zeroize::Zeroizing;

use super::versions::VersionCheck;
use crate::{
    consensus::{RaftHandler, Refusal},
    store::log::DirectoryId,
};

/// What the peer port needs of its node.
pub struct Handlers {
    /// Asked from the beginning.
    pub admission: Arc<dyn Admission>,
    /// Asked everything else, once this node takes part.
    pub node: HandlerSlot,
    /// Which versions are spoken.
    pub versions: VersionCheck,
}

/// Says who may make calls, and remembers the nodes that started.
pub trait Admission: Send + Sync + 'static {
    /// Whether `peer`, as the connection proved it, may make calls. Not asked of a node that wants to be registered, or to
    /// know whether this one has room to lead.
    ///
    /// # Errors
    /// Why not.
    fn authorize(&self, peer: NodeId) -> Result<(), Unauthorized>;

    /// `peer` starts with this data directory. What the answer says is on disk.
    ///
    /// # Errors
    /// Why it is not noted, for the peer's log.
    fn enroll(&self, peer: NodeId, directory_id: DirectoryId)
    -> BoxFuture<'_, Result<Enrolled, EnrollError>>;

    /// `peer` has made a call, authorized or not, so it is running. Must not block.
    fn called_by(&self, _peer: NodeId) {}

    /// Completes when `peer` is convicted, which ends the streams that it has opened.
    fn banned(&self, _peer: NodeId) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }
}

/// Why a node may not make calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unauthorized {
    /// In words for its log.
    pub why: String,
    /// For a node that was removed: the first epoch without it.
    pub removed_in: Option<u64>,
}

/// What a node answers to one that starts on an empty data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Enrolled {
    /// The first data directory of the asking node that the answering one was told of: it remembers that one.
    pub directory_id: DirectoryId,
    /// Whether the answering node itself takes part.
    pub takes_part: bool,
}

/// Answers the calls of peers. Envelopes are checked before, except those of Raft's messages.
pub trait PeerHandler: Send + Sync + 'static {
    /// Answers Raft's messages.
    fn raft(&self) -> &dyn RaftHandler;

    /// `from` sent these cosignatures; nobody has verified them. An empty batch: a caller waits there for certificates.
    /// Must not wait.
    fn take_cosignatures(&self, from: NodeId, batch: Vec<pb::Cosignature>);

    /// This node's own cosignatures of a ledger, from a size on, ascending, at most `limit`. With `refresh`, a stale
    /// signature of the newest checkpoint is made anew first.
    fn own_cosignatures<'a>(
        &'a self,
        ledger: &'a LedgerName,
        from: TreeSize,
        limit: usize,
        refresh: bool,
    ) -> BoxFuture<'a, Vec<pb::Cosignature>>;

    /// `peer` was invited and asks to be registered with this record, which nobody has checked.
    fn join(&self, peer: NodeId, record: Bytes) -> BoxFuture<'_, Joined>;

    /// What is kept here of the beginning of an epoch: the state proof, and cosignatures.
    fn epoch(&self, epoch: u64) -> BoxFuture<'_, (Bytes, Vec<pb::NodeCosignature>)>;

    /// What is held here for the same term, height and proposer as these, where it is another block. What two signatures
    /// prove is kept.
    fn compare_blocks(&self, theirs: &[pb::BlockClaim]) -> Vec<pb::BlockClaim>;

    /// Verifies evidence from a peer, and returns the nodes that it convicts once that is durable.
    fn take_evidence(&self, _evidence: String) -> BoxFuture<'_, Vec<NodeId>> {
        Box::pin(std::future::ready(Vec::new()))
    }

    /// Verifies the token or the certificate of a login. Returns this node's signature of the login, or why it refuses.
    fn attest_login(&self, _request: pb::AttestLoginRequest) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(std::future::ready(Err("this node attests no logins".to_owned())))
    }

    /// `peer` has a record for the audit trail, which nobody has checked. Says whether it is taken.
    fn record<'a>(&'a self, peer: NodeId, key: &'a str, value: String) -> BoxFuture<'a, bool>;
}

/// What becomes of a node that asks to be registered.
#[derive(Debug)]
pub enum Joined {
    /// It is registered: the cluster's log secret.
    Registered(Zeroizing<[u8; 32]>),
    /// Another node leads; 0 = none is known.
    NotLeader(u64),
    /// Why not, in words for people.
    Refused(String),
}

/// Holds the handler once this node takes part. It is empty before, because the peer port is served from the beginning.
/// Clones share it.
#[derive(Clone, Default)]
pub struct HandlerSlot(Arc<OnceLock<Box<dyn PeerHandler>>>);

impl HandlerSlot {
    /// From now on this node takes part; only the first call has an effect.
    pub fn fill(&self, handler: impl PeerHandler) {
        self.0.get_or_init(|| Box::new(handler));
    }

    /// The handler, if this node takes part.
    pub(super) fn get(&self) -> Option<&dyn PeerHandler> {
        self.0.get().map(|handler| &**handler)
    }

    /// What answers Raft's messages. Before this node takes part they are refused, as if it did not run.
    pub(super) fn raft(&self) -> Result<&dyn RaftHandler, Refusal> {
        self.get().map(PeerHandler::raft).ok_or(Refusal::NotYet)
    }
}

/// Why the data directory of a peer cannot be enrolled.
#[derive(Debug, thiserror::Error)]
pub enum EnrollError {
    #[error("node {peer} is not registered, as far as this node knows")]
    NotRegistered { peer: NodeId },
    #[error(transparent)]
    Internal(BoxError),
}
