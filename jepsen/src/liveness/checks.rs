//! The liveness checkers. Their bounds tell a stuck cluster from a slow machine; they do not measure speed.

use std::time::{Duration, Instant};

use quorate_client::{Error, Outcome};
use quorate_tests::clock::now;

use super::testbed::Checked;

/// Once a connected majority exists, a write must be certified within this time.
pub const RESUME_WITHIN: Duration = Duration::from_secs(30);
/// How long a log may exceed its bound: a purge waits for a flush and for the certification of a snapshot.
const PURGE_WITHIN: Duration = Duration::from_secs(15);
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Repeats a write until it succeeds, and returns how long that took.
///
/// # Errors
/// No attempt succeeded within `bound`.
pub async fn writes_resume(bound: Duration, write: impl AsyncFn() -> Result<(), Error>) -> Checked<Duration> {
    let (begun, mut last) = (now(), "no response".to_owned());
    let attempts = async {
        while let Err(error) = write().await {
            last = error.to_string();
            tokio::time::sleep(RETRY_AFTER).await;
        }
    };
    match tokio::time::timeout(bound, attempts).await {
        Ok(()) => Ok(begun.elapsed()),
        Err(_) => {
            Err(format!("no write was certified for {bound:.0?} although a majority is connected: {last}"))
        }
    }
}

/// Returns whether a transaction was `committed` or `refused`.
///
/// # Errors
/// It was neither.
pub fn decided(result: &Result<(), Error>) -> Checked<&'static str> {
    match result {
        Ok(()) => Ok("committed"),
        Err(Error::Rejected(_) | Error::Unavailable { outcome: Outcome::NotDone, .. }) => Ok("refused"),
        Err(error) => Err(format!("a large transaction was neither committed nor refused: {error}")),
    }
}

/// Compares the terms at the start and at the end of an idle period.
///
/// # Errors
/// There was an election.
pub fn leader_kept((before, after): (u64, u64)) -> Checked {
    match before == after {
        true => Ok(()),
        false => Err(format!("an idle cluster held elections: the term went from {before} to {after}")),
    }
}

/// Checks that a log does not stay above a size.
#[derive(Debug)]
pub struct LogBound {
    max_bytes: u64,
    exceeded_since: Option<Instant>,
}

impl LogBound {
    pub const fn new(max_bytes: u64) -> Self {
        Self { max_bytes, exceeded_since: None }
    }

    /// Records the size of the log, and returns whether it is within the bound.
    ///
    /// # Errors
    /// It has been too large for longer than a purge takes.
    pub fn observe(&mut self, bytes: u64, now: Instant) -> Checked<bool> {
        self.exceeded_since = (bytes > self.max_bytes).then(|| self.exceeded_since.unwrap_or(now));
        match self.exceeded_since {
            Some(since) if now - since > PURGE_WITHIN => Err(format!(
                "the leader's log has {bytes} bytes, and has exceeded its bound of {} for {PURGE_WITHIN:?}",
                self.max_bytes
            )),
            since => Ok(since.is_none()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn unavailable(outcome: Outcome) -> Result<(), Error> {
        Err(Error::unavailable(outcome, 1, "planted".to_owned()))
    }

    #[tokio::test]
    async fn writes_that_keep_failing_or_hang_are_found() {
        let recovered = Cell::new(false);
        let fails_once =
            async || if recovered.replace(true) { Ok(()) } else { unavailable(Outcome::Unknown) };
        writes_resume(RESUME_WITHIN, fails_once).await.unwrap();
        let failing = writes_resume(RETRY_AFTER, async || unavailable(Outcome::NotDone)).await;
        assert!(failing.unwrap_err().contains("planted"));
        let hanging = writes_resume(RETRY_AFTER, async || std::future::pending().await).await;
        assert!(hanging.unwrap_err().contains("no response"));
    }

    #[test]
    fn a_transaction_without_an_outcome_is_found() {
        assert_eq!(decided(&Ok(())), Ok("committed"));
        assert_eq!(decided(&unavailable(Outcome::NotDone)), Ok("refused"));
        assert!(decided(&unavailable(Outcome::Unknown)).is_err());
    }

    #[test]
    fn a_single_election_is_found() {
        assert!(leader_kept((3, 3)).is_ok());
        assert!(leader_kept((3, 4)).is_err());
    }

    #[test]
    fn a_log_that_is_never_purged_is_found_and_a_late_purge_is_not() {
        let (mut bound, start) = (LogBound::new(100), now());
        let mut observe = |bytes, second| bound.observe(bytes, start + Duration::from_secs(second));
        assert_eq!(observe(101, 0), Ok(false));
        assert_eq!(observe(100, 14), Ok(true));
        assert_eq!(observe(101, 20), Ok(false));
        assert_eq!(observe(150, 35), Ok(false));
        assert!(observe(150, 36).is_err());
    }
}
