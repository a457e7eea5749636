//! Raft's messages between nodes, in both directions: [`PeerTransport`] makes the calls of this node,
//! [`RaftHandler`] answers those of others. A boundary: [`crate::peer`] is on the other side.
//!
//! Contract. Messages of one `append` call arrive in order, and so do its answers.
//! A failure to get an answer is an error, and nothing else: it is never taken for a grant. Timeouts of
//! whole calls are enforced by the caller, keepalive and message size limits by the connection.

use std::time::Duration;

use futures::{future::BoxFuture, stream::BoxStream};
use quorate_proto::peer::v1 as pb;

use super::{
    envelope::Envelopes,
    membership::{Member, NodeId},
    refusal::{Refusal, RefusalCode},
};

/// Why a call to a peer gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    #[error("node {node} cannot be reached: {why}")]
    Unreachable {
        /// The peer.
        node: NodeId,
        /// What happened.
        why: String,
    },
    /// The call failed after it was sent: lost, refused by the peer, or answered with nonsense.
    #[error("the call to node {node} failed: {why}")]
    Failed {
        /// The peer.
        node: NodeId,
        /// What happened.
        why: String,
        /// `None` if the peer did not refuse the call.
        code: Option<RefusalCode>,
    },
    #[error("node {node} did not answer within {millis} ms")]
    Timeout {
        /// The peer.
        node: NodeId,
        /// How long was waited, in milliseconds.
        millis: u64,
    },
}

impl PeerError {
    pub(crate) fn failed(node: NodeId, why: impl ToString) -> Self {
        Self::Failed { node, why: why.to_string(), code: None }
    }

    /// Why the peer refused the call.
    pub(crate) fn refusal_code(&self) -> RefusalCode {
        match self {
            Self::Failed { code: Some(code), .. } => *code,
            Self::Failed { code: None, .. } | Self::Unreachable { .. } | Self::Timeout { .. } => {
                RefusalCode::Other
            }
        }
    }

    pub(crate) fn timeout(node: NodeId, limit: Duration) -> Self {
        Self::Timeout { node, millis: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX) }
    }
}

/// The answer of a peer to a call of this node.
pub type PeerAnswer<T> = BoxFuture<'static, Result<T, PeerError>>;

/// A stream of answers to append requests.
pub type AppendAnswers = BoxStream<'static, Result<pb::AppendResponse, PeerError>>;

/// The connections to the other nodes.
pub trait PeerTransport: Send + Sync + 'static {
    /// Tells where a node is reached, as the membership says. Called before the first call to it, and again
    /// when the address changed. Must not block.
    fn learn(&self, node: NodeId, member: &Member);

    /// Opens a long-lived stream of append requests, and of their answers in the same order. Dropping the
    /// answers ends the call.
    fn append(
        &self,
        node: NodeId,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> PeerAnswer<AppendAnswers>;

    /// Like [`PeerTransport::append`], for requests without entries. A transport with limited bandwidth must not queue them
    /// behind entries or snapshots.
    fn heartbeats(
        &self,
        node: NodeId,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> PeerAnswer<AppendAnswers> {
        self.append(node, requests)
    }

    /// A counter that grows while entries or snapshots reach `node`, also in the middle of a message. A transport that
    /// delivers each message at once does not need one.
    fn delivered_bytes(&self, _node: NodeId) -> u64 {
        0
    }

    /// Asks for a vote or a pre-vote.
    fn vote(&self, node: NodeId, request: pb::VoteRequest) -> PeerAnswer<pb::VoteResponse>;

    /// Offers a snapshot; answered with what is missing of it.
    fn offer_snapshot(&self, node: NodeId, offer: pb::SnapshotOffer) -> PeerAnswer<pb::SnapshotAnswer>;

    /// Sends what is missing of the snapshot that was offered last; answered when it is installed or refused.
    fn install_snapshot(
        &self,
        node: NodeId,
        chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> PeerAnswer<pb::SnapshotResponse>;

    /// Asks the leader for a read position.
    fn read_index(&self, node: NodeId, request: pb::ReadIndexRequest) -> PeerAnswer<pb::ReadIndexResponse>;

    /// Asks whether a node has room to lead.
    fn ask_room(&self, node: NodeId, request: pb::RoomRequest) -> PeerAnswer<pb::RoomResponse>;

    /// Hands leadership over.
    fn transfer_leader(
        &self,
        node: NodeId,
        request: pb::TransferLeaderRequest,
    ) -> PeerAnswer<pb::TransferLeaderResponse>;
}

/// Waits for the answer of `node` for `limit` at most, and checks that its envelope says the same.
pub(crate) async fn checked_answer<T>(
    envelopes: &Envelopes,
    node: NodeId,
    limit: Duration,
    answer: PeerAnswer<T>,
    envelope: impl FnOnce(&T) -> Option<&pb::Envelope>,
) -> Result<T, PeerError> {
    let answer = tokio::time::timeout(limit, answer).await;
    let answer = answer.map_err(|_| PeerError::timeout(node, limit))??;
    envelopes.check(envelope(&answer), node).map_err(|error| PeerError::failed(node, error))?;
    Ok(answer)
}

/// This node's answer to a call of a peer.
pub type RaftAnswer<'a, T> = BoxFuture<'a, Result<T, Refusal>>;

/// Answers the Raft messages of other nodes. `peer` is the node that the connection proved; every message is refused
/// whose envelope does not say the same, or is not for this node and cluster.
pub trait RaftHandler: Send + Sync + 'static {
    /// Answers append requests in their order; the first error ends the call.
    fn append(
        &self,
        peer: NodeId,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> BoxStream<'static, Result<pb::AppendResponse, Refusal>>;

    /// Answers a vote or pre-vote request.
    fn vote(&self, peer: NodeId, request: pb::VoteRequest) -> RaftAnswer<'_, pb::VoteResponse>;

    /// Says what is missing of a snapshot.
    fn offer_snapshot(&self, peer: NodeId, offer: pb::SnapshotOffer) -> RaftAnswer<'_, pb::SnapshotAnswer>;

    /// Receives and installs the snapshot that was offered last. A stream that ends early was cut.
    fn install_snapshot(
        &self,
        peer: NodeId,
        chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> RaftAnswer<'_, pb::SnapshotResponse>;

    /// Gives a read position.
    fn read_index(
        &self,
        peer: NodeId,
        request: pb::ReadIndexRequest,
    ) -> RaftAnswer<'_, pb::ReadIndexResponse>;

    /// Says whether this node has room to lead.
    fn ask_room(&self, peer: NodeId, request: pb::RoomRequest) -> RaftAnswer<'_, pb::RoomResponse>;

    /// Takes over leadership.
    fn transfer_leader(
        &self,
        peer: NodeId,
        request: pb::TransferLeaderRequest,
    ) -> RaftAnswer<'_, pb::TransferLeaderResponse>;
}
