//! Rate limits for background work: bytes per second, and fewer while clients write.
//!
//! Contract: over any period, the bytes spent are at most the rate times that period, plus a burst of a tenth
//! of a second. Whoever spends more must wait. Only bytes are counted, so a slow disk never makes the work go
//! faster afterwards.

use std::{sync::Arc, time::Duration};

use crate::{
    clock::Clock,
    headroom::{CommitTimes, Headroom},
};

/// Clients count as writing for this long after the last write.
const BUSY_FOR: Duration = Duration::from_millis(250);

/// The burst that is allowed after a pause.
const BURST: Duration = Duration::from_millis(100);

/// The longest sleep between two checks whether to stop.
const LONGEST: Duration = Duration::from_millis(250);

/// Bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rates {
    /// While nothing is written; 0: no limit.
    pub idle: u64,
    /// While clients write; 0: no limit.
    pub busy: u64,
}

/// Reports how many bytes clients have written so far.
#[derive(Clone, derive_more::Debug)]
#[debug("Load({})", self.written())]
pub struct Load(Arc<dyn Fn() -> u64 + Send + Sync>);

impl Load {
    pub fn new(written: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self(Arc::new(written))
    }

    /// Bytes written so far.
    #[must_use]
    pub fn written(&self) -> u64 {
        (self.0)()
    }

    /// A load without writes.
    #[must_use]
    pub fn none() -> Self {
        Self::new(|| 0)
    }
}

/// The rate limit of one piece of work.
#[derive(Debug)]
pub struct Throttle {
    rates: Rates,
    load: Load,
    clock: Clock,
    /// When everything spent so far is paid for, monotonic.
    paid_at: Duration,
    /// The load at the last check, and when it last changed.
    written: u64,
    changed_at: Option<Duration>,
    /// Replaces the fixed rate while clients write.
    headroom: Option<Headroom>,
}

impl Throttle {
    #[must_use]
    pub fn new(rates: Rates, load: Load, clock: Clock) -> Self {
        let (paid_at, written) = (clock.monotonic(), load.written());
        Self { rates, load, clock, paid_at, written, changed_at: None, headroom: None }
    }

    /// Lets the rate rise from the busy towards the idle one while the commit latency shows that there is room.
    #[must_use]
    pub(crate) fn adapting_to(self, times: CommitTimes) -> Self {
        let headroom = Headroom::new(times, self.rates.busy, self.rates.idle, self.clock.monotonic());
        Self { headroom: Some(headroom), ..self }
    }

    /// Spends bytes; sleeps on this thread until they are paid for.
    pub fn spend(&mut self, bytes: u64) {
        self.spend_unless(bytes, || false);
    }

    /// Like [`Throttle::spend`], but returns early once `stopped` says so.
    pub fn spend_unless(&mut self, bytes: u64, stopped: impl Fn() -> bool) {
        let mut wait = self.charge(bytes);
        while wait > Duration::ZERO && !stopped() {
            std::thread::sleep(wait.min(LONGEST));
            wait = self.paid_at.saturating_sub(self.clock.monotonic());
        }
    }

    /// Spends bytes; returns how long to wait before spending more.
    pub fn charge(&mut self, bytes: u64) -> Duration {
        let now = self.clock.monotonic();
        let rate = match self.is_busy(now) {
            true => self.headroom.as_mut().map_or(self.rates.busy, |headroom| headroom.rate(now)),
            false => self.rates.idle,
        };
        let begin = self.paid_at.max(now.saturating_sub(BURST));
        let nanos =
            u128::from(bytes).saturating_mul(1_000_000_000).checked_div(u128::from(rate)).unwrap_or(0);
        self.paid_at = begin.saturating_add(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)));
        self.paid_at.saturating_sub(now)
    }

    fn is_busy(&mut self, now: Duration) -> bool {
        let written = self.load.written();
        if written != self.written {
            (self.written, self.changed_at) = (written, Some(now));
        }
        self.changed_at.is_some_and(|at| now.saturating_sub(at) < BUSY_FOR)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use quorate_core::position::Micros;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Spends pieces of 1,000 bytes for ten seconds; returns how many bytes that were.
    fn spent(rates: Rates, load: &Load, hand: &crate::clock::ManualClock, clock: &Clock) -> u64 {
        let mut pace = Throttle::new(rates, load.clone(), clock.clone());
        let (end, mut bytes) = (clock.monotonic() + SECOND * 10, 0);
        while clock.monotonic() < end {
            bytes += 1_000;
            hand.advance(pace.charge(1_000));
        }
        bytes
    }

    #[test]
    fn no_more_is_spent_than_the_rate_and_a_burst_allow() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let rates = Rates { idle: 100_000, busy: 10_000 };
        let bytes = spent(rates, &Load::none(), &hand, &clock);
        assert!((990_000..=1_011_000).contains(&bytes), "{bytes}");
    }

    #[test]
    fn it_yields_while_clients_write_and_goes_on_afterwards() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let rates = Rates { idle: 100_000, busy: 10_000 };
        let written = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&written);
        let busy = Load::new(move || counter.fetch_add(1, Ordering::Relaxed));
        let bytes = spent(rates, &busy, &hand, &clock);
        assert!((98_000..=105_000).contains(&bytes), "{bytes} while clients write");
        let still = Load::new(|| 7);
        assert!(spent(rates, &still, &hand, &clock) > 900_000, "writes that have ended count no more");
    }

    #[test]
    fn an_adapting_throttle_exceeds_the_busy_rate_but_not_the_idle_one() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let (times, written) = (CommitTimes::default(), AtomicU64::new(0));
        let busy = Load::new(move || written.fetch_add(1, Ordering::Relaxed));
        let rates = Rates { idle: 100_000, busy: 10_000 };
        let mut pace = Throttle::new(rates, busy, clock).adapting_to(times.clone());
        let mut wait = Duration::ZERO;
        for _ in 0..500 {
            times.record(Duration::from_millis(5));
            wait = pace.charge(1_000);
            hand.advance(wait);
        }
        assert_eq!(wait, SECOND / 100);
    }

    #[test]
    fn a_rest_saves_no_more_than_a_burst_and_no_rate_is_no_limit() {
        let (clock, hand) = Clock::manual(Micros::new(0));
        let mut pace = Throttle::new(Rates { idle: 1_000, busy: 1_000 }, Load::none(), clock.clone());
        hand.advance(SECOND * 3_600);
        assert_eq!(pace.charge(100), Duration::ZERO);
        assert_eq!(pace.charge(1_000), SECOND);
        let mut free = Throttle::new(Rates { idle: 0, busy: 0 }, Load::none(), clock);
        assert_eq!(free.charge(u64::MAX), Duration::ZERO);
    }
}
