//! [`Outbound`] as openraft wants a network: the adapter for its `RaftNetworkFactory`, one client per peer and purpose.
//!
//! Errors stay errors. A peer that answers nonsense is treated like one that does not answer. Pre-vote is a
//! call of its own: openraft's default would count an unimplemented pre-vote as granted.

use std::time::Duration;

use futures::{Stream, StreamExt, future::BoxFuture, stream::BoxStream};
use openraft::{
    OptionalSend,
    alias::{SnapshotOf, VoteOf},
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError},
    network::{
        Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
        RaftNetworkFactory,
    },
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
        VoteRequest, VoteResponse,
    },
};
use tokio::time::Instant;

use super::{
    append_stream::{AppendStream, Traffic},
    codec,
    membership::{Member, NodeId},
    openraft_state_machine::SnapshotSource,
    openraft_types::{TypeConfig, from_raft_id, from_raft_vote, to_raft_vote},
    outbound::Outbound,
    peer_transport::PeerError,
    snapshot_send,
};

type Rpc<T> = Result<T, RPCError<TypeConfig>>;

impl RaftNetworkFactory<TypeConfig> for Outbound {
    type Network = RaftClient;

    async fn new_client(&mut self, target: NodeId, member: &Member) -> RaftClient {
        self.transport.learn(target, member);
        RaftClient {
            outbound: self.clone(),
            node: target,
            traffic: Traffic::Entries,
            stream: None,
            asked: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, member: &Member) -> RaftClient {
        RaftClient { traffic: Traffic::Heartbeats, ..self.new_client(target, member).await }
    }
}

/// Time between two attempts to open an append stream, at least. Well below an election timeout, so that a peer that comes
/// back is heard in time.
const REOPEN_PAUSE: Duration = Duration::from_millis(50);

/// Openraft's calls to one peer. Replication, heartbeats and snapshots have one each.
pub(crate) struct RaftClient {
    outbound: Outbound,
    node: NodeId,
    traffic: Traffic,
    /// The open append stream, kept between sessions. `None` before the first and after an error.
    stream: Option<AppendStream>,
    /// When a stream was last asked for.
    asked: Option<Instant>,
}

impl RaftClient {
    /// A new stream. Every round of reads triggers a heartbeat, so without a pause a peer that is down would be called
    /// thousands of times a second.
    async fn open(&mut self) -> Result<AppendStream, PeerError> {
        if let Some(asked) = self.asked {
            tokio::time::sleep_until(asked + REOPEN_PAUSE).await;
        }
        self.asked = Some(Instant::now());
        AppendStream::open(self.outbound.clone(), self.node, self.traffic).await
    }

    async fn ask_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
        pre_vote: bool,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        let Self { outbound, node, .. } = self;
        let mut message = codec::vote_request(outbound.envelopes.to(*node), request, pre_vote);
        message.committed_block = outbound.forks.committed_block();
        let answer = outbound.transport.vote(*node, message);
        let answer = outbound.ask(*node, outbound.timeouts.vote, answer, |a| a.envelope.as_ref()).await?;
        // A refusal still reaches Raft, which may have to learn a later term from it.
        if let Some(fork) = outbound.forks.find_fork(answer.committed_block.as_ref())
            && answer.granted
        {
            return Err(PeerError::failed(
                *node,
                format!("it has committed a different block up to entry {fork}"),
            )
            .into());
        }
        let response = codec::vote_result(answer).map_err(|error| PeerError::failed(*node, error))?;
        let is_granted = response.vote_granted && (pre_vote || response.vote == request.vote);
        outbound.deposed.check_response(*node, !is_granted)?;
        Ok(response)
    }
}

impl NetBackoff<TypeConfig> for RaftClient {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetStreamAppend<TypeConfig> for RaftClient {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, Rpc<BoxStream<'s, Rpc<AppendResult<TypeConfig>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let stream = match self.stream.take() {
                Some(stream) => stream,
                None => self.open().await?,
            };
            Ok(stream.session(input, &mut self.stream).boxed())
        })
    }
}

impl NetVote<TypeConfig> for RaftClient {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        self.ask_vote(&request, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<VoteResponse<TypeConfig>> {
        if self.outbound.lease.is_restored(from_raft_vote(&request.vote).term.saturating_sub(1)) {
            return Err(PeerError::failed(self.node, "the leader's lease has not expired").into());
        }
        self.ask_vote(&request, true).await
    }
}

impl NetSnapshot<TypeConfig> for RaftClient {
    type SnapshotData = SnapshotSource;

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, SnapshotSource>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let SnapshotSource::Local(current) = snapshot.snapshot else {
            let error = PeerError::failed(self.node, "a snapshot that is being received is not sent on");
            return Err(StreamingError::Network(NetworkError::new(&error)));
        };
        let least = snapshot.meta.last_log_id.as_ref().map(from_raft_id);
        let own = from_raft_vote(&vote);
        let sending = async {
            let theirs = snapshot_send::send(&self.outbound, self.node, own, least, &current).await?;
            self.outbound.deposed.check_response(self.node, theirs != own).map(|()| theirs)
        };
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => match sent {
                Ok(vote) => Ok(SnapshotResponse::new(to_raft_vote(vote))),
                Err(error) => Err(RPCError::<TypeConfig>::from(error).into()),
            },
        }
    }
}

impl NetTransferLeader<TypeConfig> for RaftClient {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Rpc<TransferLeaderResponse<TypeConfig>> {
        let Self { outbound, node, .. } = self;
        let message = codec::transfer_request(outbound.envelopes.to(*node), &request);
        let answer = outbound.transport.transfer_leader(*node, message);
        let answer = outbound.ask(*node, outbound.timeouts.transfer, answer, |a| a.envelope.as_ref()).await?;
        codec::transfer_result(answer, &request).map_err(|error| PeerError::failed(*node, error).into())
    }
}
