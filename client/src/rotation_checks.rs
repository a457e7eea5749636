//! The checks that a ledger was not rotated, which its reads share.
//!
//! A check runs beside the reads that wait for it, so it adds no round trip. It serves the reads that begin within [`REUSE`] of
//! its own start and require no more than it did. A rotation is final, so a proven one is remembered. A failure never is.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use quorate_base::time::clock::{Deadline, Stopwatch};
use tokio::sync::watch;

use crate::error::{Error, Outcome};
use crate::options::Consistency;

/// How long a read can miss a rotation. A check for every read would double the load on the nodes.
const REUSE: Duration = Duration::from_secs(1);
/// How long a client that was denied `_system` does not ask for it again.
const DENIAL_KEPT: Duration = Duration::from_secs(60);

/// What a read requires of the state of `_system`. It is never more than the read requires of its own ledger, so a read that needs
/// no quorum, or no certified checkpoint, does not need one for its check either.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Terms {
    pub(crate) consistency: Consistency,
    pub(crate) max_age: Option<Duration>,
    pub(crate) unverified: bool,
    pub(crate) timeout: Duration,
}

impl Terms {
    pub(crate) const ANY_AGE: Consistency = Consistency::MaxStaleness(Duration::MAX);

    fn implies(self, other: Self) -> bool {
        (other.unverified || !self.unverified)
            && (other.consistency == self.consistency || other.consistency == Self::ANY_AGE)
            && (other.max_age == self.max_age || other.max_age.is_none())
    }
}

/// The checks of one ledger.
#[derive(Debug, Default)]
pub(crate) struct RotationChecks {
    /// The error of all reads, once the rotation is proven.
    pub(crate) refusal: OnceLock<Error>,
    recent: Mutex<Vec<(Stopwatch, Terms, RotationCheck)>>,
    denied: Mutex<Option<Stopwatch>>,
}

/// A check that may still be running.
#[derive(Debug, Clone)]
pub(crate) struct RotationCheck(watch::Receiver<Option<Result<(), Error>>>);

impl RotationChecks {
    /// The check that a read which begins now has to wait for. `None` if one has already passed.
    pub(crate) fn join(
        &self,
        terms: Terms,
        start: impl FnOnce() -> BoxFuture<'static, Result<(), Error>>,
    ) -> Option<RotationCheck> {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|(age, _, check)| age.elapsed() < REUSE && !check.has_failed());
        if recent.iter().any(|(_, own, check)| own.implies(terms) && check.has_passed()) {
            return None;
        }
        if let Some((_, _, running)) = recent.iter().find(|(_, own, _)| *own == terms) {
            return Some(running.clone());
        }
        let (sender, receiver) = watch::channel(None);
        recent.push((Stopwatch::start(), terms, RotationCheck(receiver.clone())));
        drop(recent);
        // It has its own task, because the read that starts it may be dropped while others wait.
        let check = start();
        tokio::spawn(async move { sender.send_replace(Some(check.await)) });
        Some(RotationCheck(receiver))
    }

    pub(crate) fn note_denial(&self) {
        *self.denied.lock().unwrap_or_else(PoisonError::into_inner) = Some(Stopwatch::start());
    }

    pub(crate) fn was_denied_recently(&self) -> bool {
        self.denied
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .is_some_and(|it| it.elapsed() < DENIAL_KEPT)
    }
}

impl RotationCheck {
    pub(crate) async fn outcome(mut self, deadline: Deadline) -> Result<(), Error> {
        let limit = deadline.remaining().unwrap_or_default();
        tokio::time::timeout(limit, self.0.changed()).await.ok();
        self.0.borrow().clone().unwrap_or_else(|| {
            let last = "no node showed in time whether the ledger was rotated".to_owned();
            Err(Error::unavailable(Outcome::NotDone, 1, last))
        })
    }

    fn has_passed(&self) -> bool {
        matches!(*self.0.borrow(), Some(Ok(())))
    }

    /// Its task can also end without a result, together with the runtime of the caller that started it.
    fn has_failed(&self) -> bool {
        let has_ended = self.0.has_changed().unwrap_or(true);
        has_ended && !self.has_passed()
    }
}
