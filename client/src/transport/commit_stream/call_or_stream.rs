//! Whether a commit goes on the shared stream or is a call of its own: decided in [`CommitSender::enqueue`] alone.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prost::Message as _;
use quorate_base::time::clock::Deadline;
use quorate_proto::v1::{self, ledger_client::LedgerClient};
use tonic::transport::Channel;

use super::stream::{Answer, AnswerReader, AnswerReceiver, CommitStream, Ended, unknown};

/// After a stream failed, commits are calls for this long.
const PAUSE: Duration = Duration::from_secs(1);

/// Sends commits to one replica.
#[derive(Debug)]
pub(crate) struct CommitSender {
    client: LedgerClient<Channel>,
    endpoint: Arc<str>,
    /// Commits in flight, on the stream and as calls.
    in_flight: AtomicUsize,
    pub(super) current: Arc<Mutex<Current>>,
}

#[derive(Debug, Default)]
pub(super) struct Current {
    /// The stream that takes new commits.
    pub(super) stream: Option<CommitStream>,
    /// No stream is opened before this time.
    pub(super) paused_until: Option<Deadline>,
}

/// A commit that is in flight until this is dropped.
pub(crate) struct InFlight<'a> {
    sender: &'a CommitSender,
    /// Whether no other commit was in flight when it began.
    pub(super) is_alone: bool,
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.sender.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl CommitSender {
    pub(crate) fn new(client: LedgerClient<Channel>, endpoint: Arc<str>) -> Self {
        Self { client, endpoint, in_flight: AtomicUsize::new(0), current: Arc::default() }
    }

    /// Counts a commit as in flight, however it is sent.
    pub(crate) fn begin(&self) -> InFlight<'_> {
        let is_alone = self.in_flight.fetch_add(1, Ordering::Relaxed) == 0;
        InFlight { sender: self, is_alone }
    }

    /// Hands a commit to the stream. `None`: it has to be a call of its own, for one of these reasons:
    ///
    /// - No other commit is in flight: there is nothing to share, and a call is less work.
    /// - A stream failed a moment ago.
    /// - The stream has as many unanswered requests as the replica accepts.
    /// - The commit is large, so that sharing a message saves nothing.
    pub(super) fn enqueue(
        &self,
        is_alone: bool,
        request: &v1::CommitRequest,
        timeout: Duration,
    ) -> Option<(CommitStream, AnswerReceiver)> {
        if is_alone {
            return None;
        }
        let stream = self.open_stream()?;
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1);
        let mut commit = v1::StreamedCommit { number: 0, request: Some(request.clone()), timeout_ms };
        // Held until the request is registered: the number and its place in the queue belong together.
        let mut requests = stream.requests.lock();
        commit.number = requests.next_number;
        if requests.is_over || requests.is_full() || commit.encoded_len() > requests.max_commit_bytes() {
            return None;
        }
        stream.queue.try_send(commit).ok()?;
        let answer = requests.register();
        drop(requests);
        Some((stream, answer))
    }

    /// The stream that takes commits; a new one if there is none. `None` for a while after one failed.
    fn open_stream(&self) -> Option<CommitStream> {
        let mut current = lock(&self.current);
        if let Some(stream) = current.stream.as_ref().filter(|stream| stream.is_open()) {
            return Some(stream.clone());
        }
        if current.paused_until.is_some_and(|until| until.remaining().is_some()) {
            return None;
        }
        let (stream, queue) = CommitStream::new();
        let reader = AnswerReader::new(Arc::clone(&self.endpoint), Arc::clone(&stream.requests));
        let (client, shared) = (self.client.clone(), Arc::downgrade(&self.current));
        tokio::spawn(async move {
            let ended = reader.run(client, queue).await;
            // First the pause, then the callers: those who have to send again must not open the next stream at once.
            if !matches!(ended, Ended::Closed(None))
                && let Some(current) = shared.upgrade()
            {
                lock(&current).paused_until = Some(Deadline::after(PAUSE));
            }
            reader.finish(&ended);
        });
        current.stream = Some(stream.clone());
        Some(stream)
    }

    /// A request got no answer in time: no more commits go on this stream, and for a moment on none.
    fn abandon(&self, stream: &CommitStream) {
        stream.requests.abandon();
        let mut current = lock(&self.current);
        if current.stream.as_ref().is_some_and(|open| Arc::ptr_eq(&open.requests, &stream.requests)) {
            current.stream = None;
            current.paused_until = Some(Deadline::after(PAUSE));
        }
    }
}

impl InFlight<'_> {
    /// Sends the commit on the stream and waits for its answer. `None`: it has to be sent as a call, and nothing was
    /// done yet.
    pub(crate) async fn send_on_stream(
        &self,
        request: &v1::CommitRequest,
        timeout: Duration,
    ) -> Option<Answer> {
        let Self { sender, is_alone } = self;
        let (stream, answer) = sender.enqueue(*is_alone, request, timeout)?;
        match tokio::time::timeout(timeout, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) => Some(Err(unknown(&sender.endpoint, "the stream of commits is gone"))),
            Err(_) => {
                sender.abandon(&stream);
                let message = format!("no answer within {} ms", timeout.as_millis());
                Some(Err(unknown(&sender.endpoint, &message)))
            }
        }
    }
}

/// A panic while it was held leaves it intact: each change is one assignment.
fn lock(current: &Mutex<Current>) -> MutexGuard<'_, Current> {
    current.lock().unwrap_or_else(PoisonError::into_inner)
}
