//! Requests the next page of a listing in the background, so that the replica reads it while this client verifies the current one.
//!
//! A response that was read ahead is verified like any other, when its page is asked for. A failure is never reported: the page is then
//! requested again.

use quorate_base::time::clock::Deadline;
use tokio::task::JoinHandle;

use crate::error::Error;
use crate::routing::Answered;
use crate::session::Session;

/// A response, and the session in which it was requested.
pub(super) type Fetched<R> = (Session, Answered<R>);

/// At most one request in flight, which is cancelled when this is dropped. A clone has none.
#[derive(Debug)]
pub(super) struct ReadAhead<R>(Option<JoinHandle<Result<Fetched<R>, Error>>>);

impl<R: Send + 'static> ReadAhead<R> {
    pub(super) fn start(fetch: impl Future<Output = Result<Fetched<R>, Error>> + Send + 'static) -> Self {
        Self(Some(tokio::spawn(fetch)))
    }

    /// The response, unless it failed or is older than the timeout of a call. Its session gets the new `deadline`.
    pub(super) async fn finish(mut self, deadline: Deadline) -> Option<Fetched<R>> {
        let (mut session, answered) = self.0.as_mut()?.await.ok()?.ok()?;
        session.deadline.remaining()?;
        session.deadline = deadline;
        Some((session, answered))
    }
}

impl<R> Default for ReadAhead<R> {
    fn default() -> Self {
        Self(None)
    }
}

impl<R> Clone for ReadAhead<R> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<R> Drop for ReadAhead<R> {
    fn drop(&mut self) {
        self.0.iter().for_each(JoinHandle::abort);
    }
}
