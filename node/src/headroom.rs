//! Finds how fast background work may run without slowing down writes much.
//!
//! A fixed limit is too low on most machines. So the rate rises while blocks commit nearly as fast as they do at the configured rate,
//! and falls back towards that rate when they take longer. Commit latency covers whichever resource is scarce: disk, network or CPU.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use crate::sync::lock;

/// The time between two adjustments. It holds enough blocks for their mean to be steady.
const WINDOW: Duration = Duration::from_millis(500);

/// Stands in for no upper limit, so that the way back down takes only seconds.
const UNLIMITED: u64 = 4 << 30;

/// Sums up how long the blocks that this node proposes take until they are applied. Clones share the sums.
#[derive(Debug, Clone, Default)]
pub(crate) struct CommitTimes(Arc<Mutex<Sums>>);

#[derive(Debug, Clone, Copy, Default)]
struct Sums {
    blocks: u64,
    time: Duration,
}

impl CommitTimes {
    pub(crate) fn record(&self, time: Duration) {
        let mut sums = lock(&self.0);
        *sums = Sums { blocks: sums.blocks.saturating_add(1), time: sums.time.saturating_add(time) };
    }
}

/// A rate between two bounds, in bytes per second.
#[derive(Debug)]
pub(crate) struct Headroom {
    times: CommitTimes,
    least: u64,
    most: u64,
    rate: u64,
    /// The sums at the start of the current window.
    before: Sums,
    window_ends: Duration,
    /// The commit latency that is attainable at the lowest rate.
    baseline: Option<Duration>,
}

impl Headroom {
    /// Starts at `least`. A bound of 0 means no limit.
    pub(crate) fn new(times: CommitTimes, least: u64, most: u64, now: Duration) -> Self {
        let most = if most == 0 { UNLIMITED } else { most }.max(least);
        let before = *lock(&times.0);
        Self {
            times,
            least,
            most,
            rate: least,
            before,
            window_ends: now.saturating_add(WINDOW),
            baseline: None,
        }
    }

    pub(crate) fn rate(&mut self, now: Duration) -> u64 {
        if now >= self.window_ends {
            self.window_ends = now.saturating_add(WINDOW);
            let sums = *lock(&self.times.0);
            let before = std::mem::replace(&mut self.before, sums);
            let blocks = u32::try_from(sums.blocks - before.blocks).unwrap_or(u32::MAX);
            self.adjust(sums.time.saturating_sub(before.time).checked_div(blocks));
        }
        self.rate
    }

    /// `latency` is `None` if clients write and nothing was committed, which is the worst case.
    fn adjust(&mut self, latency: Option<Duration>) {
        let has_room = latency.is_some_and(|latency| {
            let baseline = self.baseline.get_or_insert(latency);
            // A higher latency is the new normal only if it is seen at the lowest rate.
            if self.rate == self.least || latency < *baseline {
                *baseline = (*baseline * 3 + latency) / 4;
            }
            latency <= *baseline + *baseline / 4
        });
        let rate = if has_room { self.rate.saturating_add(self.rate / 2) } else { self.rate - self.rate / 3 };
        self.rate = rate.clamp(self.least, self.most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rates of a minute in which blocks take `latency_ms(second, rate)`.
    fn rates(least: u64, latency_ms: impl Fn(u64, u64) -> Option<u64>) -> Vec<u64> {
        let times = CommitTimes::default();
        let mut headroom = Headroom::new(times.clone(), least, 800, Duration::ZERO);
        let mut rate = headroom.rate(Duration::ZERO);
        let window = |number: u32| {
            let now = WINDOW * number;
            latency_ms(now.as_secs(), rate)
                .into_iter()
                .for_each(|ms| times.record(Duration::from_millis(ms)));
            rate = headroom.rate(now);
            rate
        };
        (1..=120).map(window).collect()
    }

    #[test]
    fn the_rate_rises_to_its_limit_if_writes_do_not_suffer() {
        assert!(rates(100, |_, _| Some(5))[6..].iter().all(|rate| *rate == 800));
    }

    #[test]
    fn the_rate_settles_where_writes_begin_to_suffer() {
        let rates = rates(100, |_, rate| Some(if rate > 300 { 50 } else { 5 }));
        assert!(rates[4..].iter().all(|rate| (200..=450).contains(rate)), "{rates:?}");
    }

    #[test]
    fn a_heavier_load_becomes_the_new_baseline_at_the_lowest_rate() {
        let rates = rates(100, |second, _| Some(if second < 10 { 5 } else { 50 }));
        assert_eq!((rates[18], rates[26], rates[119]), (800, 100, 800));
    }

    #[test]
    fn the_rate_falls_while_nothing_commits_and_no_limit_stays_none() {
        assert_eq!(rates(100, |second, _| (second < 10).then_some(5))[119], 100);
        assert!(rates(0, |_, _| Some(5)).iter().all(|rate| *rate == 0));
    }
}
