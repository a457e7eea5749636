//! A long-lived append stream to one peer, used by one session of openraft after another.
//!
//! openraft opens a new stream for each heartbeat and each change of what it replicates. Opening a call on
//! the connection each time costs more than the message, so the call stays open: a session sends its
//! requests through it and takes exactly as many answers. A session that ends with everything answered
//! hands the stream back; one that is dropped or fails takes the call down with it, because answers would
//! otherwise be attributed to the wrong requests.

use std::sync::{Mutex, PoisonError};

use futures::{Stream, StreamExt, stream};
use openraft::{
    errors::RPCError,
    raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult},
};
use quorate_proto::peer::v1 as pb;
use tokio::{sync::mpsc, task::JoinHandle};
use tokio_stream::wrappers::ReceiverStream;

use crate::store::log::LogId;

use super::{
    codec,
    confirmations::Sent,
    membership::NodeId,
    openraft_types::{TypeConfig, from_raft_id, from_raft_vote},
    outbound::Outbound,
    peer_transport::{AppendAnswers, PeerError},
};

/// Requests in flight in one session. Enough to keep a connection and the follower's disk busy.
const IN_FLIGHT: usize = 16;

/// An open append call.
pub(crate) struct AppendStream {
    outbound: Outbound,
    node: NodeId,
    requests: mpsc::Sender<pb::AppendRequest>,
    /// Never locked: the mutex makes the stream `Sync`, as openraft wants it.
    answers: Mutex<AppendAnswers>,
}

/// What a request covered: its answer may say no more and no less.
struct Covered {
    prev: Option<LogId>,
    last: Option<LogId>,
    sent: Sent,
}

type Answer = StreamAppendResult<TypeConfig>;

/// The task that sends the requests of a session; it ends with the session.
struct Sending(JoinHandle<()>);

impl Drop for Sending {
    fn drop(&mut self) {
        self.0.abort();
    }
}

struct Session<'s> {
    stream: AppendStream,
    covered: mpsc::Receiver<Covered>,
    keep: &'s mut Option<AppendStream>,
    _sending: Sending,
}

impl AppendStream {
    /// Opens the call.
    pub(crate) async fn open(outbound: Outbound, node: NodeId) -> Result<Self, PeerError> {
        let (requests, receiver) = mpsc::channel(1);
        let call = outbound.transport.append(node, ReceiverStream::new(receiver).boxed());
        let limit = outbound.timeouts.append;
        let answers = tokio::time::timeout(limit, call).await;
        let answers = answers.map_err(|_| PeerError::timeout(node, limit))??;
        Ok(Self { outbound, node, requests, answers: Mutex::new(answers) })
    }

    /// Sends what `input` yields and gives the answers, in order. Puts itself into `keep` at a clean end.
    pub(crate) fn session<'s, S>(
        self,
        input: S,
        keep: &'s mut Option<AppendStream>,
    ) -> impl Stream<Item = Result<Answer, RPCError<TypeConfig>>> + Send + 's
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let (sent, covered) = mpsc::channel(IN_FLIGHT);
        let requests = self.requests.clone();
        let envelope = self.outbound.envelopes.to(self.node);
        let confirmations = self.outbound.confirmations.clone();
        let (mut notices, mut input) = (self.outbound.notices.clone(), input.fuse());
        let sending = Sending(tokio::spawn(async move {
            while let Some(request) = notices.next(&mut input).await {
                let prev = request.prev_log_id.as_ref().map(from_raft_id);
                let last = request.entries.last().map(|entry| from_raft_id(&entry.log_id)).or(prev);
                let covered =
                    Covered { prev, last, sent: confirmations.sending(from_raft_vote(&request.vote).term) };
                let message = codec::append_request(envelope.clone(), request);
                // The reader of the answers finds out that the call is gone.
                if sent.send(covered).await.is_err() || requests.send(message).await.is_err() {
                    return;
                }
            }
        }));
        let session = Session { stream: self, covered, keep, _sending: sending };
        stream::unfold(Some(session), |session| async move { session?.next().await })
    }

    /// The next answer, within the time limit.
    async fn answer(&mut self) -> Result<pb::AppendResponse, PeerError> {
        let limit = self.outbound.timeouts.append;
        let answer = tokio::time::timeout(limit, self.answer_or_end()).await;
        answer.map_err(|_| PeerError::timeout(self.node, limit))?
    }

    /// The next answer, or the end of the call, whenever it comes.
    async fn answer_or_end(&mut self) -> Result<pb::AppendResponse, PeerError> {
        let answers = self.answers.get_mut().unwrap_or_else(PoisonError::into_inner);
        match answers.next().await {
            Some(answer) => answer,
            None => Err(PeerError::failed(self.node, "it ended the append stream")),
        }
    }

    fn check(&self, answer: pb::AppendResponse, covered: &Covered) -> Result<Answer, PeerError> {
        let checked = self.outbound.envelopes.check(answer.envelope.as_ref(), self.node);
        checked.map_err(|error| PeerError::failed(self.node, error))?;
        self.outbound.applied.told(self.node, answer.applied_index);
        let result = codec::append_result(answer, covered.prev, covered.last);
        let result = result.map_err(|error| PeerError::failed(self.node, error))?;
        if !matches!(result, Err(StreamAppendError::HigherVote(_))) {
            self.outbound.confirmations.confirm(self.node, covered.sent);
        }
        Ok(result)
    }
}

impl<'s> Session<'s> {
    async fn next(mut self) -> Option<(Result<Answer, RPCError<TypeConfig>>, Option<Session<'s>>)> {
        match self.step().await {
            Ok(None) => {
                // The input has ended and everything sent was answered.
                *self.keep = Some(self.stream);
                None
            }
            Ok(Some(Ok(matching))) => Some((Ok(Ok(matching)), Some(self))),
            // After a conflict or a higher vote the peer ends the stream.
            Ok(Some(Err(rejected))) => Some((Ok(Err(rejected)), None)),
            Err(error) => Some((Err(error.into()), None)),
        }
    }

    /// The answer to the next request; `None` when there are no more requests. An idle session notices at
    /// once that the call has ended, so that the next block does not have to find out.
    async fn step(&mut self) -> Result<Option<Answer>, PeerError> {
        let (covered, answer) = tokio::select! {
            biased;
            covered = self.covered.recv() => match covered {
                Some(covered) => (covered, self.stream.answer().await?),
                None => return Ok(None),
            },
            answer = self.stream.answer_or_end() => {
                // A request is noted before it is sent: without a note there was none.
                let covered = self.covered.try_recv();
                let node = self.stream.node;
                let covered = covered.map_err(|_| PeerError::failed(node, "an answer without a request"));
                let answer = answer?;
                (covered?, answer)
            }
        };
        self.stream.check(answer, &covered).map(Some)
    }
}
