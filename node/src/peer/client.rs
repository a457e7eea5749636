//! The calls that this node makes to its peers. Those of Raft get their time limits and checks in [`crate::consensus`],
//! the others here.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt, TryFutureExt as _, future, stream::BoxStream};
use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use quorate_proto::peer::v1 as pb;
use tokio::sync::oneshot;
use tonic::{Response, Status};
use zeroize::Zeroizing;

use super::{
    channel::{Client, Connections, peer_error},
    handler::{Enrolled, Joined},
    peers::Peers,
};
use crate::{
    consensus::{AppendAnswers, Member, PeerAnswer, PeerError, PeerTransport, checked_answer},
    signer::Outbox,
    store::log::DirectoryId,
};

/// Time for an answer, which may be given after a write to disk.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Time for an answer about a registration, which is given when it is agreed on.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// A node may have to fetch an issuer's keys before it attests a login.
const ATTEST_TIMEOUT: Duration = Duration::from_secs(7);

/// Blocks in one message, at most.
pub(super) const MAX_BLOCKS: usize = 4_096;

/// Cosignatures asked for at once.
const ASKED: u32 = 1024;

/// Selects one of the connections to a peer.
type Route = fn(&Connections) -> Client;
const CONTROL: Route = |connections| connections.control.clone();
const DATA: Route = |connections| connections.data.clone();

impl Peers {
    /// Opens an append stream.
    fn open_append(
        &self,
        node: u64,
        route: Route,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> PeerAnswer<AppendAnswers> {
        let node = NodeId::new(node);
        // Dropped with the answers: HTTP/2 alone would keep the call open while requests may still come.
        let (open, ended) = oneshot::channel::<()>();
        let requests = Messages(requests.take_until(ended).boxed());
        let opened = self.request(node, route, |mut client| async move { client.append(requests).await });
        let this = self.clone();
        async move {
            let answers = opened.await?.map(move |answer: Result<_, Status>| {
                let _keeps_the_call = &open;
                this.check_not_banned(node)?;
                answer.map_err(|status| peer_error(node, &status))
            });
            Ok(answers.boxed())
        }
        .boxed()
    }

    /// Makes one call and gives its answer, whenever it comes.
    fn request<T, F>(
        &self,
        node: NodeId,
        route: Route,
        call: impl FnOnce(Client) -> F + Send + 'static,
    ) -> PeerAnswer<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let (client, this) = (self.reach(node, route), self.clone());
        async move {
            this.check_not_banned(node)?;
            let answer = call(client?).await;
            this.check_not_banned(node)?;
            answer.map(Response::into_inner).map_err(|status| this.failed(node, &status))
        }
        .boxed()
    }

    /// Makes one call and gives its answer, if that comes within `limit` and from `node`.
    async fn call<T, F>(
        &self,
        node: NodeId,
        limit: Duration,
        call: impl FnOnce(Client, Option<pb::Envelope>) -> F + Send + 'static,
        envelope: impl FnOnce(&T) -> Option<&pb::Envelope>,
    ) -> Result<T, PeerError>
    where
        T: Send + 'static,
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let own = Some(self.envelopes().to(node.get()));
        let answer = self.request(node, CONTROL, |client| call(client, own));
        checked_answer(self.envelopes(), node.get(), limit, answer, envelope).await
    }

    /// Tells `node` that this node starts with this data directory, and gives what that node knows.
    ///
    /// # Errors
    /// No answer, or one that makes no sense.
    pub async fn enroll(&self, node: NodeId, directory_id: DirectoryId) -> Result<Enrolled, PeerError> {
        let call = move |mut client: Client, envelope| async move {
            client.enroll(pb::EnrollRequest { envelope, life: directory_id.to_bytes() }).await
        };
        let answer = self.call(node, TIMEOUT, call, |answer| answer.envelope.as_ref()).await?;
        let directory_id = DirectoryId::from_bytes(&answer.life)
            .ok_or_else(|| PeerError::failed(node.get(), "a directory id is 16 bytes"))?;
        Ok(Enrolled { directory_id, takes_part: answer.takes_part })
    }

    /// Asks `node` to register this node with an encoded record.
    ///
    /// # Errors
    /// No answer, or one that makes no sense: the node may be registered.
    pub async fn join(&self, node: NodeId, record: Bytes) -> Result<Joined, PeerError> {
        use pb::join_response::Result as Out;
        let call = move |mut client: Client, envelope| async move {
            client.join(pb::JoinRequest { envelope, record }).await
        };
        let answer = self.call(node, JOIN_TIMEOUT, call, |answer| answer.envelope.as_ref()).await?;
        match answer.result {
            Some(Out::LogSecret(secret)) => {
                let secret: [u8; 32] = secret
                    .as_ref()
                    .try_into()
                    .map_err(|_| PeerError::failed(node.get(), "a log secret is 32 bytes"))?;
                Ok(Joined::Registered(Zeroizing::new(secret)))
            }
            Some(Out::NotLeader(leader)) => Ok(Joined::NotLeader(leader.leader)),
            Some(Out::Refused(why)) => Ok(Joined::Refused(why)),
            None => Err(PeerError::failed(node.get(), "an answer that says nothing")),
        }
    }

    /// Asks `node` for what it keeps of the beginning of an epoch. Nothing of it is checked.
    ///
    /// # Errors
    /// No answer, or one that makes no sense.
    pub async fn epoch(&self, node: NodeId, epoch: u64) -> Result<pb::GetEpochResponse, PeerError> {
        let call = move |mut client: Client, envelope| async move {
            client.get_epoch(pb::GetEpochRequest { envelope, epoch }).await
        };
        self.call(node, TIMEOUT, call, |answer| answer.envelope.as_ref()).await
    }

    /// Asks `node` to write a record of this one into the audit trail, and says whether it took it.
    ///
    /// # Errors
    /// No answer: it may be written.
    pub async fn record(&self, node: NodeId, key: String, value: String) -> Result<bool, PeerError> {
        let call = move |mut client: Client, envelope| async move {
            client.record(pb::RecordRequest { envelope, key, value }).await
        };
        Ok(self.call(node, TIMEOUT, call, |answer| answer.envelope.as_ref()).await?.taken)
    }

    /// Asks `node` to attest a login.
    ///
    /// # Errors
    /// The node did not respond.
    pub async fn attest_login(
        &self,
        node: NodeId,
        request: pb::AttestLoginRequest,
    ) -> Result<pb::AttestLoginResponse, PeerError> {
        let call = move |mut client: Client, envelope| async move {
            client.attest_login(pb::AttestLoginRequest { envelope, ..request }).await
        };
        self.call(node, ATTEST_TIMEOUT, call, |answer| answer.envelope.as_ref()).await
    }

    /// Sends evidence to `node`, even if it is banned, and returns the nodes that it has convicted as a result.
    ///
    /// # Errors
    /// The node did not respond, or its release does not know this call.
    pub(crate) async fn forward_evidence(
        &self,
        node: NodeId,
        evidence: String,
    ) -> Result<Vec<u64>, PeerError> {
        let mut client = self.reach(node, CONTROL)?;
        let request =
            pb::ForwardEvidenceRequest { envelope: Some(self.envelopes().to(node.get())), evidence };
        let call = async move {
            let response = client.forward_evidence(request).await;
            response.map(Response::into_inner).map_err(|status| peer_error(node, &status))
        };
        let response =
            checked_answer(self.envelopes(), node.get(), TIMEOUT, call.boxed(), |it| it.envelope.as_ref());
        Ok(response.await?.convicted_nodes)
    }

    /// Shows `node` the blocks that are held here, and gives those that it holds in their places, where they are others.
    /// Nothing of the answer is checked.
    ///
    /// # Errors
    /// No answer, or one that makes no sense.
    pub async fn compare_blocks(
        &self,
        node: NodeId,
        blocks: Vec<pb::BlockClaim>,
    ) -> Result<Vec<pb::BlockClaim>, PeerError> {
        let call = move |mut client: Client, envelope| async move {
            client.compare_blocks(pb::CompareBlocksRequest { envelope, blocks }).await
        };
        let blocks = self.call(node, TIMEOUT, call, |answer| answer.envelope.as_ref()).await?.blocks;
        if blocks.len() > MAX_BLOCKS {
            let why = format!("{} blocks, at most {MAX_BLOCKS} are taken", blocks.len());
            return Err(PeerError::failed(node.get(), why));
        }
        Ok(blocks)
    }
}

impl Outbox for Peers {
    fn send(&self, cosignatures: Vec<pb::Cosignature>) {
        self.broadcast(&cosignatures);
    }

    fn pause_batching(&self) {
        self.broadcast(&[]);
    }

    fn ask(
        &self,
        node: NodeId,
        ledger: LedgerName,
        from: TreeSize,
        refresh: bool,
    ) -> PeerAnswer<Vec<pb::Cosignature>> {
        let call = move |mut client: Client, envelope| async move {
            let (ledger, from_size) = (ledger.as_str().to_owned(), from.get());
            let request = pb::GetCosignaturesRequest { envelope, ledger, from_size, limit: ASKED, refresh };
            client.get_cosignatures(request).await
        };
        let this = self.clone();
        async move {
            let answer = this.call(node, TIMEOUT, call, |answer| answer.envelope.as_ref()).await;
            answer.map(|answer| answer.cosignatures)
        }
        .boxed()
    }
}

/// The messages of a call. A type of its own because the compiler cannot see through a boxed stream that the
/// call's future may move between threads.
struct Messages<T>(BoxStream<'static, T>);

impl<T> Stream for Messages<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        self.0.poll_next_unpin(cx)
    }
}

impl PeerTransport for Peers {
    /// What the records say comes first: Raft's configuration follows them a moment later.
    fn learn(&self, node: u64, member: &Member) {
        if !self.known().contains(&NodeId::new(node)) {
            self.learn_address(NodeId::new(node), &member.peer_address);
        }
    }

    fn append(
        &self,
        node: u64,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> PeerAnswer<AppendAnswers> {
        self.open_append(node, DATA, requests)
    }

    fn heartbeats(
        &self,
        node: u64,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> PeerAnswer<AppendAnswers> {
        // Waiting for the response headers would delay a new leader's first heartbeat by a round trip.
        future::ok(self.open_append(node, CONTROL, requests).try_flatten_stream().boxed()).boxed()
    }

    fn delivered_bytes(&self, node: u64) -> u64 {
        self.reach(NodeId::new(node), |connections| connections.window.delivered_bytes()).unwrap_or(0)
    }

    fn vote(&self, node: u64, request: pb::VoteRequest) -> PeerAnswer<pb::VoteResponse> {
        self.request(NodeId::new(node), CONTROL, |mut client| async move { client.vote(request).await })
    }

    fn offer_snapshot(&self, node: u64, offer: pb::SnapshotOffer) -> PeerAnswer<pb::SnapshotAnswer> {
        self.request(NodeId::new(node), DATA, |mut client| async move { client.offer_snapshot(offer).await })
    }

    fn install_snapshot(
        &self,
        node: u64,
        chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> PeerAnswer<pb::SnapshotResponse> {
        let chunks = Messages(chunks);
        self.request(
            NodeId::new(node),
            DATA,
            |mut client| async move { client.install_snapshot(chunks).await },
        )
    }

    fn read_index(&self, node: u64, request: pb::ReadIndexRequest) -> PeerAnswer<pb::ReadIndexResponse> {
        self.request(NodeId::new(node), CONTROL, |mut client| async move { client.read_index(request).await })
    }

    fn ask_room(&self, node: u64, request: pb::RoomRequest) -> PeerAnswer<pb::RoomResponse> {
        self.request(NodeId::new(node), CONTROL, |mut client| async move { client.ask_room(request).await })
    }

    fn transfer_leader(
        &self,
        node: u64,
        request: pb::TransferLeaderRequest,
    ) -> PeerAnswer<pb::TransferLeaderResponse> {
        self.request(
            NodeId::new(node),
            CONTROL,
            |mut client| async move { client.transfer_leader(request).await },
        )
    }
}
