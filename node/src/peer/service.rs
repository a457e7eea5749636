//! The peer port: answers the calls of other nodes. Who calls, and in which version, is checked here; Raft's messages go on
//! to a [`RaftHandler`], which checks them itself.

use std::{future::Future, pin::pin, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    StreamExt, future,
    stream::{self, BoxStream},
};
use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use quorate_proto::peer::v1::{
    self as pb,
    peer_server::{Peer, PeerServer},
};
use tokio::sync::watch;
use tonic::{
    Request, Response, Status, Streaming, body::Body, codegen::http, metadata::MetadataValue,
    transport::Server,
};
use tower::util::MapResponseLayer;

use super::{
    channel::{
        CONNECTION_WINDOW, MAX_FRAME, NODE_HEADER, PING_INTERVAL, PING_TIMEOUT, REFUSAL_HEADER,
        REMOVED_HEADER, STREAM_WINDOW,
    },
    client::MAX_BLOCKS,
    cosign_stream::MAX_BATCH,
    handler::{Handlers, Joined, Unauthorized},
};
use crate::{
    consensus::{Envelopes, RaftHandler, Refusal},
    signer::on_signatures,
    store::log::DirectoryId,
    tls::{ConnectionInfo, Incoming, PeerIdentity},
};

/// Calls in flight on one connection, at most: a few long streams and short ones beside them.
const MAX_CALLS: u32 = 64;
/// After a stop, calls in flight have this long to end.
const GRACE: Duration = Duration::from_secs(3);

/// Answers peers on all connections of `incoming` until `shutdown` completes; then ends every stream and returns
/// when connections are closed, or after a few seconds. Messages over `message_bytes` are refused.
///
/// # Errors
/// The server library's, which with connections of our own making does not happen.
pub async fn serve(
    incoming: Incoming,
    own: PeerIdentity,
    handlers: Handlers,
    message_bytes: usize,
    shutdown: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    let (stop, stopping) = watch::channel(false);
    let versions = handlers.versions.clone();
    let envelopes = Envelopes::new(*own.cluster.as_bytes(), own.node.get());
    let service = PeerServer::new(Service { envelopes, handlers, stopping: stopping.clone() })
        .max_decoding_message_size(message_bytes)
        .max_encoding_message_size(message_bytes);
    // On every answer, refusals included.
    let announcing = MapResponseLayer::new(move |mut answer: http::Response<Body>| {
        versions.announce(answer.headers_mut());
        answer
    });
    let serving = Server::builder()
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_frame_size(MAX_FRAME)
        .max_concurrent_streams(MAX_CALLS)
        .layer(announcing)
        .add_service(service)
        .serve_with_incoming_shutdown(incoming, stopped(stopping));
    let mut serving = pin!(serving);
    tokio::select! {
        ended = &mut serving => return ended,
        () = shutdown => stop.send_replace(true),
    };
    tokio::time::timeout(GRACE, serving).await.unwrap_or(Ok(()))
}

/// Completes when the server stops.
async fn stopped(mut stopping: watch::Receiver<bool>) {
    // An error means that the sender is gone, which is a stop too.
    drop(stopping.wait_for(|stop| *stop).await);
}

struct Service {
    envelopes: Envelopes,
    handlers: Handlers,
    stopping: watch::Receiver<bool>,
}

type Answers<T> = BoxStream<'static, Result<T, Status>>;

impl Service {
    /// Which node is calling, if it may make this call.
    fn authorized<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let peer = self.identified(request)?;
        self.handlers.admission.authorize(peer).map_err(unauthorized)?;
        Ok(peer)
    }

    /// Which node is calling, if it speaks a version that this node speaks.
    fn identified<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let peer = caller(request)?;
        self.handlers.versions.check(peer, request.metadata())?;
        self.handlers.admission.called_by(peer);
        Ok(peer)
    }

    /// Checks the envelope of a message of `peer`; gives that of the answer.
    fn checked(&self, peer: NodeId, envelope: Option<&pb::Envelope>) -> Result<Option<pb::Envelope>, Status> {
        self.envelopes.check(envelope, peer.get()).map_err(|error| status(error.into()))?;
        Ok(Some(self.envelopes.to(peer.get())))
    }

    fn raft(&self) -> Result<&dyn RaftHandler, Status> {
        self.handlers.node.raft().map_err(status)
    }

    /// The messages of a stream, until its sender is convicted.
    fn until_banned<T: Send + 'static>(
        &self,
        peer: NodeId,
        request: Request<Streaming<T>>,
    ) -> BoxStream<'static, T> {
        intact(request.into_inner()).take_until(self.handlers.admission.banned(peer)).boxed()
    }

    /// A stream of answers that ends when the server stops: long calls must not keep it from stopping.
    fn answers<T: Send + 'static>(
        &self,
        answers: impl futures::Stream<Item = Result<T, Status>> + Send + 'static,
    ) -> Response<Answers<T>> {
        Response::new(answers.take_until(stopped(self.stopping.clone())).boxed())
    }
}

#[tonic::async_trait]
impl Peer for Service {
    type AppendStream = Answers<pb::AppendResponse>;
    type CosignStream = Answers<pb::CosignBatch>;

    async fn append(
        &self,
        request: Request<Streaming<pb::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let peer = self.authorized(&request)?;
        let answers = match self.handlers.node.raft() {
            Ok(raft) => raft.append(peer.get(), self.until_banned(peer, request)),
            Err(refusal) => stream::once(future::ready(Err(refusal))).boxed(),
        };
        Ok(self.answers(answers.map(|answer| answer.map_err(status))))
    }

    async fn ping(&self, request: Request<pb::Blank>) -> Result<Response<pb::Blank>, Status> {
        self.identified(&request).map(|_| Response::new(pb::Blank {}))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> Result<Response<pb::VoteResponse>, Status> {
        let peer = self.authorized(&request)?;
        response(self.raft()?.vote(peer.get(), request.into_inner()).await)
    }

    async fn offer_snapshot(
        &self,
        request: Request<pb::SnapshotOffer>,
    ) -> Result<Response<pb::SnapshotAnswer>, Status> {
        let peer = self.authorized(&request)?;
        response(self.raft()?.offer_snapshot(peer.get(), request.into_inner()).await)
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::SnapshotChunk>>,
    ) -> Result<Response<pb::SnapshotResponse>, Status> {
        let peer = self.authorized(&request)?;
        let raft = self.raft()?;
        tokio::select! {
            installed = raft.install_snapshot(peer.get(), self.until_banned(peer, request)) => response(installed),
            () = stopped(self.stopping.clone()) => Err(status(Refusal::Stopped)),
        }
    }

    async fn read_index(
        &self,
        request: Request<pb::ReadIndexRequest>,
    ) -> Result<Response<pb::ReadIndexResponse>, Status> {
        let peer = self.authorized(&request)?;
        response(self.raft()?.read_index(peer.get(), request.into_inner()).await)
    }

    async fn ask_room(
        &self,
        request: Request<pb::RoomRequest>,
    ) -> Result<Response<pb::RoomResponse>, Status> {
        let peer = self.identified(&request)?;
        response(self.raft()?.ask_room(peer.get(), request.into_inner()).await)
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> Result<Response<pb::TransferLeaderResponse>, Status> {
        let peer = self.authorized(&request)?;
        response(self.raft()?.transfer_leader(peer.get(), request.into_inner()).await)
    }

    async fn cosign(
        &self,
        request: Request<Streaming<pb::CosignBatch>>,
    ) -> Result<Response<Self::CosignStream>, Status> {
        let peer = self.authorized(&request)?;
        let (envelopes, node) = (self.envelopes.clone(), self.handlers.node.clone());
        let admission = Arc::clone(&self.handlers.admission);
        let mut batches = request.into_inner();
        let taking = async move {
            while let Some(batch) = batches.message().await? {
                let checked = envelopes.check(batch.envelope.as_ref(), peer.get());
                checked.map_err(|error| status(error.into()))?;
                // It may have been removed since the call began.
                admission.authorize(peer).map_err(unauthorized)?;
                if batch.cosignatures.len() > MAX_BATCH {
                    let got = batch.cosignatures.len();
                    let text = format!("cosignatures: {got} in one batch, at most {MAX_BATCH} are taken");
                    return Err(Status::invalid_argument(text));
                }
                let (node, count) = (node.clone(), batch.cosignatures.len());
                let take = move || {
                    if let Some(node) = node.get() {
                        node.take_cosignatures(peer, batch.cosignatures);
                    }
                };
                on_signatures(count, take).await;
            }
            Ok(())
        };
        // Nothing is sent back on this call: this node's own cosignatures go over the connection it dials.
        let ended =
            stream::once(taking).filter_map(|end: Result<(), Status>| future::ready(end.err().map(Err)));
        Ok(self.answers(ended))
    }

    async fn get_cosignatures(
        &self,
        request: Request<pb::GetCosignaturesRequest>,
    ) -> Result<Response<pb::GetCosignaturesResponse>, Status> {
        let peer = self.authorized(&request)?;
        let pb::GetCosignaturesRequest { envelope, ledger, from_size, limit, refresh } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        let ledger =
            LedgerName::new(&ledger).map_err(|error| Status::invalid_argument(format!("ledger: {error}")))?;
        let limit = usize::try_from(limit).unwrap_or(MAX_BATCH).min(MAX_BATCH);
        let cosignatures = match self.handlers.node.get() {
            Some(node) => node.own_cosignatures(&ledger, TreeSize::new(from_size), limit, refresh).await,
            None => Vec::new(),
        };
        Ok(Response::new(pb::GetCosignaturesResponse { envelope, cosignatures }))
    }

    async fn enroll(
        &self,
        request: Request<pb::EnrollRequest>,
    ) -> Result<Response<pb::EnrollResponse>, Status> {
        let peer = self.authorized(&request)?;
        let pb::EnrollRequest { envelope, life } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        let directory_id = DirectoryId::from_bytes(&life)
            .ok_or_else(|| Status::invalid_argument(format!("life: {} bytes, expected 16", life.len())))?;
        let enrolled = self.handlers.admission.enroll(peer, directory_id).await;
        let enrolled = enrolled.map_err(|error| Status::failed_precondition(error.to_string()))?;
        let (life, takes_part) = (enrolled.directory_id.to_bytes(), enrolled.takes_part);
        Ok(Response::new(pb::EnrollResponse { envelope, life, takes_part }))
    }

    async fn join(&self, request: Request<pb::JoinRequest>) -> Result<Response<pb::JoinResponse>, Status> {
        use pb::join_response::Result as Out;
        let peer = self.identified(&request)?;
        let pb::JoinRequest { envelope, record } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        let joined = match self.handlers.node.get() {
            Some(node) => node.join(peer, record).await,
            None => Joined::NotLeader(0),
        };
        let result = match joined {
            Joined::Registered(secret) => Out::LogSecret(Bytes::copy_from_slice(&*secret)),
            Joined::NotLeader(leader) => Out::NotLeader(pb::NotLeader { leader }),
            Joined::Refused(why) => Out::Refused(why),
        };
        Ok(Response::new(pb::JoinResponse { envelope, result: Some(result) }))
    }

    async fn get_epoch(
        &self,
        request: Request<pb::GetEpochRequest>,
    ) -> Result<Response<pb::GetEpochResponse>, Status> {
        let peer = self.authorized(&request)?;
        let pb::GetEpochRequest { envelope, epoch } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        let (state_proof, cosignatures) = match self.handlers.node.get() {
            Some(node) => node.epoch(epoch).await,
            None => Default::default(),
        };
        Ok(Response::new(pb::GetEpochResponse { envelope, state_proof, cosignatures }))
    }

    async fn record(
        &self,
        request: Request<pb::RecordRequest>,
    ) -> Result<Response<pb::RecordResponse>, Status> {
        let peer = self.authorized(&request)?;
        let pb::RecordRequest { envelope, key, value } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        let taken = match self.handlers.node.get() {
            Some(node) => node.record(peer, &key, value).await,
            None => false,
        };
        Ok(Response::new(pb::RecordResponse { envelope, taken }))
    }

    async fn attest_login(
        &self,
        request: Request<pb::AttestLoginRequest>,
    ) -> Result<Response<pb::AttestLoginResponse>, Status> {
        let peer = self.authorized(&request)?;
        let request = request.into_inner();
        let envelope = self.checked(peer, request.envelope.as_ref())?;
        let node = self.handlers.node.get().ok_or_else(|| status(Refusal::NotYet))?;
        let response = pb::AttestLoginResponse { envelope, ..pb::AttestLoginResponse::default() };
        Ok(Response::new(match node.attest_login(request).await {
            Ok(signature) => pb::AttestLoginResponse { signature, ..response },
            Err(refusal) => pb::AttestLoginResponse { refusal, ..response },
        }))
    }

    async fn forward_evidence(
        &self,
        request: Request<pb::ForwardEvidenceRequest>,
    ) -> Result<Response<pb::ForwardEvidenceResponse>, Status> {
        // Evidence is verified on its own, so a convicted node may send it too.
        let peer = self.identified(&request)?;
        let pb::ForwardEvidenceRequest { envelope, evidence } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        let node = self.handlers.node.get().ok_or_else(|| status(Refusal::NotYet))?;
        let convicted_nodes = node.take_evidence(evidence).await.into_iter().map(NodeId::get).collect();
        Ok(Response::new(pb::ForwardEvidenceResponse { envelope, convicted_nodes }))
    }

    async fn compare_blocks(
        &self,
        request: Request<pb::CompareBlocksRequest>,
    ) -> Result<Response<pb::CompareBlocksResponse>, Status> {
        let peer = self.authorized(&request)?;
        let pb::CompareBlocksRequest { envelope, blocks } = request.into_inner();
        let envelope = self.checked(peer, envelope.as_ref())?;
        if blocks.len() > MAX_BLOCKS {
            let text = format!("blocks: {}, at most {MAX_BLOCKS} are compared", blocks.len());
            return Err(Status::invalid_argument(text));
        }
        let blocks = self.handlers.node.get().map(|node| node.compare_blocks(&blocks));
        Ok(Response::new(pb::CompareBlocksResponse { envelope, blocks: blocks.unwrap_or_default() }))
    }
}

/// The answer to a node that may not make calls. A removed one gets the epoch as a number too, for its program.
fn unauthorized(refused: Unauthorized) -> Status {
    let mut status = Status::permission_denied(refused.why);
    if let Some(epoch) = refused.removed_in {
        status.metadata_mut().insert(REMOVED_HEADER, MetadataValue::from(epoch));
    }
    status
}

/// Which node is calling: the one that the connection proves, or, in plaintext, the one it says it is.
fn caller<T>(request: &Request<T>) -> Result<NodeId, Status> {
    let info = request.extensions().get::<ConnectionInfo>();
    match info.map(|info| (info.peer, info.encrypted)) {
        Some((Some(peer), _)) => Ok(peer),
        Some((None, false)) => {
            let named = request.metadata().get(NODE_HEADER).and_then(|value| value.to_str().ok());
            let id = named.and_then(|text| text.parse().ok()).filter(|id| *id > 0);
            id.map(NodeId::new).ok_or_else(|| {
                Status::unauthenticated(format!("metadata \"{NODE_HEADER}\" must name the calling node"))
            })
        }
        Some((None, true)) | None => Err(Status::unauthenticated("no peer certificate was presented")),
    }
}

/// The messages of a stream until it ends or breaks; a broken one ends early, and its consumer sees that.
fn intact<T: Send + 'static>(stream: Streaming<T>) -> BoxStream<'static, T> {
    stream
        .scan((), |(), message| {
            if let Err(status) = &message {
                tracing::debug!(code = ?status.code(), message = status.message(), "a peer's stream broke");
            }
            future::ready(message.ok())
        })
        .boxed()
}

fn response<T>(answer: Result<T, Refusal>) -> Result<Response<T>, Status> {
    answer.map(Response::new).map_err(status)
}

/// The answer to a message that was refused.
fn status(refusal: Refusal) -> Status {
    let text = refusal.to_string();
    let mut status = match refusal {
        Refusal::Envelope(_) => Status::permission_denied(text),
        Refusal::Malformed(_) | Refusal::HashMismatch { .. } => Status::invalid_argument(text),
        Refusal::Block(_)
        | Refusal::Contradiction { .. }
        | Refusal::Deposed(_)
        | Refusal::Takeover(_)
        | Refusal::Snapshot(_)
        | Refusal::InvalidSnapshot(_) => Status::failed_precondition(text),
        Refusal::Fault(_) => Status::internal(text),
        Refusal::Stopped | Refusal::NotYet => Status::unavailable(text),
    };
    status.metadata_mut().insert(REFUSAL_HEADER, MetadataValue::from_static(refusal.code().name()));
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{consensus::RefusalCode, peer::channel::peer_error};

    fn received(status: &Status) -> RefusalCode {
        peer_error(NodeId::new(1), status).refusal_code()
    }

    #[test]
    fn a_snapshot_refusal_keeps_its_code_whatever_its_message() {
        for (refusal, code) in [
            (Refusal::InvalidSnapshot("x".into()), RefusalCode::InvalidSnapshot),
            (Refusal::HashMismatch { file: "x".into() }, RefusalCode::HashMismatch),
            (Refusal::Snapshot("x".into()), RefusalCode::Other),
        ] {
            let sent = status(refusal);
            assert_eq!(
                received(&Status::with_metadata(sent.code(), "reworded", sent.metadata().clone())),
                code
            );
            assert_eq!(received(&Status::new(sent.code(), sent.message())), RefusalCode::Other);
        }
    }

    #[test]
    fn a_refusal_code_takes_precedence_over_the_message() {
        let mut sent = status(Refusal::Snapshot("what it holds is wrong: x".into()));
        assert_eq!(received(&sent), RefusalCode::Other);
        sent.metadata_mut().insert(REFUSAL_HEADER, MetadataValue::from_static("from-a-newer-release"));
        assert_eq!(received(&sent), RefusalCode::Other);
    }
}
