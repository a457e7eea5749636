//! A long-lived append stream to one peer, used by one session of openraft after another.
//!
//! openraft opens a new stream for each heartbeat and each change of what it replicates. Opening a call on
//! the connection each time costs more than the message, so the call stays open: a session sends its
//! requests through it and takes exactly as many answers. A session that ends with everything answered
//! hands the stream back; one that is dropped or fails takes the call down with it, because answers would
//! otherwise be attributed to the wrong requests.
//!
//! A request may take any time as long as its bytes keep arriving. A session fails when they stop, when its term is over, or
//! when the follower is so far behind that it blocks a purge ([`super::retention`]).

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures::{Stream, StreamExt, stream};
use openraft::{
    errors::RPCError,
    raft::{AppendEntriesRequest, AppendError, AppendResult},
};
use quorate_proto::peer::v1 as pb;
use tokio::{
    sync::mpsc,
    task::JoinHandle,
    time::{Instant, timeout},
};
use tokio_stream::wrappers::ReceiverStream;

use crate::store::log::{LogId, LogStore, next_index};

use super::{
    codec, fork_repair,
    membership::NodeId,
    openraft_types::{TypeConfig, from_raft_id, from_raft_vote},
    outbound::Outbound,
    peer_transport::{AppendAnswers, PeerError},
    retention::LogPin,
};

/// Requests in flight in one session. Enough to keep a connection and the follower's disk busy.
const IN_FLIGHT: usize = 16;

/// How often a session that waits for a response checks whether to keep waiting.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// After this many failed transfers in a row, sending the entries once more no longer counts as progress of the cluster.
const TRANSFER_ATTEMPTS: u32 = 2;

/// What a stream carries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Traffic {
    Entries,
    Heartbeats,
}

/// An open append call.
pub(crate) struct AppendStream {
    outbound: Outbound,
    node: NodeId,
    traffic: Traffic,
    /// The longest time without progress.
    limit: Duration,
    /// The transport's count of delivered bytes at the last check.
    delivered: u64,
    /// Whether bytes have been delivered that the follower has not accepted yet.
    is_transferring: bool,
    requests: mpsc::Sender<pb::AppendRequest>,
    /// Never locked: the mutex makes the stream `Sync`, as openraft wants it.
    answers: Mutex<AppendAnswers>,
}

/// What a request covered: its answer may say no more and no less.
struct Covered {
    prev: Option<LogId>,
    last: Option<LogId>,
    term: u64,
}

type Answer = AppendResult<TypeConfig>;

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
    /// Taken with the first request that has entries.
    pin: Option<LogPin>,
    _sending: Sending,
}

impl AppendStream {
    /// Opens the call.
    pub(crate) async fn open(outbound: Outbound, node: NodeId, traffic: Traffic) -> Result<Self, PeerError> {
        let (requests, receiver) = mpsc::channel(1);
        let (transport, receiver) = (&outbound.transport, ReceiverStream::new(receiver).boxed());
        let (call, limit) = match traffic {
            Traffic::Entries => (transport.append(node, receiver), outbound.timeouts.append),
            Traffic::Heartbeats => (transport.heartbeats(node, receiver), outbound.timeouts.heartbeat),
        };
        let answers = timeout(limit, call).await.map_err(|_| PeerError::timeout(node, limit))??;
        let delivered = transport.delivered_bytes(node);
        Ok(Self {
            outbound,
            node,
            traffic,
            limit,
            delivered,
            is_transferring: false,
            requests,
            answers: Mutex::new(answers),
        })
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
        let (mut notices, mut input) = (self.outbound.notices.clone(), input.fuse());
        let log = self.outbound.log.clone();
        // A heartbeat names an entry that the follower has compared already.
        let guard = (self.traffic == Traffic::Entries).then(|| self.outbound.guard.clone());
        let sending = Sending(tokio::spawn(async move {
            while let Some(request) = notices.next(&mut input).await {
                let prev = request.prev_log_id.as_ref().map(from_raft_id);
                let last = request.entries.last().map(|entry| from_raft_id(&entry.log_id)).or(prev);
                let covered = Covered { prev, last, term: from_raft_vote(&request.vote).term };
                let mut message = codec::append_request(envelope.clone(), request);
                add_known_commit(&mut message, &log);
                if let Some(guard) = &guard {
                    fork_repair::add_block_hash(&mut message, guard.as_ref());
                }
                // The reader of the answers finds out that the call is gone.
                if sent.send(covered).await.is_err() || requests.send(message).await.is_err() {
                    return;
                }
            }
        }));
        let session = Session { stream: self, covered, keep, pin: None, _sending: sending };
        stream::unfold(Some(session), |session| async move { session?.next().await })
    }

    /// Waits for the response to a request of `term`.
    async fn answer(&mut self, term: u64, pin: Option<&LogPin>) -> Result<pb::AppendResponse, PeerError> {
        let mut progressed = Instant::now();
        loop {
            if pin.is_some_and(LogPin::is_overrun) {
                tracing::info!(
                    peer = self.node,
                    "a follower is too far behind for the log, and will get a snapshot"
                );
                return Err(PeerError::failed(self.node, "the entries that it needs are being purged"));
            }
            if let Ok(answer) = timeout(CHECK_EVERY, self.answer_or_end()).await {
                return answer;
            }
            // openraft lets requests finish after a leader has stepped down, which can occupy a slow link for minutes.
            if self.outbound.log.bounds().vote.is_some_and(|vote| vote.term > term) {
                return Err(PeerError::failed(self.node, "this node is no longer the leader"));
            }
            if self.record_progress() {
                progressed = Instant::now();
            } else if progressed.elapsed() >= self.limit {
                return Err(PeerError::timeout(self.node, self.limit));
            }
        }
    }

    /// Returns whether more bytes have reached the follower.
    fn record_progress(&mut self) -> bool {
        if self.traffic == Traffic::Heartbeats {
            return false;
        }
        let delivered = self.outbound.transport.delivered_bytes(self.node);
        let new = delivered.saturating_sub(std::mem::replace(&mut self.delivered, delivered));
        self.outbound.followers.update(self.node, |follower| {
            if follower.failed_transfers < TRANSFER_ATTEMPTS {
                follower.received_bytes += new;
            }
        });
        self.is_transferring |= new > 0;
        new > 0
    }

    /// The next answer, or the end of the call, whenever it comes.
    async fn answer_or_end(&mut self) -> Result<pb::AppendResponse, PeerError> {
        let answers = self.answers.get_mut().unwrap_or_else(PoisonError::into_inner);
        match answers.next().await {
            Some(answer) => answer,
            None => Err(PeerError::failed(self.node, "it ended the append stream")),
        }
    }

    fn check(&mut self, answer: pb::AppendResponse, covered: &Covered) -> Result<Answer, PeerError> {
        let checked = self.outbound.envelopes.check(answer.envelope.as_ref(), self.node);
        checked.map_err(|error| PeerError::failed(self.node, error))?;
        self.outbound.followers.update(self.node, |follower| follower.applied = answer.applied_index);
        let result = codec::append_result(answer, covered.prev, covered.last);
        let result = result.map_err(|error| PeerError::failed(self.node, error))?;
        self.outbound.deposed.check_response(self.node, matches!(result, Err(AppendError::HigherVote(_))))?;
        if result.is_ok() {
            if covered.last > covered.prev {
                self.outbound.followers.update(self.node, |follower| follower.failed_transfers = 0);
            }
            self.record_progress();
            self.is_transferring = false;
        }
        Ok(result)
    }
}

/// Until a leader has committed an entry of its own term, openraft does not report what it knows to be committed from earlier ones.
/// A follower of a hardened cluster may have to apply that before it can accept the rest, and the leader may need this follower to
/// commit anything.
fn add_known_commit(request: &mut pb::AppendRequest, log: &LogStore) {
    let reported = request.leader_commit.map(LogId::from);
    if request.entries.is_empty() || reported.map(|id| id.term) == request.vote.map(|vote| vote.term) {
        return;
    }
    let bounds = log.bounds();
    // Under a later vote, the marker may belong to another log than the request.
    if bounds.vote.map(Into::into) == request.vote {
        request.leader_commit = reported.max(bounds.known_committed()).map(Into::into);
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
            Err(error) => {
                let AppendStream { outbound, node, is_transferring, .. } = &self.stream;
                if *is_transferring {
                    outbound.followers.update(*node, |follower| follower.failed_transfers += 1);
                }
                Some((Err(error.into()), None))
            }
        }
    }

    /// The answer to the next request; `None` when there are no more requests. An idle session notices at
    /// once that the call has ended, so that the next block does not have to find out.
    async fn step(&mut self) -> Result<Option<Answer>, PeerError> {
        let (covered, answer) = tokio::select! {
            biased;
            covered = self.covered.recv() => match covered {
                Some(covered) => {
                    if self.pin.is_none() && covered.last > covered.prev {
                        self.pin = Some(self.stream.outbound.retention.pin(next_index(covered.prev)));
                    }
                    let answer = self.stream.answer(covered.term, self.pin.as_ref()).await?;
                    (covered, answer)
                }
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
        if let Some(pin) = &self.pin {
            pin.advance(next_index(covered.last));
        }
        self.stream.check(answer, &covered).map(Some)
    }
}
