//! Admission control for writes: a request that would wait too long is refused at once.
//!
//! Contract: the expected wait of a request is the number of admitted requests times what each of the last ones took. If
//! that exceeds the limit, the request is refused before any work is done for it. An overloaded cluster therefore answers as
//! many requests as it can, each within about the limit, however slow its machines are; a queue bounded only in number would
//! be full of requests whose clients have given up by the time they are written. A caller with less time than the limit is
//! held to its own deadline. A few requests are always admitted: the fixed cost of a block says nothing about one more.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::sync::lock;

/// This many are admitted, whatever time they take.
const ALWAYS: u64 = 256;
/// The average is taken over about this many blocks.
const BLOCKS: u64 = 8;

/// Counts the admitted requests, and how fast they are done.
#[derive(Debug)]
pub(super) struct Admission {
    limit: Option<Duration>,
    admitted: AtomicU64,
    /// Nanoseconds that a request takes; 0 while that is not known.
    each: AtomicU64,
    recent: Mutex<RecentBlocks>,
}

/// The last blocks: how many requests they had, and how long they took one after the other.
#[derive(Debug, Default)]
struct RecentBlocks {
    requests: u64,
    nanos: u64,
    last_arrival: Duration,
}

/// An admitted request, counted until this is dropped.
#[derive(Debug)]
pub(super) struct Admitted(Arc<Admission>);

impl Admission {
    /// With the longest time that a request should take; `None` admits everything.
    pub(super) fn new(limit: Option<Duration>) -> Arc<Self> {
        Arc::new(Self {
            limit,
            admitted: AtomicU64::new(0),
            each: AtomicU64::new(0),
            recent: Mutex::default(),
        })
    }

    /// Admits a request whose caller waits for `patience`; the error is the expected wait, which is too long.
    pub(super) fn enter(self: &Arc<Self>, patience: Duration) -> Result<Admitted, Duration> {
        let place = Admitted(Arc::clone(self));
        let before = self.admitted.fetch_add(1, Ordering::AcqRel);
        let expected = Duration::from_nanos(self.each.load(Ordering::Acquire).saturating_mul(before));
        match self.limit {
            Some(limit) if before >= ALWAYS && expected > limit.min(patience) => Err(expected),
            _ => Ok(place),
        }
    }

    /// A block of `requests`, on which work began at `begun`, is applied now.
    pub(super) fn arrived(&self, requests: usize, begun: Duration, now: Duration) {
        let mut recent = lock(&self.recent);
        // Blocks are in flight at the same time: each one's time counts from the arrival of the one before
        // it.
        let took = now.saturating_sub(begun.max(recent.last_arrival));
        let kept = |sum: u64| sum - sum / BLOCKS;
        recent.requests = kept(recent.requests).saturating_add(u64::try_from(requests).unwrap_or(u64::MAX));
        recent.nanos = kept(recent.nanos).saturating_add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX));
        recent.last_arrival = now;
        let each = recent.nanos.checked_div(recent.requests).unwrap_or_default();
        self.each.store(each, Ordering::Release);
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.0.admitted.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_millis(500);

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    /// The admitted ones of `asked` requests.
    fn admit_many(admission: &Arc<Admission>, asked: usize) -> Vec<Admitted> {
        (0..asked).filter_map(|_| admission.enter(Duration::MAX).ok()).collect()
    }

    fn micros_each(admission: &Admission) -> u64 {
        admission.each.load(Ordering::Acquire) / 1_000
    }

    #[test]
    fn as_many_are_let_in_as_can_be_done_within_the_limit() {
        let admission = Admission::new(Some(LIMIT));
        // 100 requests in 10 ms, again and again: 10,000 per second, so 5,000 within half a second.
        (1..50).for_each(|block| admission.arrived(100, at(10 * block - 10), at(10 * block)));
        let admitted = admit_many(&admission, 20_000);
        assert!((4_900..=5_100).contains(&admitted.len()), "{}", admitted.len());
        let expected = admission.enter(Duration::MAX).unwrap_err();
        assert!(expected > LIMIT && expected < LIMIT + at(50), "{expected:?}");
        drop(admitted);
        assert!(admission.enter(Duration::MAX).is_ok(), "who left makes room");
    }

    #[test]
    fn who_has_less_time_than_it_takes_is_refused_although_others_are_let_in() {
        let admission = Admission::new(Some(LIMIT));
        (1..50).for_each(|block| admission.arrived(100, at(10 * block - 10), at(10 * block)));
        let _inside = admit_many(&admission, 2_000);
        assert!(admission.enter(at(150)).unwrap_err() > at(150));
        assert!(admission.enter(at(250)).is_ok() && admission.enter(LIMIT).is_ok());
        let unbounded = Admission::new(None);
        assert!(unbounded.enter(Duration::ZERO).is_ok());
    }

    #[test]
    fn few_are_let_in_however_slow_it_is_and_everybody_before_anything_is_known() {
        let admission = Admission::new(Some(LIMIT));
        assert_eq!(admit_many(&admission, 9_000).len(), 9_000);
        admission.arrived(1, at(0), at(2_000));
        assert_eq!(admit_many(&admission, 9_000).len() as u64, ALWAYS);
        let unbounded = Admission::new(None);
        unbounded.arrived(1, at(0), at(2_000));
        assert_eq!(admit_many(&unbounded, 9_000).len(), 9_000);
    }

    /// One request in 4 ms says little about 400 in 20 ms, which is what a crowd is met with two blocks later.
    #[test]
    fn a_crowd_after_a_calm_is_refused_for_a_block_or_two_only() {
        let admission = Admission::new(Some(LIMIT));
        (1..100).for_each(|block| admission.arrived(1, at(4 * block - 4), at(4 * block)));
        assert_eq!(admit_many(&admission, 4_000).len() as u64, ALWAYS);
        admission.arrived(256, at(400), at(420));
        admission.arrived(256, at(410), at(440));
        assert!(admit_many(&admission, 4_000).len() > 3_500);
    }

    #[test]
    fn blocks_beside_each_other_are_counted_once_and_idle_time_not_at_all() {
        let admission = Admission::new(Some(LIMIT));
        // Two blocks in flight at a time, each for 20 ms, one arrival every 10 ms.
        (2..50).for_each(|block| admission.arrived(100, at(10 * block - 20), at(10 * block)));
        assert!((98..=101).contains(&micros_each(&admission)), "{}", micros_each(&admission));
        // Nothing for an hour, then a block of 10 ms.
        admission.arrived(100, at(3_600_000), at(3_600_010));
        assert!((98..=101).contains(&micros_each(&admission)), "{}", micros_each(&admission));
    }
}
