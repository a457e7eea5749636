//! Commit streams: many commits on one stream, with the same requests, answers and refusals as single calls.
//!
//! Contract: each request is processed independently, exactly as by Commit, with its own limits, timeout,
//! permit and outcome. It is answered once, as soon as its answer is ready. Answers that are ready together
//! share a message, which carries each checkpoint only once. A refusal is an answer and does not end the
//! stream. Once an answer shows that this node no longer leads or is stopping, nothing more is read: the
//! requests already read are answered, then the stream ends.
//!
//! Bounded: the requests in flight, or answered and not yet taken, are limited in number and bytes, not
//! counting the one message that waits for the connection. At the limit nothing more is read, and flow
//! control holds the client back. A client that takes no answer for as long as a call may last has its stream
//! ended. *If the stream breaks*, submitted requests are still committed or not, as with a single call whose
//! connection breaks: the client retries with the same idempotency key.

use std::{collections::VecDeque, pin::Pin, time::Duration};

use futures::{
    FutureExt as _, Stream,
    future::BoxFuture,
    stream::{BoxStream, FuturesUnordered, StreamExt as _},
};
use prost::Message as _;
use quorate_proto::{convert, v1};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::{
    api::{
        callers::CallOrigin,
        errors::{self, Problem, Reason},
        interface::{Api, Deadline},
        limits::shares::Share,
    },
    traces::Trace,
};

/// Maximum requests of a stream in flight, or answered and not yet taken by the client.
pub(in crate::api) const MAX_IN_FLIGHT: usize = 1_024;

/// No further request is started beyond this many bytes of them. A single one may be as large as a message.
const MAX_BYTES: usize = 16 << 20;

/// A message of answers is closed at this size: every gRPC library accepts 4 MiB.
const ANSWER_BYTES: usize = 1 << 20;

/// How many checkpoints of a message a new one is compared with.
const COMPARED: usize = 8;

pub(crate) type Answers = BoxStream<'static, Result<v1::CommitStreamResponse, Status>>;

struct Done {
    number: u64,
    /// Size of the request, bytes.
    weight: usize,
    result: Result<v1::CommitResponse, Status>,
}

/// Why no further requests are read.
enum End {
    /// The client has finished sending, or should send to another node.
    Done,
    /// A message was malformed, or the connection broke.
    Broken(Status),
}

/// The state of one stream.
struct Pump<S> {
    api: Api,
    incoming: Pin<Box<S>>,
    /// Read but not started: at most one message.
    waiting: VecDeque<v1::StreamedCommit>,
    work: FuturesUnordered<BoxFuture<'static, Done>>,
    /// Answered but not yet sent.
    ready: VecDeque<Done>,
    /// Bytes of the requests in `work` and `ready`.
    bytes: usize,
    /// When the client must have taken an answer that is ready.
    patience: Deadline,
    end: Option<End>,
    origin: CallOrigin,
    _share: Share,
}

impl Api {
    pub(in crate::api) fn answer_commit_stream<S>(
        &self,
        incoming: S,
        origin: CallOrigin,
    ) -> Result<Answers, Problem>
    where
        S: Stream<Item = Result<v1::CommitStreamRequest, Status>> + Send + 'static,
    {
        let holder = self.holder_behind(origin.connection.as_ref());
        let share = self.0.commit_streams.take(&holder, 1).ok_or_else(|| {
            Reason::TooManyCalls.refuse("too many commit streams are open here: use single Commit calls")
        })?;
        let pump = Pump {
            incoming: Box::pin(incoming),
            waiting: VecDeque::new(),
            work: FuturesUnordered::new(),
            ready: VecDeque::new(),
            bytes: 0,
            patience: self.patience(),
            end: None,
            origin,
            api: self.clone(),
            _share: share,
        };
        // One message waits for the connection while the next one fills.
        let (answers, taken) = mpsc::channel(1);
        tokio::spawn(pump.run(answers));
        Ok(ReceiverStream::new(taken).boxed())
    }

    fn patience(&self) -> Deadline {
        let parts = self.parts();
        Deadline::after(&parts.node.clock, Duration::from_millis(parts.node.limits.call_timeout_ms))
    }

    /// Processes one request like a Commit call.
    async fn one(self, commit: v1::StreamedCommit, weight: usize, origin: CallOrigin) -> Done {
        let v1::StreamedCommit { number, request, timeout_ms } = commit;
        let asked = (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into()));
        let request = request.unwrap_or_default();
        let result = match self.authorise("Commit", &origin, &request).await {
            Ok(caller) => {
                let holder = self.holder(&caller);
                let work = |until| self.answer_commit(request, until, caller, origin.compares_answers);
                let answer = self.timed("Commit", (asked, &holder), Trace::default(), work).await;
                answer.inspect_err(|refusal| self.count_denial("Commit", &origin, refusal))
            }
            Err(refusal) => Err(refusal),
        };
        Done { number, weight, result }
    }
}

impl<S> Pump<S>
where
    S: Stream<Item = Result<v1::CommitStreamRequest, Status>> + Send + 'static,
{
    async fn run(mut self, answers: mpsc::Sender<Result<v1::CommitStreamResponse, Status>>) {
        if answers.send(Ok(self.limits())).await.is_err() {
            return;
        }
        let mut stopping = self.api.0.stopping.subscribe();
        loop {
            self.begin();
            if self.end.is_some() && self.is_idle() {
                break;
            }
            let reads = self.end.is_none() && self.waiting.is_empty() && self.has_room();
            tokio::select! {
                biased;
                Some(done) = self.work.next(), if !self.work.is_empty() => self.gather(done),
                place = answers.reserve(), if !self.ready.is_empty() => match place {
                    Ok(place) => place.send(Ok(self.message())),
                    Err(_) => return,
                },
                () = answers.closed() => return,
                () = tokio::time::sleep(self.patience.remaining()), if !self.ready.is_empty() => {
                    return metrics::counter!("quorate_over_limit_total", "limit" => "slow_reader").increment(1);
                }
                message = self.incoming.next(), if reads => self.read(message),
                // The sender belongs to the interface, so it outlives this loop.
                _ = stopping.wait_for(|stopping| *stopping), if self.end.is_none() => self.end = Some(End::Done),
            }
        }
        if let Some(End::Broken(status)) = self.end {
            // A client that has gone away needs no reason.
            answers.send(Err(status)).await.ok();
        }
    }

    fn limits(&self) -> v1::CommitStreamResponse {
        let limits = v1::CommitStreamLimits {
            requests: u32::try_from(MAX_IN_FLIGHT).unwrap_or(u32::MAX),
            message_bytes: u64::try_from(self.api.parts().node.limits.message_bytes).unwrap_or(u64::MAX),
        };
        v1::CommitStreamResponse { limits: Some(limits), ..v1::CommitStreamResponse::default() }
    }

    fn has_room(&self) -> bool {
        self.work.len().saturating_add(self.ready.len()) < MAX_IN_FLIGHT && self.bytes < MAX_BYTES
    }

    fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.work.is_empty() && self.ready.is_empty()
    }

    /// Starts waiting requests while there is room.
    fn begin(&mut self) {
        while self.has_room()
            && let Some(commit) = self.waiting.pop_front()
        {
            let weight = commit.encoded_len();
            self.bytes = self.bytes.saturating_add(weight);
            self.work.push(self.api.clone().one(commit, weight, self.origin.clone()).boxed());
        }
    }

    fn read(&mut self, message: Option<Result<v1::CommitStreamRequest, Status>>) {
        match message {
            Some(Ok(message)) => self.waiting.extend(message.commits),
            Some(Err(status)) => self.end = Some(End::Broken(errors::with_reason(status))),
            None => self.end = Some(End::Done),
        }
    }

    /// Takes an answer and all others that are ready; those of one block become ready together.
    fn gather(&mut self, first: Done) {
        if self.ready.is_empty() {
            self.patience = self.api.patience();
        }
        let mut next = Some(first);
        while let Some(done) = next {
            if self.end.is_none() && done.result.as_ref().is_err_and(ends_the_stream) {
                self.end = Some(End::Done);
            }
            self.ready.push_back(done);
            next = self.work.next().now_or_never().flatten();
        }
    }

    fn message(&mut self) -> v1::CommitStreamResponse {
        let mut message = v1::CommitStreamResponse::default();
        let mut bytes = 0_usize;
        while bytes < ANSWER_BYTES
            && let Some(done) = self.ready.pop_front()
        {
            self.bytes = self.bytes.saturating_sub(done.weight);
            let known = message.checkpoints.len();
            let answer = answer(done, &mut message.checkpoints);
            let checkpoint = message.checkpoints.get(known).map_or(0, prost::Message::encoded_len);
            bytes = bytes.saturating_add(answer.encoded_len()).saturating_add(checkpoint);
            message.answers.push(answer);
        }
        self.patience = self.api.patience();
        message
    }
}

/// Whether further requests would be refused for the same reason, so that the client should use another node.
fn ends_the_stream(status: &Status) -> bool {
    let reasons = [Reason::NotLeader, Reason::OutcomeUnknown, Reason::NodeStopped, Reason::StoreFault];
    convert::detail(status).is_some_and(|detail| reasons.iter().any(|reason| reason.row().0 == detail.reason))
}

/// The answer on the wire. Its checkpoint is added to those of the message unless it is already there.
fn answer(done: Done, checkpoints: &mut Vec<v1::CheckpointProof>) -> v1::StreamedAnswer {
    use v1::streamed_answer::Outcome;
    let mut response = match done.result {
        Ok(response) => response,
        Err(status) => {
            let refusal = v1::CommitRefusal {
                code: status.code().into(),
                message: status.message().to_owned(),
                detail: convert::detail(&status),
            };
            let outcome = Some(Outcome::Refusal(refusal));
            return v1::StreamedAnswer { number: done.number, outcome, checkpoint: 0 };
        }
    };
    let place = response.checkpoint.take().map(|checkpoint| {
        let mut newest = checkpoints.iter().enumerate().rev().take(COMPARED);
        let known = newest.find(|(_, known)| **known == checkpoint).map(|(place, _)| place);
        known.unwrap_or_else(|| {
            checkpoints.push(checkpoint);
            checkpoints.len().saturating_sub(1)
        })
    });
    let checkpoint =
        place.and_then(|place| u32::try_from(place).ok()).map_or(0, |place| place.saturating_add(1));
    v1::StreamedAnswer { number: done.number, outcome: Some(Outcome::Response(response)), checkpoint }
}
