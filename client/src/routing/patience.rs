//! How long a call waits for one replica before another one is asked, and how many reads may be asked for twice.
//!
//! Contract: on a healthy cluster no request is sent twice. [`Patience`] begins short. It doubles when the replica that was
//! asked first answers after all, so that a slow network or a busy cluster is not asked twice for everything, and it
//! falls again when answers come fast. [`SecondReads`] bounds what remains: a tenth of all reads and a few besides, like
//! the retry budgets of gRPC and Finagle. So when all replicas are slow, the client adds little to their load.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// The longest patience, milliseconds.
const MAX_MS: u32 = 1_200;
/// Patience falls if an answer took less than this part of it.
const FAST: u32 = 8;
/// What a read adds to the budget...
const EARNED: u32 = 1;
/// ...what a second read takes from it...
const SPENT: u32 = 10;
/// ...and how much it holds, which is what a new client has.
const FULL: u32 = 10 * SPENT;

/// How long a call waits for one replica alone.
#[derive(Debug)]
pub(super) struct Patience {
    least_ms: u32,
    now_ms: AtomicU32,
}

impl Patience {
    pub(super) const fn new(least_ms: u32) -> Self {
        Self { least_ms, now_ms: AtomicU32::new(least_ms) }
    }

    pub(super) fn get(&self) -> Duration {
        Duration::from_millis(self.now_ms.load(Ordering::Relaxed).into())
    }

    /// Takes over what another process learnt.
    pub(super) fn set(&self, patience: Duration) {
        let learnt = u32::try_from(patience.as_millis()).unwrap_or(u32::MAX);
        self.now_ms.store(learnt.clamp(self.least_ms, MAX_MS.max(self.least_ms)), Ordering::Relaxed);
    }

    /// Whether it is longer than at first.
    pub(super) fn has_grown(&self) -> bool {
        self.now_ms.load(Ordering::Relaxed) > self.least_ms
    }

    /// A replica answered after others had been asked.
    pub(super) fn was_too_short(&self) {
        self.set(self.get().saturating_mul(2));
    }

    /// A replica answered within this time.
    pub(super) fn answered_in(&self, took: Duration) {
        let now = self.get();
        if took.saturating_mul(FAST) < now {
            self.set(now / 2);
        }
    }
}

/// The budget for reads that are sent to a second replica while the first may still answer.
#[derive(Debug)]
pub(super) struct SecondReads(AtomicU32);

impl SecondReads {
    pub(super) const fn new() -> Self {
        Self(AtomicU32::new(FULL))
    }

    /// A read was answered.
    pub(super) fn earn(&self) {
        // Full almost always: then nothing is written.
        if self.0.load(Ordering::Relaxed) < FULL {
            self.0.fetch_add(EARNED, Ordering::Relaxed);
        }
    }

    /// Whether a second read may be sent.
    pub(super) fn spend(&self) -> bool {
        let spend = |left: u32| left.checked_sub(SPENT);
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, spend).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_grows_with_slow_answers_and_falls_with_fast_ones() {
        let patience = Patience::new(75);
        patience.was_too_short();
        assert_eq!(patience.get(), Duration::from_millis(150));
        patience.answered_in(Duration::from_millis(100));
        assert_eq!(patience.get(), Duration::from_millis(150), "not that fast");
        (0..10).for_each(|_| patience.was_too_short());
        assert_eq!(patience.get(), Duration::from_millis(MAX_MS.into()));
        (0..10).for_each(|_| patience.answered_in(Duration::from_millis(1)));
        assert!(patience.get() == Duration::from_millis(75) && !patience.has_grown());
    }

    #[test]
    fn a_tenth_of_the_reads_may_be_sent_twice_and_a_few_besides() {
        let budget = SecondReads::new();
        assert_eq!((0..100).filter(|_| budget.spend()).count(), 10);
        let again = (0..1_000).filter(|_| {
            budget.earn();
            budget.spend()
        });
        assert_eq!(again.count(), 100);
    }
}
