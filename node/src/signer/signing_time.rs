//! The time with which this node dates its cosignatures.
//!
//! A key's signing time can never fall, because that would be rollback evidence. One signature that is dated too late therefore
//! spoils all later ones, whereas one that is dated too early is simply renewed. The agreed time follows a wrong clock until the
//! other nodes have outvoted it, so it is capped by a time that a majority has confirmed.

use std::{sync::Mutex, time::Duration};

use quorate_core::position::Micros;

use crate::{clock::Clock, sync::lock};

/// How far the signing time may be ahead of the confirmed time, in seconds.
const TOLERANCE_S: u64 = 10;

#[derive(Debug)]
pub(crate) struct SigningTime {
    clock: Clock,
    /// A time that the clocks of a majority had reached, and the monotonic time at that moment.
    confirmed: Mutex<Option<(Micros, Duration)>>,
}

impl SigningTime {
    pub(super) fn new(clock: Clock) -> Self {
        Self { clock, confirmed: Mutex::default() }
    }

    /// Records the clocks of those of the `other_voters` that responded. Returns whether they form a majority with this node.
    pub(crate) fn confirm(&self, other_voters: usize, clocks_us: impl Iterator<Item = Option<u64>>) -> bool {
        let own = self.clock.now();
        // A peer that does not report its clock yet must not keep this node from renewing its signatures.
        let mut clocks: Vec<_> = clocks_us.map(|clock| clock.map_or(own, Micros::new)).chain([own]).collect();
        clocks.sort_unstable();
        let Some(reached) = clocks.iter().nth_back(other_voters.div_ceil(2)) else { return false };
        *lock(&self.confirmed) = Some((*reached, self.clock.monotonic()));
        true
    }

    /// Seconds since the Unix epoch. A majority has also accepted the time of the newest committed block.
    pub(super) fn now(&self, newest_block: impl FnOnce() -> Micros) -> u64 {
        let agreed = self.clock.agreed().as_secs();
        let confirmed = lock(&self.confirmed).map_or(0, |(time, then)| {
            time.as_secs().saturating_add(self.clock.monotonic().saturating_sub(then).as_secs())
        });
        if agreed <= confirmed.saturating_add(TOLERANCE_S) {
            return agreed;
        }
        agreed.min(confirmed.max(newest_block().as_secs()).saturating_add(TOLERANCE_S))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Micros {
        Micros::from_secs(seconds).unwrap()
    }

    #[test]
    fn one_wrong_clock_cannot_advance_the_signing_time() {
        let (clock, hand) = Clock::manual(at(9_000));
        let time = SigningTime::new(clock);
        let now = || time.now(|| at(50));
        let confirm = |clocks: &[u64]| time.confirm(2, clocks.iter().map(|clock| Some(at(*clock).get())));
        assert!(!confirm(&[]));
        assert_eq!(now(), 60, "a start with a wrong clock");
        assert!(confirm(&[100]));
        assert_eq!(now(), 110, "one peer is down");

        hand.jump_to(at(100));
        for wrong in [0, 9_000] {
            confirm(&[100, wrong]);
            assert_eq!(now(), 100, "the clock of a peer is wrong");
        }
        hand.advance(Duration::from_secs(500));
        assert_eq!(now(), 600, "no peer responds");
        hand.jump_to(at(9_000));
        assert_eq!(now(), 610, "a jump before the next probe");
        confirm(&[9_000]);
        assert_eq!(now(), 9_000, "a majority has corrected its clocks");
    }

    #[test]
    fn a_single_voter_confirms_its_own_clock() {
        let time = SigningTime::new(Clock::manual(at(9_000)).0);
        assert!(time.confirm(0, std::iter::empty()));
        assert_eq!(time.now(|| at(0)), 9_000);
    }
}
