//! Exponential backoff, with jitter, between attempts to connect to a peer.
//!
//! Every attempt resolves the peer's name, which takes about ten DNS queries in Kubernetes. Calls during the backoff fail at once
//! with the last error. Failover is not delayed: the first attempt after a connection is lost is immediate, and a call from the
//! peer cuts the backoff short.

use std::{
    error::Error,
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_base::http::root_cause;
use tokio::time::Instant;

use crate::sync::lock;

const MIN_DELAY: Duration = Duration::from_millis(20);
const MAX_DELAY: Duration = Duration::from_secs(2);
/// The delay for a peer that has called since the last attempt. It is not zero, because a peer that can call us may still be
/// unreachable.
const DELAY_WHEN_ALIVE: Duration = Duration::from_millis(100);

/// The backoff towards one peer. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Backoff(Arc<Mutex<Option<FailedAttempt>>>);

/// A failed connection attempt. Every caller gets a copy until the next attempt is due.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{root_cause}")]
pub(super) struct DialError {
    /// The outer errors only repeat which peer was dialled.
    root_cause: String,
}

struct FailedAttempt {
    /// The delay counts from here, so an attempt that timed out has already waited for it.
    began: Instant,
    /// Doubles with each consecutive failure.
    ceiling: Duration,
    delay: Duration,
    error: DialError,
}

impl Backoff {
    /// Runs `connect`, unless the last attempt failed too recently.
    pub(super) async fn attempt<T, E: Into<Box<dyn Error>>>(
        &self,
        connect: impl Future<Output = Result<T, E>>,
    ) -> Result<T, DialError> {
        if let Some(last) = lock(&self.0).as_ref().filter(|last| last.began.elapsed() < last.delay) {
            return Err(last.error.clone());
        }
        let began = Instant::now();
        let result = connect.await.map_err(|error| DialError { root_cause: root_cause(&*error.into()) });
        let mut last = lock(&self.0);
        let ceiling = last.as_ref().map_or(MIN_DELAY, |last| (last.ceiling * 2).min(MAX_DELAY));
        let delay = ceiling * (50 + getrandom::u32().unwrap_or(0) % 50) / 100;
        *last = result.as_ref().err().cloned().map(|error| FailedAttempt { began, ceiling, delay, error });
        result
    }

    /// The peer has called this node, so the next attempt is likely to succeed.
    pub(super) fn peer_is_alive(&self) {
        if let Some(last) = lock(&self.0).as_mut() {
            last.delay = last.delay.min(DELAY_WHEN_ALIVE);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, future::ready};

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_missing_peer_is_dialled_rarely_until_it_calls() {
        let (backoff, mut attempts) = (Backoff::default(), Vec::new());
        while attempts.len() < 30 {
            let connect = async {
                attempts.push(Instant::now());
                Err::<(), _>("no such host")
            };
            assert_eq!(backoff.attempt(connect).await.unwrap_err().to_string(), "no such host");
            sleep(Duration::from_millis(10)).await;
        }
        let gaps: BTreeSet<_> = attempts[10..].windows(2).map(|pair| pair[1] - pair[0]).collect();
        assert!(
            gaps.len() > 1 && gaps.iter().all(|gap| (MAX_DELAY / 2..=MAX_DELAY).contains(gap)),
            "{gaps:?}"
        );

        let connect = || backoff.attempt(ready(Ok::<_, &str>(())));
        sleep(DELAY_WHEN_ALIVE).await;
        assert!(connect().await.is_err());
        backoff.peer_is_alive();
        assert!(connect().await.is_ok());
        assert_eq!(backoff.attempt(ready(Err::<(), _>("refused"))).await.unwrap_err().to_string(), "refused");
        sleep(MIN_DELAY).await;
        assert!(connect().await.is_ok(), "a success resets the backoff");
    }
}
