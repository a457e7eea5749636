//! Whether a block should wait for the callers of the blocks before it. Pure.
//!
//! Many callers who each wait for their answer fall into groups, and each group gets a block. With processors to spare that is
//! good: the stages of a write overlap. Without, it only repeats what a block costs whatever its size, and callers are answered
//! sooner if they share one (docs/decisions/0035-a-block-waits-for-a-crowd.md).
//!
//! Contract: few callers never wait. Many wait for the blocks in flight, and then for at most [`PATIENCE`].

use std::time::Duration;

/// So many requests at once are a crowd.
const MANY: usize = 32;
/// How long callers may take to come back: their block is certified, they verify the answer, and their next request is read.
pub(super) const PATIENCE: Duration = Duration::from_millis(25);

#[derive(Debug, Default)]
pub(super) struct Crowd {
    /// Requests in the blocks that are in flight.
    in_flight: usize,
    /// The most requests that were here at once since the last block was proposed.
    size: usize,
    /// Until when the callers of the last block are expected back, on the monotonic clock.
    expected_until: Duration,
}

/// What an open block waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Nothing,
    BlocksInFlight,
    /// More requests, for at most this long.
    Callers(Duration),
}

impl Crowd {
    pub(super) fn proposed(&mut self, requests: usize) {
        self.in_flight += requests;
        self.size = self.in_flight;
    }

    /// A block is no longer in flight, whatever became of it.
    pub(super) fn arrived(&mut self, requests: usize, now: Duration) {
        self.in_flight -= requests;
        self.expected_until = now + PATIENCE;
    }

    /// What a block that has `open` requests now waits for.
    pub(super) fn wait(&mut self, open: usize, now: Duration) -> Wait {
        self.size = self.size.max(self.in_flight + open);
        // The last quarter may be slow, or gone. And where requests come at a steady rate, each block would wait for more than the
        // one before if it waited for all.
        if self.size < MANY || open >= self.size - self.size / 4 {
            Wait::Nothing
        } else if self.in_flight > 0 {
            Wait::BlocksInFlight
        } else if now < self.expected_until {
            Wait::Callers(self.expected_until - now)
        } else {
            Wait::Nothing
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn few_callers_never_wait() {
        let mut crowd = Crowd::default();
        crowd.proposed(MANY - 2);
        assert_eq!(crowd.wait(1, at(0)), Wait::Nothing);
        crowd.arrived(MANY - 2, at(5));
        assert_eq!(crowd.wait(2, at(5)), Wait::Nothing);
    }

    #[test]
    fn two_groups_become_one() {
        let mut crowd = Crowd::default();
        crowd.proposed(60);
        assert_eq!(crowd.wait(40, at(0)), Wait::BlocksInFlight);
        crowd.arrived(60, at(10));
        assert_eq!(crowd.wait(40, at(10)), Wait::Callers(PATIENCE));
        assert_eq!(crowd.wait(74, at(30)), Wait::Callers(at(5)));
        assert_eq!(crowd.wait(75, at(30)), Wait::Nothing);
    }

    #[test]
    fn a_crowd_that_has_left_is_waited_for_once() {
        let mut crowd = Crowd::default();
        crowd.proposed(100);
        crowd.arrived(100, at(10));
        assert_eq!(crowd.wait(1, at(34)), Wait::Callers(at(1)));
        assert_eq!(crowd.wait(1, at(35)), Wait::Nothing);
        crowd.proposed(1);
        assert_eq!(crowd.wait(1, at(36)), Wait::Nothing);
    }
}
