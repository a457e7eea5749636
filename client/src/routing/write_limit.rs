//! Limits how many writes are in flight at once to what the cluster accepts: a concurrency limit that adapts like the
//! congestion window of TCP.
//!
//! Contract: every write needs a permit before it is sent. When the leader refuses a write because it is overloaded,
//! the limit shrinks by a third, once for all refusals at about the same time. It grows by one for every 32 accepted
//! writes. So a program that asks for more than the cluster can do waits in its own memory, where that costs nothing,
//! instead of adding to the load with requests that are refused.
//!
//! A write that has waited so long that its remaining time is shorter than answers take at present is not sent. Its
//! outcome is then certain, and the leader does no work for nobody. Writes that were not answered in time count as
//! well, with the time that they waited: otherwise the few fast answers would suggest that all answers are fast.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_base::time::clock::{Deadline, Stopwatch};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The limit at the start: more than most programs ever have in flight.
const INITIAL: usize = 4_096;
/// The limit never shrinks below this...
const MIN: usize = 4;
/// ...nor grows beyond this.
const MAX: usize = 1 << 16;
/// The limit grows by one after this many accepted writes.
const ACCEPTED_TO_GROW: usize = 32;
/// How long an answer says anything about how long answers take.
const RECENT: Duration = Duration::from_secs(1);
/// Refusals within this time after the limit shrank answer writes that were sent before.
const SAME_REFUSAL: Duration = Duration::from_millis(100);

/// The limit of a client.
#[derive(Debug)]
pub(super) struct WriteLimit {
    permits: Semaphore,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    limit: usize,
    /// Permits in use that are withdrawn when they are given back, because the limit has shrunk.
    to_withdraw: usize,
    /// Writes accepted since the limit last changed.
    accepted: usize,
    /// Writes accepted altogether.
    acknowledged: u64,
    /// How long answers take: a moving average over about the last eight.
    latency: Duration,
    last_answer: Option<Stopwatch>,
    last_shrink: Option<Stopwatch>,
}

/// Allows one write to be in flight until this is dropped.
#[derive(Debug)]
pub(super) struct WritePermit<'a> {
    limit: &'a WriteLimit,
    permit: Option<SemaphorePermit<'a>>,
}

impl WriteLimit {
    pub(super) fn new() -> Self {
        let state = State {
            limit: INITIAL,
            to_withdraw: 0,
            accepted: 0,
            acknowledged: 0,
            latency: Duration::ZERO,
            last_answer: None,
            last_shrink: None,
        };
        Self { permits: Semaphore::new(INITIAL), state: Mutex::new(state) }
    }

    /// Waits for a permit; `None` if there is none while an answer could still arrive in time.
    pub(super) async fn acquire(&self, deadline: Deadline) -> Option<WritePermit<'_>> {
        let permit = match self.permits.try_acquire() {
            Ok(permit) => permit,
            Err(_) => tokio::time::timeout(deadline.remaining()?, self.permits.acquire()).await.ok()?.ok()?,
        };
        let permit = WritePermit { limit: self, permit: Some(permit) };
        let latency = self.state().expected_latency();
        deadline.remaining().filter(|left| *left >= latency).map(|_| permit)
    }

    /// The leader accepted a write, and answered after this time.
    pub(super) fn accepted(&self, took: Duration) {
        let mut state = self.state();
        state.note_latency(took);
        state.accepted += 1;
        state.acknowledged += 1;
        if state.accepted >= ACCEPTED_TO_GROW && state.limit < MAX {
            state.accepted = 0;
            state.limit += 1;
            match state.to_withdraw {
                0 => self.permits.add_permits(1),
                _ => state.to_withdraw -= 1,
            }
        }
    }

    /// How many writes leaders have accepted so far.
    pub(super) fn acknowledged(&self) -> u64 {
        self.state().acknowledged
    }

    /// A write got no answer within this time. If that is short, the connection broke, which says nothing about
    /// latency.
    pub(super) fn unanswered(&self, waited: Duration) {
        let mut state = self.state();
        if waited > state.latency {
            state.note_latency(waited);
        }
    }

    /// The leader refused a write because it is overloaded.
    pub(super) fn refused(&self) {
        let mut state = self.state();
        if state.last_shrink.is_some_and(|shrink| shrink.elapsed() < SAME_REFUSAL) {
            return;
        }
        let in_flight =
            state.limit.saturating_sub(self.permits.available_permits()).saturating_add(state.to_withdraw);
        // Permits that nobody used say nothing about what the leader accepts.
        let limit = (state.limit.min(in_flight.max(MIN)) * 2 / 3).max(MIN);
        let fewer = state.limit - limit.min(state.limit);
        let withdrawn = self.permits.forget_permits(fewer);
        state.to_withdraw += fewer - withdrawn;
        state.limit -= fewer;
        state.accepted = 0;
        state.last_shrink = Some(Stopwatch::start());
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn note_latency(&mut self, latency: Duration) {
        self.latency = self.latency * 7 / 8 + latency / 8;
        self.last_answer = Some(Stopwatch::start());
    }

    /// How long an answer takes at present. Zero if there was none recently: otherwise nobody would ever try again.
    fn expected_latency(&self) -> Duration {
        let is_known = self.last_answer.is_some_and(|answer| answer.elapsed() < RECENT);
        if is_known { self.latency } else { Duration::ZERO }
    }
}

impl Drop for WritePermit<'_> {
    fn drop(&mut self) {
        let mut state = self.limit.state();
        if let Some(permit) = self.permit.take_if(|_| state.to_withdraw > 0) {
            state.to_withdraw -= 1;
            permit.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    /// A permit, if one is free. A short deadline would also expire whenever the thread is preempted.
    fn free(limit: &WriteLimit) -> Option<WritePermit<'_>> {
        limit.acquire(Deadline::after(Duration::from_secs(600))).now_or_never().flatten()
    }

    /// As many permits as there are.
    fn all(limit: &WriteLimit) -> Vec<WritePermit<'_>> {
        std::iter::from_fn(|| free(limit)).collect()
    }

    #[tokio::test]
    async fn refusals_of_one_moment_shrink_it_once_and_what_is_under_way_ends_first() {
        let limit = WriteLimit::new();
        let mut permits = all(&limit);
        assert_eq!(permits.len(), INITIAL);
        (0..100).for_each(|_| limit.refused());
        let small = INITIAL * 2 / 3;
        assert_eq!(limit.state().limit, small);
        permits.truncate(small);
        let soon = Deadline::after(Duration::from_millis(1));
        assert!(limit.acquire(soon).await.is_none(), "permits that are given back are gone");
        permits.truncate(small - 1);
        assert!(free(&limit).is_some());
    }

    #[tokio::test]
    async fn it_shrinks_from_what_is_used_and_never_to_nothing() {
        let limit = WriteLimit::new();
        let mut used = Vec::new();
        for _ in 0..300 {
            used.extend(free(&limit));
        }
        limit.refused();
        assert_eq!(limit.state().limit, 200);
        for _ in 0..30 {
            limit.state().last_shrink = None;
            limit.refused();
        }
        assert_eq!(limit.state().limit, MIN);
        drop(used);
        assert_eq!(all(&limit).len(), MIN);
    }

    #[tokio::test]
    async fn it_grows_with_what_is_accepted() {
        let limit = WriteLimit::new();
        drop(free(&limit));
        limit.refused();
        let before = limit.state().limit;
        (0..10 * ACCEPTED_TO_GROW).for_each(|_| limit.accepted(Duration::ZERO));
        assert_eq!(limit.state().limit, before + 10);
        assert_eq!(all(&limit).len(), before + 10);
    }

    #[tokio::test]
    async fn what_is_too_late_to_be_answered_is_not_sent() {
        let limit = WriteLimit::new();
        let permits = all(&limit);
        (0..100).for_each(|_| limit.unanswered(Duration::from_secs(60)));
        let (late, in_time) = (Duration::from_secs(30), Duration::from_secs(600));
        let (late, in_time) = (limit.acquire(Deadline::after(late)), limit.acquire(Deadline::after(in_time)));
        let (late, in_time, ()) = tokio::join!(late, in_time, async { drop(permits) });
        assert!(late.is_none() && in_time.is_some());
        // Also where there is room.
        let late = || limit.acquire(Deadline::after(Duration::from_secs(30)));
        assert!(late().await.is_none());
        // An answer from long ago says nothing.
        limit.state().last_answer = None;
        assert!(late().await.is_some());
    }

    #[tokio::test]
    async fn whoever_waits_gets_the_permit_that_is_given_back() {
        let limit = WriteLimit::new();
        let permits = all(&limit);
        let wait = limit.acquire(Deadline::after(Duration::from_secs(30)));
        let (permit, ()) = tokio::join!(wait, async { drop(permits) });
        assert!(permit.is_some());
    }
}
