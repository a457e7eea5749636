//! Batching: signing is lazy. A checkpoint waits up to 50 ms, so that others are signed with it, except while somebody
//! waits for certificates.
//!
//! Each round of signing costs a sync, a message to every member and verification there. For blocks that come one at a
//! time, that would be more work than everything else together (docs/design/ledger.md). So all
//! checkpoints that arrive within the delay are signed in one round, every one of them and in order. Whoever waits for
//! a certificate, or is about to, pauses batching for a second *before* the block is made. The other nodes are told
//! too, so that they know before the block's checkpoint reaches them.

use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use tokio::sync::Notify;

use crate::{clock::Clock, host, sync::lock};

/// How long a checkpoint waits for others, at most.
const DELAY: Duration = Duration::from_millis(50);

/// Checkpoints signed together, at most.
pub(super) const MAX_BATCH: usize = 256;

/// How long batching pauses after somebody waited.
const PAUSE: Duration = Duration::from_secs(1);

/// Age from which the other nodes are told of a pause again.
const TELL_AFTER: Duration = Duration::from_millis(500);

/// Signatures that take about as long as the way to another thread and back.
const FEW: usize = 2;

/// Does `work`, which makes or verifies so many signatures. A batch of them takes a millisecond or more, for which it would hold
/// up the tasks of its thread, and so a write: it gets a thread of its own.
pub(crate) async fn on_signatures(count: usize, work: impl FnOnce() + Send + 'static) {
    if count <= FEW {
        return work();
    }
    // It fails only when the process ends.
    host::blocking(work).await.ok();
}

#[derive(Debug)]
pub(super) struct Batching {
    clock: Clock,
    times: Mutex<Times>,
    pause_begun: Notify,
}

/// Moments on the monotonic clock.
#[derive(Debug, Default)]
struct Times {
    paused_until: Duration,
    /// Until when the other nodes need not be told again.
    told_until: Duration,
}

impl Batching {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, times: Mutex::default(), pause_begun: Notify::new() }
    }

    /// Returns when the checkpoints that have come are to be signed: at once during a pause, otherwise after the delay
    /// or when a pause begins.
    pub(super) async fn wait(&self) {
        if !self.is_paused() {
            self.wait_for(DELAY).await;
        }
    }

    async fn wait_for(&self, delay: Duration) {
        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            () = self.pause_begun.notified() => {}
        }
    }

    /// Somebody waits here, or is about to. True when the other nodes have to be told.
    pub(super) fn pause(&self) -> bool {
        let now = self.clock.monotonic();
        self.pause_from(now);
        let mut times = self.times();
        let is_news = times.told_until <= now;
        if is_news {
            times.told_until = now.saturating_add(TELL_AFTER);
        }
        is_news
    }

    /// Somebody waits at another node, which says so.
    pub(super) fn pause_for_peer(&self) {
        self.pause_from(self.clock.monotonic());
    }

    pub(super) fn is_paused(&self) -> bool {
        self.clock.monotonic() < self.times().paused_until
    }

    fn pause_from(&self, now: Duration) {
        let until = now.saturating_add(PAUSE);
        let before = std::mem::replace(&mut self.times().paused_until, until);
        if before <= now {
            self.pause_begun.notify_one();
        }
    }

    /// A panic under the lock leaves two moments, each right by itself.
    fn times(&self) -> MutexGuard<'_, Times> {
        lock(&self.times)
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::position::Micros;

    use super::*;

    #[test]
    fn batching_pauses_for_a_while_after_somebody_waited() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let batching = Batching::new(clock);
        assert!(!batching.is_paused());
        batching.pause_for_peer();
        assert!(batching.is_paused());
        hand.advance(PAUSE);
        assert!(!batching.is_paused());
    }

    #[test]
    fn others_are_told_before_their_pause_ends_and_no_more_often() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let batching = Batching::new(clock);
        batching.pause_for_peer();
        assert!(batching.pause(), "that somebody waits elsewhere does not tell anybody of this one");
        assert!(!batching.pause());
        hand.advance(TELL_AFTER);
        assert!(batching.is_paused());
        assert!(batching.pause());
    }

    #[tokio::test]
    async fn only_a_batch_of_signatures_leaves_the_thread() {
        for (count, is_here) in [(FEW, true), (FEW + 1, false)] {
            let (tell, told) = std::sync::mpsc::channel();
            on_signatures(count, move || tell.send(std::thread::current().id()).unwrap()).await;
            assert_eq!(told.try_recv().unwrap() == std::thread::current().id(), is_here);
        }
    }

    #[tokio::test]
    async fn what_waits_is_signed_when_a_pause_begins() {
        let (clock, _hand) = Clock::manual(Micros::new(0));
        let batching = Batching::new(clock);
        let waiting = batching.wait_for(Duration::from_secs(3_600));
        tokio::pin!(waiting);
        assert!(futures::poll!(&mut waiting).is_pending());
        batching.pause_for_peer();
        waiting.await;
    }

    #[tokio::test]
    async fn a_pause_that_began_a_moment_before_is_not_missed() {
        let (clock, _hand) = Clock::manual(Micros::new(0));
        let batching = Batching::new(clock);
        batching.pause_for_peer();
        batching.wait_for(Duration::from_secs(3_600)).await;
    }
}
