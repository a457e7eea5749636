//! A network link with latency and limited bandwidth, as the fault runs and the simulation both model it.

use std::{
    fmt,
    time::{Duration, Instant},
};

/// The least traffic that a router buffers, in transmission time.
const MIN_QUEUE: Duration = Duration::from_millis(100);

/// The link between two nodes. Each direction has the full bandwidth, which all its connections share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub round_trip: Duration,
    pub mbit_per_second: u64,
}

impl Link {
    pub const fn new(round_trip_ms: u64, mbit_per_second: u64) -> Self {
        Self { round_trip: Duration::from_millis(round_trip_ms), mbit_per_second }
    }

    /// How long these bytes occupy the link.
    pub const fn transmission(self, bytes: usize) -> Duration {
        Duration::from_nanos(bytes as u64 * 8_000 / self.mbit_per_second)
    }
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ms round trip at {} Mbit/s", self.round_trip.as_millis(), self.mbit_per_second)
    }
}

/// The first-in, first-out queue in front of one direction of a link.
#[derive(Debug)]
pub struct Bottleneck {
    link: Link,
    empty_at: Instant,
}

impl Bottleneck {
    pub const fn new(link: Link, now: Instant) -> Self {
        Self { link, empty_at: now }
    }

    /// Whether a router would drop the next packet. By the usual rule, it buffers one bandwidth-delay product.
    pub fn is_full(&self, now: Instant) -> bool {
        self.empty_at > now + self.link.round_trip.max(MIN_QUEUE)
    }

    /// Queues bytes, and returns the time at which the last of them is transmitted.
    pub fn send(&mut self, bytes: usize, now: Instant) -> Instant {
        self.empty_at = self.empty_at.max(now) + self.link.transmission(bytes);
        self.empty_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_queue_up_to_a_bound_and_idle_time_earns_no_credit() {
        let start = quorate_tests::clock::now();
        let at = |millis| start + Duration::from_millis(millis);
        let mut queue = Bottleneck::new(Link::new(250, 10), start);
        for packet in 1..=251 {
            assert!(!queue.is_full(start));
            assert_eq!(queue.send(1_250, start), at(packet));
        }
        assert!(queue.is_full(start) && !queue.is_full(at(1)));
        assert_eq!(queue.send(1_250, at(1_000)), at(1_001));
    }
}
