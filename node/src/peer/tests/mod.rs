//! Two nodes over real sockets; behind each, a handler that records what reaches it.

mod calls;
mod cosigning;
mod faults;
mod versions;

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use futures::{
    FutureExt, StreamExt,
    future::{self, BoxFuture},
    stream::BoxStream,
};
use quorate_core::{
    name::{ClusterId, LedgerName},
    position::{NodeId, TreeSize},
};
use quorate_proto::peer::v1 as pb;
use tokio::{sync::oneshot, task::JoinHandle};

use super::{
    Admission, Enrolled, HandlerSlot, Handlers, Joined, PeerHandler, Peers, SPOKEN, Unauthorized,
    VersionCheck, Versions, serve,
};
use crate::{
    activity::RefusedPeers,
    clock::Clock,
    consensus::{Envelopes, RaftAnswer, RaftHandler, Refusal},
    peer::EnrollError,
    store::log::DirectoryId,
    tls::{Authority, Credentials, Limits, PeerIdentity, PeerSecurity, PeerTls, Roots, listen},
};

const CLUSTER: ClusterId = ClusterId::new([7; 16]);
const PATIENCE: Duration = Duration::from_secs(20);
const MESSAGE_BYTES: usize = 4 << 20;

fn id(number: u64) -> NodeId {
    NodeId::new(number)
}

fn node(number: u64) -> PeerIdentity {
    PeerIdentity { cluster: CLUSTER, node: id(number) }
}

fn envelope(own: PeerIdentity, to: NodeId) -> pb::Envelope {
    Envelopes::new(*own.cluster.as_bytes(), own.node.get()).to(to.get())
}

/// Issues the certificates of one cluster.
struct Cluster(Authority);

impl Cluster {
    fn new() -> Self {
        Self(Authority::create("test", Clock::system().now()).unwrap())
    }

    fn security(&self, own: PeerIdentity) -> PeerSecurity {
        let now = Clock::system().now();
        let issued = self.0.issue_peer(own, now).unwrap();
        let credentials = Credentials::from_pem(&issued.certificate, &issued.key).unwrap();
        let roots = Roots::from_pem(self.0.certificate_pem()).unwrap();
        PeerSecurity::Tls(PeerTls::new(own, credentials, roots, now).unwrap())
    }

    /// The dialling side of a node that knows node 1 at `address`.
    fn dialler(&self, number: u64, address: &str) -> Peers {
        let peers = Peers::new(node(number), self.security(node(number)), MESSAGE_BYTES);
        peers.learn_address(id(1), address);
        peers
    }
}

/// What reached a node.
#[derive(Default)]
struct Seen {
    /// Who the connection proved, and who the envelope named, of each Raft message.
    raft: Vec<(u64, u64)>,
    cosignatures: Vec<(NodeId, pb::Cosignature)>,
    /// Batches that only say that somebody waits.
    pauses: usize,
    asked: Vec<(String, u64, usize, bool)>,
    enrolled: Vec<(NodeId, DirectoryId)>,
    ended_streams: usize,
    snapshot_bytes: usize,
}

#[derive(Clone, Default)]
struct Recorder {
    seen: Arc<Mutex<Seen>>,
    /// While it is locked, snapshots are not read.
    gate: Arc<tokio::sync::Mutex<()>>,
}

impl Recorder {
    fn saw<T>(&self, look: impl FnOnce(&mut Seen) -> T) -> T {
        look(&mut self.seen.lock().unwrap())
    }

    async fn until(&self, condition: impl Fn(&Seen) -> bool) {
        let waiting = async {
            while !self.saw(|seen| condition(seen)) {
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        };
        tokio::time::timeout(PATIENCE, waiting).await.unwrap();
    }

    fn note(&self, peer: u64, envelope: Option<&pb::Envelope>) {
        self.saw(|seen| seen.raft.push((peer, envelope.map_or(0, |envelope| envelope.from))));
    }
}

/// Notes the end of a stream.
struct Ended(Recorder);

impl Drop for Ended {
    fn drop(&mut self) {
        self.0.saw(|seen| seen.ended_streams += 1);
    }
}

impl RaftHandler for Recorder {
    fn append(
        &self,
        peer: u64,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> BoxStream<'static, Result<pb::AppendResponse, Refusal>> {
        let (this, ended) = (self.clone(), Ended(self.clone()));
        requests
            .map(move |request| {
                let _held = &ended;
                this.note(peer, request.envelope.as_ref());
                let matching = request.prev_log_id;
                let result = Some(pb::append_response::Result::Accepted(pb::AppendAccepted { matching }));
                match request.leader_commit {
                    Some(_) => Err(Refusal::Block("planted".into())),
                    None => {
                        let envelope = Some(envelope(node(1), id(peer)));
                        Ok(pb::AppendResponse { envelope, result, applied_index: None })
                    }
                }
            })
            .boxed()
    }

    fn vote(&self, peer: u64, request: pb::VoteRequest) -> RaftAnswer<'_, pb::VoteResponse> {
        self.note(peer, request.envelope.as_ref());
        let envelope = Some(envelope(node(1), id(peer)));
        let answer = pb::VoteResponse { envelope, vote: request.vote, granted: true, ..Default::default() };
        future::ready(Ok(answer)).boxed()
    }

    fn offer_snapshot(&self, _: u64, _: pb::SnapshotOffer) -> RaftAnswer<'_, pb::SnapshotAnswer> {
        future::ready(Err(Refusal::Stopped)).boxed()
    }

    fn install_snapshot(
        &self,
        _: u64,
        mut chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> RaftAnswer<'_, pb::SnapshotResponse> {
        let answer = async move {
            while let Some(chunk) = chunks.next().await {
                drop(self.gate.lock().await);
                match chunk.step {
                    Some(pb::snapshot_chunk::Step::Data(data)) => {
                        self.saw(|seen| seen.snapshot_bytes += data.data.len());
                    }
                    Some(pb::snapshot_chunk::Step::End(_)) => {
                        return Ok(pb::SnapshotResponse { envelope: None, vote: None });
                    }
                    _ => {}
                }
            }
            Err(Refusal::Snapshot("the stream ended before the snapshot did".to_owned()))
        };
        answer.boxed()
    }

    fn read_index(&self, peer: u64, request: pb::ReadIndexRequest) -> RaftAnswer<'_, pb::ReadIndexResponse> {
        self.note(peer, request.envelope.as_ref());
        future::ready(Err(Refusal::Stopped)).boxed()
    }

    fn ask_room(&self, _: u64, _: pb::RoomRequest) -> RaftAnswer<'_, pb::RoomResponse> {
        future::ready(Err(Refusal::Stopped)).boxed()
    }

    fn transfer_leader(
        &self,
        peer: u64,
        request: pb::TransferLeaderRequest,
    ) -> RaftAnswer<'_, pb::TransferLeaderResponse> {
        self.note(peer, request.envelope.as_ref());
        future::ready(Err(Refusal::Block("no".into()))).boxed()
    }
}

impl PeerHandler for Recorder {
    fn raft(&self) -> &dyn RaftHandler {
        self
    }

    fn take_cosignatures(&self, from: NodeId, batch: Vec<pb::Cosignature>) {
        self.saw(|seen| seen.pauses += usize::from(batch.is_empty()));
        self.saw(|seen| seen.cosignatures.extend(batch.into_iter().map(|cosignature| (from, cosignature))));
    }

    fn own_cosignatures<'a>(
        &'a self,
        ledger: &'a LedgerName,
        from: TreeSize,
        limit: usize,
        refresh: bool,
    ) -> BoxFuture<'a, Vec<pb::Cosignature>> {
        self.saw(|seen| seen.asked.push((ledger.as_str().to_owned(), from.get(), limit, refresh)));
        future::ready(vec![cosignature(from.get())]).boxed()
    }

    fn join(&self, peer: NodeId, record: Bytes) -> BoxFuture<'_, Joined> {
        future::ready(Joined::Refused(format!("node {peer} sent {} bytes", record.len()))).boxed()
    }

    fn epoch(&self, epoch: u64) -> BoxFuture<'_, (Bytes, Vec<pb::NodeCosignature>)> {
        future::ready((Bytes::from(vec![u8::try_from(epoch).unwrap()]), Vec::new())).boxed()
    }

    /// It holds another block at every even height.
    fn record<'a>(&'a self, _: NodeId, _: &'a str, _: String) -> BoxFuture<'a, bool> {
        Box::pin(async { false })
    }

    fn compare_blocks(&self, theirs: &[pb::BlockClaim]) -> Vec<pb::BlockClaim> {
        theirs.iter().filter(|block| block.height % 2 == 0).cloned().collect()
    }
}

impl Admission for Recorder {
    /// Node 7 was removed.
    fn authorize(&self, peer: NodeId) -> Result<(), Unauthorized> {
        match peer.get() {
            7 => Err(Unauthorized { why: "planted".to_owned(), removed_in: Some(4) }),
            _ => Ok(()),
        }
    }

    fn enroll(
        &self,
        peer: NodeId,
        directory_id: DirectoryId,
    ) -> BoxFuture<'_, Result<Enrolled, EnrollError>> {
        self.saw(|seen| seen.enrolled.push((peer, directory_id)));
        future::ready(Ok(Enrolled { directory_id, takes_part: true })).boxed()
    }
}

/// A client that says nothing of itself.
async fn plain_client(address: &str) -> pb::peer_client::PeerClient<tonic::transport::Channel> {
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}")).unwrap();
    pb::peer_client::PeerClient::new(endpoint.connect().await.unwrap())
}

fn cosignature(size: u64) -> pb::Cosignature {
    pb::Cosignature { ledger: "default".to_owned(), size, ..pb::Cosignature::default() }
}

/// Node 1, answering.
struct Answering {
    address: String,
    recorder: Recorder,
    refused: RefusedPeers,
    stop: oneshot::Sender<()>,
    done: JoinHandle<()>,
}

impl Answering {
    async fn start(security: PeerSecurity) -> Self {
        Self::at("127.0.0.1:0", security).await
    }

    async fn at(address: &str, security: PeerSecurity) -> Self {
        Self::speaking(address, security, SPOKEN).await
    }

    async fn speaking(address: &str, security: PeerSecurity, spoken: Versions) -> Self {
        let slot = HandlerSlot::default();
        let this = Self::before_it_takes_part(address, security, spoken, slot.clone()).await;
        slot.fill(this.recorder.clone());
        this
    }

    /// It takes part when the slot is filled.
    async fn before_it_takes_part(
        address: &str,
        security: PeerSecurity,
        spoken: Versions,
        slot: HandlerSlot,
    ) -> Self {
        let listener = listen("peer", address, security.listening(), Limits::default()).await.unwrap();
        let address = listener.local_addr().to_string();
        let recorder = Recorder::default();
        let (stop, stopped) = oneshot::channel();
        let refused = RefusedPeers::default();
        let versions = VersionCheck::new(id(1), spoken, refused.clone());
        let handlers = Handlers { admission: Arc::new(recorder.clone()), node: slot, versions };
        let done = tokio::spawn(async move {
            let shutdown = async { drop(stopped.await) };
            serve(listener.incoming(), node(1), handlers, MESSAGE_BYTES, shutdown).await.unwrap();
        });
        Self { address, recorder, refused, stop, done }
    }

    async fn stop(self) -> String {
        self.stop.send(()).unwrap();
        tokio::time::timeout(PATIENCE, self.done).await.unwrap().unwrap();
        self.address
    }
}
