//! Whether a block should wait for the callers of the blocks before it. Pure.
//!
//! Many callers who each wait for their answer fall into groups, and each group gets a block. With processors to spare that is
//! good: the stages of a write overlap. Without, it only repeats what a block costs whatever its size, and callers are answered
//! sooner if they share one (docs/design/consensus.md).
//!
//! Contract: few callers never wait, and nobody does without [`Strain`]. Many wait for the blocks in flight, and then for at most
//! [`PATIENCE`].

use std::time::Duration;

/// So many requests at once are a crowd.
const MANY: usize = 32;
/// How long callers may take to come back: their block is applied or certified, they verify the answer, and their next request is read.
pub(super) const PATIENCE: Duration = Duration::from_millis(25);

/// What each block costs a leader that is short of processors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strain {
    /// Too little to wait: it has processors to spare, or no other members.
    None,
    /// Messages and syncs on all members.
    Replication,
    /// A round of signatures too.
    Certification,
}

impl Strain {
    pub(crate) fn of(members: usize, is_short_of_processors: bool, certificates_are_awaited: bool) -> Self {
        if members == 1 || !is_short_of_processors {
            Self::None
        } else if certificates_are_awaited {
            Self::Certification
        } else {
            Self::Replication
        }
    }

    /// How many of a crowd a block waits for. Never all: the last may be slow, or gone, and where requests come at a steady rate,
    /// each block would wait for more than the one before.
    fn enough(self, crowd: usize) -> usize {
        match self {
            Self::None => 0,
            // Two groups take turns: one keeps the processors busy while the other waits for the disk.
            Self::Replication => crowd / 2,
            Self::Certification => crowd - crowd / 4,
        }
    }
}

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
    pub(super) fn wait(&mut self, open: usize, strain: Strain, now: Duration) -> Wait {
        self.size = self.size.max(self.in_flight + open);
        if self.size < MANY || open >= strain.enough(self.size) {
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
    use super::{
        Strain::{Certification, Replication},
        *,
    };

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn few_callers_never_wait() {
        let mut crowd = Crowd::default();
        crowd.proposed(MANY - 2);
        assert_eq!(crowd.wait(1, Certification, at(0)), Wait::Nothing);
        crowd.arrived(MANY - 2, at(5));
        assert_eq!(crowd.wait(2, Certification, at(5)), Wait::Nothing);
    }

    #[test]
    fn only_a_leader_of_others_that_is_short_of_processors_is_strained() {
        for awaited in [false, true] {
            assert_eq!(Strain::of(1, true, awaited), Strain::None);
            assert_eq!(Strain::of(3, false, awaited), Strain::None);
        }
        assert_eq!([false, true].map(|awaited| Strain::of(2, true, awaited)), [Replication, Certification]);
    }

    #[test]
    fn without_strain_nobody_waits() {
        let mut crowd = Crowd::default();
        crowd.proposed(100);
        assert_eq!(crowd.wait(1, Strain::None, at(0)), Wait::Nothing);
    }

    #[test]
    fn without_certificates_two_groups_take_turns() {
        let mut crowd = Crowd::default();
        crowd.proposed(60);
        assert_eq!(crowd.wait(40, Replication, at(0)), Wait::BlocksInFlight);
        crowd.arrived(60, at(10));
        assert_eq!(crowd.wait(49, Replication, at(10)), Wait::Callers(PATIENCE));
        assert_eq!(crowd.wait(50, Replication, at(10)), Wait::Nothing);
        crowd.proposed(50);
        assert_eq!(crowd.wait(50, Replication, at(11)), Wait::Nothing, "while the first is in flight");
    }

    #[test]
    fn for_certificates_two_groups_become_one() {
        let mut crowd = Crowd::default();
        crowd.proposed(60);
        assert_eq!(crowd.wait(40, Certification, at(0)), Wait::BlocksInFlight);
        crowd.arrived(60, at(10));
        assert_eq!(crowd.wait(40, Certification, at(10)), Wait::Callers(PATIENCE));
        assert_eq!(crowd.wait(74, Certification, at(30)), Wait::Callers(at(5)));
        assert_eq!(crowd.wait(75, Certification, at(30)), Wait::Nothing);
    }

    #[test]
    fn a_crowd_that_has_left_is_waited_for_once() {
        let mut crowd = Crowd::default();
        crowd.proposed(100);
        crowd.arrived(100, at(10));
        assert_eq!(crowd.wait(1, Certification, at(34)), Wait::Callers(at(1)));
        assert_eq!(crowd.wait(1, Certification, at(35)), Wait::Nothing);
        crowd.proposed(1);
        assert_eq!(crowd.wait(1, Certification, at(36)), Wait::Nothing);
    }
}
