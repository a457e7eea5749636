//! The time by which a check must have a result.

use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use quorate_client::{Error as ClientError, Outcome};
use tokio::time::{Instant, timeout_at};

use crate::error::Error;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Deadline(Option<Instant>);

impl Deadline {
    /// Only the client's own timeouts apply.
    pub(crate) const NEVER: Self = Self(None);

    pub(crate) const fn at(instant: Instant) -> Self {
        Self(Some(instant))
    }

    /// An earlier deadline that leaves `reserve` of the remaining time, but at most half of it.
    pub(crate) fn leaving(self, reserve: Duration) -> Self {
        Self(self.0.map(|end| end - reserve.min(end.saturating_duration_since(Instant::now()) / 2)))
    }

    /// This deadline, or `limit` from now if that is earlier.
    pub(crate) fn within(self, limit: Duration) -> Self {
        let end = Instant::now() + limit;
        Self::at(self.0.map_or(end, |own| own.min(end)))
    }

    pub(crate) fn has_passed(self) -> bool {
        self.0.is_some_and(|end| end <= Instant::now())
    }

    /// Cancels `work` at the deadline, and then fails as if the cluster were unavailable.
    pub(crate) fn limit<'a, T: 'a>(
        self,
        work: impl Future<Output = Result<T, Error>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, Error>> {
        // Without erasing its type, an evaluation is nested too deeply for the recursion limit of a caller's crate.
        let work = work.boxed();
        let Some(end) = self.0 else { return work };
        Box::pin(timeout_at(end, work).map(|result| {
            result.unwrap_or_else(|_| {
                let last = "the time for this check ran out".to_owned();
                Err(ClientError::unavailable(Outcome::NotDone, 1, last).into())
            })
        }))
    }
}
