//! One stream of commits: requests are numbered, sent several to a message, and matched with their answers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::{self, Stream};
use prost::Message as _;
use quorate_proto::convert::{detail, status};
use quorate_proto::v1::{self, ledger_client::LedgerClient, streamed_answer::Outcome};
use tokio::sync::{Notify, mpsc, oneshot};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use crate::error::{Distrust, Error};
use crate::transport::failure::{Failure, failure, was_never_sent};

/// Most unanswered requests on one stream; a replica may accept fewer.
pub(super) const MAX_REQUESTS: usize = 1_024;
/// Largest commit that goes on a stream, bytes.
pub(super) const MAX_COMMIT_BYTES: usize = 16 << 10;
/// Most bytes of requests in one message. More gains nothing.
const MAX_MESSAGE_BYTES: usize = 256 << 10;
/// A stream that nobody used for this long is ended.
const IDLE: Duration = Duration::from_secs(10);
/// How long a stream that left a request unanswered is given for its other answers.
const LAST_ANSWERS: Duration = Duration::from_secs(30);

/// What came of a commit.
pub(super) type Answer = Result<v1::CommitResponse, Failure>;

/// Where the answer arrives. `None`: the commit has to be sent as a call, and nothing was done yet.
pub(super) type AnswerReceiver = oneshot::Receiver<Option<Answer>>;

/// The sending side of a stream. The stream ends when all copies are dropped and everything is answered.
#[derive(Debug, Clone)]
pub(super) struct CommitStream {
    pub(super) queue: mpsc::Sender<v1::StreamedCommit>,
    pub(super) requests: Arc<Requests>,
}

impl CommitStream {
    /// A stream and the queue that its messages are made of.
    pub(super) fn new() -> (Self, mpsc::Receiver<v1::StreamedCommit>) {
        let (queue, queued) = mpsc::channel(MAX_REQUESTS);
        (Self { queue, requests: Arc::default() }, queued)
    }

    /// Whether it takes commits.
    pub(super) fn is_open(&self) -> bool {
        !self.queue.is_closed() && !self.requests.lock().is_over
    }
}

/// The unanswered requests of a stream.
#[derive(Debug, Default)]
pub(super) struct Requests {
    state: Mutex<RequestsState>,
    abandoned: Notify,
}

/// Invariants: a number is used once; the queue is in the order of numbers; once the stream is over, nobody waits.
#[derive(Debug)]
pub(super) struct RequestsState {
    pub(super) next_number: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Option<Answer>>>,
    max_requests: usize,
    message_bytes: usize,
    pub(super) is_over: bool,
}

impl Default for RequestsState {
    fn default() -> Self {
        Self {
            next_number: 1,
            waiting: BTreeMap::new(),
            max_requests: MAX_REQUESTS,
            message_bytes: MAX_COMMIT_BYTES,
            is_over: false,
        }
    }
}

impl RequestsState {
    pub(super) fn is_full(&self) -> bool {
        self.waiting.len() >= self.max_requests
    }

    pub(super) fn max_commit_bytes(&self) -> usize {
        self.message_bytes.min(MAX_COMMIT_BYTES)
    }

    /// Waits for the answer to the request that was queued under the next number.
    pub(super) fn register(&mut self) -> AnswerReceiver {
        let (waiting, answer) = oneshot::channel();
        self.waiting.insert(self.next_number, waiting);
        self.next_number = self.next_number.saturating_add(1);
        answer
    }
}

impl Requests {
    /// Gives an answer to whoever waits for it. False if no request has this number, or if it was answered before.
    #[must_use]
    pub(super) fn answer(&self, number: u64, answer: Answer) -> bool {
        let Some(waiting) = self.lock().waiting.remove(&number) else {
            return false;
        };
        // The caller may have gone away.
        waiting.send(Some(answer)).ok();
        true
    }

    /// Whether somebody still waits for a request that has not been sent. If not, it never will be.
    fn is_wanted(&self, number: u64) -> bool {
        let mut state = self.lock();
        match state.waiting.get(&number) {
            Some(waiting) if !waiting.is_closed() => true,
            _ => {
                state.waiting.remove(&number);
                false
            }
        }
    }

    /// Takes over the limits that the replica has announced.
    pub(super) fn set_limits(&self, limits: &v1::CommitStreamLimits) {
        let mut state = self.lock();
        let requests = usize::try_from(limits.requests).unwrap_or(usize::MAX);
        state.max_requests = requests.clamp(1, MAX_REQUESTS);
        // A quarter of the largest message: there is more in a message than the requests.
        let bytes = usize::try_from(limits.message_bytes / 4).unwrap_or(usize::MAX);
        state.message_bytes = bytes.clamp(1, MAX_MESSAGE_BYTES);
    }

    /// Accepts no more requests, and tells everybody who waits.
    pub(super) fn end(&self, why: impl Fn() -> Option<Answer>) {
        let waiting = {
            let mut state = self.lock();
            state.is_over = true;
            std::mem::take(&mut state.waiting)
        };
        for waiting in waiting.into_values() {
            waiting.send(why()).ok();
        }
    }

    /// A request got no answer in time: the stream ends soon, see [`LAST_ANSWERS`].
    pub(super) fn abandon(&self) {
        self.abandoned.notify_one();
    }

    /// A panic while it was held leaves it intact, but for a number that nobody waits for.
    pub(super) fn lock(&self) -> MutexGuard<'_, RequestsState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes messages of queued requests.
struct MessageBuilder {
    queue: mpsc::Receiver<v1::StreamedCommit>,
    requests: Arc<Requests>,
    /// The request that did not fit into the last message.
    left_over: Option<v1::StreamedCommit>,
}

/// The messages of a stream. The connection asks for the next one when it can take it.
pub(super) fn messages(
    queue: mpsc::Receiver<v1::StreamedCommit>,
    requests: Arc<Requests>,
) -> impl Stream<Item = v1::CommitStreamRequest> + Send + 'static {
    let builder = MessageBuilder { queue, requests, left_over: None };
    stream::unfold(builder, |mut builder| async move {
        let message = builder.next().await?;
        Some((message, builder))
    })
}

impl MessageBuilder {
    /// The next message. `None` once the sending side is dropped, or was idle for a while.
    async fn next(&mut self) -> Option<v1::CommitStreamRequest> {
        loop {
            let first = match self.left_over.take() {
                Some(request) => request,
                None => self.first().await?,
            };
            let message = self.fill(first);
            // Empty if everybody has stopped waiting.
            if !message.commits.is_empty() {
                return Some(message);
            }
        }
    }

    async fn first(&mut self) -> Option<v1::StreamedCommit> {
        let first = match tokio::time::timeout(IDLE, self.queue.recv()).await {
            Ok(first) => first,
            Err(_) => {
                // From here on nothing can be queued; what was queued in this moment is still sent.
                self.queue.close();
                self.queue.recv().await
            }
        };
        // Lets the tasks that are ready run first, so that their commits go into the same message: callers whose
        // answers arrived together are woken together. If no task is ready, this takes no time.
        tokio::task::yield_now().await;
        first
    }

    /// A message with this request and as many of the queued ones as fit.
    fn fill(&mut self, first: v1::StreamedCommit) -> v1::CommitStreamRequest {
        let room = self.requests.lock().message_bytes;
        let (mut bytes, mut commits) = (0_usize, Vec::new());
        let mut next = Some(first);
        while let Some(commit) = next {
            let with_this = bytes.saturating_add(commit.encoded_len());
            if !commits.is_empty() && with_this > room {
                self.left_over = Some(commit);
                break;
            }
            if self.requests.is_wanted(commit.number) {
                bytes = with_this;
                commits.push(commit);
            }
            next = self.queue.try_recv().ok();
        }
        v1::CommitStreamRequest { commits }
    }
}

/// Why a stream is over.
pub(super) enum Ended {
    /// The replica ended it, or the connection did.
    Closed(Option<Status>),
    /// It was never opened, and nothing that was written to it was read.
    NotOpened,
    /// The replica sent something that no honest replica sends.
    Dishonest(Distrust),
    /// Requests were left unanswered.
    Silent,
}

/// Reads the answers of one stream.
pub(super) struct AnswerReader {
    endpoint: Arc<str>,
    requests: Arc<Requests>,
}

/// If the task that reads is dropped with its runtime, whoever still waits is told.
impl Drop for AnswerReader {
    fn drop(&mut self) {
        let why = "nobody reads the stream of commits any more";
        self.requests.end(|| Some(Err(unknown(&self.endpoint, why))));
    }
}

impl AnswerReader {
    pub(super) const fn new(endpoint: Arc<str>, requests: Arc<Requests>) -> Self {
        Self { endpoint, requests }
    }

    /// Opens the stream, and hands out answers until it has ended.
    pub(super) async fn run(
        &self,
        client: LedgerClient<Channel>,
        queue: mpsc::Receiver<v1::StreamedCommit>,
    ) -> Ended {
        tokio::select! {
            ended = self.open_and_read(client, queue) => ended,
            () = async {
                self.requests.abandoned.notified().await;
                tokio::time::sleep(LAST_ANSWERS).await;
            } => Ended::Silent,
        }
    }

    /// Tells everybody who still waits how the stream ended.
    pub(super) fn finish(&self, ended: &Ended) {
        let unknown = |message: &str| Some(Err(unknown(&self.endpoint, message)));
        self.requests.end(|| match ended {
            Ended::NotOpened => None,
            Ended::Closed(None) => unknown("the replica ended the stream of commits"),
            Ended::Closed(Some(status)) => {
                unknown(&format!("the stream of commits broke: {}", status.message()))
            }
            Ended::Dishonest(what) => {
                Some(Err(Failure::Broken(Error::untrusted(&self.endpoint, what.clone()))))
            }
            Ended::Silent => unknown("requests on the stream are left without an answer"),
        });
    }

    async fn open_and_read(
        &self,
        mut client: LedgerClient<Channel>,
        queue: mpsc::Receiver<v1::StreamedCommit>,
    ) -> Ended {
        match client.commit_stream(messages(queue, Arc::clone(&self.requests))).await {
            Ok(answers) => self.read(answers.into_inner()).await,
            Err(status) => {
                let has_no_effect = status.code() == Code::Unimplemented
                    || was_never_sent(&status)
                    || detail(&status).is_some_and(|detail| detail.no_effect);
                if has_no_effect { Ended::NotOpened } else { Ended::Closed(Some(status)) }
            }
        }
    }

    async fn read(&self, mut answers: Streaming<v1::CommitStreamResponse>) -> Ended {
        loop {
            let message = match answers.message().await {
                Ok(Some(message)) => message,
                Ok(None) => return Ended::Closed(None),
                Err(status) => return Ended::Closed(Some(status)),
            };
            let v1::CommitStreamResponse { limits, checkpoints, answers } = message;
            if let Some(limits) = &limits {
                self.requests.set_limits(limits);
            }
            for answer in answers {
                let number = answer.number;
                if !self.requests.answer(number, self.as_of_call(answer, &checkpoints)) {
                    return Ended::Dishonest(Distrust::NotAsked {
                        what: "an answer to a request that is not under way on the stream",
                    });
                }
            }
        }
    }

    /// The answer as a call would have returned it.
    fn as_of_call(&self, answer: v1::StreamedAnswer, checkpoints: &[v1::CheckpointProof]) -> Answer {
        match answer.outcome {
            Some(Outcome::Response(mut response)) => {
                // Numbered from 1; 0 means none.
                let index = usize::try_from(answer.checkpoint).ok().and_then(|number| number.checked_sub(1));
                if let Some(index) = index {
                    response.checkpoint = checkpoints.get(index).cloned();
                }
                Ok(response)
            }
            Some(Outcome::Refusal(refusal)) => {
                // A refusal that claims success is neither.
                let code = match Code::from(refusal.code) {
                    Code::Ok => Code::Unknown,
                    code => code,
                };
                let refused = match &refusal.detail {
                    Some(detail) => status(code, refusal.message, detail),
                    None => Status::new(code, refusal.message),
                };
                Err(failure(&self.endpoint, &refused))
            }
            // Verification will reject it for what it lacks.
            None => Ok(v1::CommitResponse::default()),
        }
    }
}

/// Nobody knows whether the request was executed.
pub(super) fn unknown(endpoint: &Arc<str>, message: &str) -> Failure {
    Failure::try_again(format!("{endpoint}: {message}"), false)
}
