//! Whether this node is well enough to lead, judged beside the other voters. Pure.
//!
//! Nothing here is absolute. On a slow machine, or a slow day, all nodes are slow, and leadership must not wander: a
//! node is unwell only where the others are clearly better. A clock is wrong only if a majority of all voters says so.

use std::{fmt, time::Duration};

/// Clocks that differ by less than this are right. Followers refuse blocks that are a minute ahead of theirs.
const CLOCK_LIMIT_US: i64 = 10 * 1_000_000;

/// A node that holds up writes for less than this is not slow.
pub(crate) const SLOW: Duration = Duration::from_millis(500);

/// A slow node is well again below this.
const WELL: Duration = Duration::from_millis(250);

/// How many times slower than the others a slow node is.
pub(crate) const TIMES: u32 = 4;

/// What keeps a node from leading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ailment {
    /// Its clock is ahead of the others' by so many microseconds, or behind if negative.
    Clock { ahead_us: i64 },
    /// It holds up writes for so long: its disk or its processor is much slower than those of the others, or it lacks memory.
    Slow { delay: Duration },
}

impl fmt::Display for Ailment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Clock { ahead_us } => {
                let (seconds, side) =
                    (ahead_us.unsigned_abs() / 1_000_000, if *ahead_us > 0 { "ahead of" } else { "behind" });
                write!(
                    f,
                    "its clock is {seconds} s {side} those of the other nodes: correct it (`timedatectl`)"
                )
            }
            Self::Slow { delay } => {
                let millis = delay.as_millis();
                write!(
                    f,
                    "writes wait {millis} ms for its disk, processor or memory, and much less on other nodes"
                )
            }
        }
    }
}

/// The least by which a peer's clock is ahead of this node's, in microseconds; negative if it is behind.
///
/// The peer read its clock at some moment between the request and the response. Only a reading outside that period shows a
/// difference, so latency, a wait for other peers and a pause of this process cannot make a clock look wrong.
pub(crate) fn clock_offset(
    theirs_us: u64,
    now_us: u64,
    since_sent: Duration,
    since_received: Duration,
) -> i64 {
    let own = |ago: Duration| now_us.saturating_sub(u64::try_from(ago.as_micros()).unwrap_or(u64::MAX));
    let beyond = |one: u64, other| i64::try_from(one.saturating_sub(other)).unwrap_or(i64::MAX);
    beyond(theirs_us, own(since_received)) - beyond(own(since_sent), theirs_us)
}

/// By how much this node's clock is ahead of the others', microseconds; 0 unless a majority of all `voters` says that it
/// is off to the same side. `others` are the clocks of the other voters relative to this one.
///
/// It is as much as that whole majority says, and no more: one clock that is far off must not take this one along.
#[must_use]
pub fn clock_error(voters: usize, others: &[i64]) -> i64 {
    for side in [1, -1] {
        let mut off: Vec<i64> = others.iter().map(|other| other * side).collect();
        off.sort_unstable_by(|one, other| other.cmp(one));
        if let Some(least) = off.get(voters / 2).filter(|least| **least > CLOCK_LIMIT_US) {
            return -least * side;
        }
    }
    0
}

/// How long a node holds up writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delay {
    /// At least so long in most of the last seconds: what is judged, because a single pause says nothing.
    pub steady: Duration,
    /// So long at worst, lately: what others compare themselves with.
    pub worst: Duration,
}

/// Whether this node is slow, given whether it was; `others` are the worst delays of the other voters.
#[must_use]
pub fn is_slow(was: bool, own: Delay, others: &[Duration]) -> bool {
    let judged = if was { own.worst.max(WELL) } else { own.steady };
    let better = others.iter().filter(|other| other.saturating_mul(TIMES) < judged).count();
    let enough = if was { own.worst > WELL } else { own.steady > SLOW };
    enough && better > 0 && better * 2 >= others.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: i64 = 1_000_000;

    #[test]
    fn waiting_is_not_mistaken_for_a_clock_offset() {
        let offset = |theirs_s: u64, sent, received| {
            clock_offset(
                theirs_s * 1_000_000,
                100_000_000,
                Duration::from_secs(sent),
                Duration::from_secs(received),
            )
        };
        assert_eq!([70, 85, 100].map(|theirs| offset(theirs, 30, 0)), [0; 3], "latency in either direction");
        assert_eq!(offset(70, 30, 30), 0, "a long wait for another peer");
        assert_eq!([50, 91].map(|theirs| offset(theirs, 30, 29)), [-20 * S, 20 * S]);
        let extreme = |theirs, now| clock_offset(theirs, now, Duration::ZERO, Duration::ZERO);
        assert_eq!((extreme(u64::MAX, 0), extreme(0, u64::MAX)), (i64::MAX, -i64::MAX));
    }

    #[test]
    fn a_clock_is_wrong_only_if_a_majority_of_all_voters_says_so() {
        assert_eq!(clock_error(3, &[-300 * S, -301 * S]), 300 * S);
        assert_eq!(clock_error(3, &[300 * S, 299 * S]), -299 * S);
        assert_eq!(clock_error(3, &[-300 * S]), 0, "one of two is wrong, and nobody knows which");
        assert_eq!(clock_error(3, &[-300 * S, 0]), 0, "the other one is wrong");
        assert_eq!(clock_error(3, &[-300 * S, 300 * S]), 0, "this one is in the middle");
        assert_eq!(clock_error(3, &[5 * S, 5 * S]), 0, "within what clocks may differ");
        assert_eq!(clock_error(5, &[-300 * S, -300 * S, 0, 0]), 0);
        assert_eq!(clock_error(5, &[-300 * S, -290 * S, -310 * S]), 290 * S);
        assert_eq!(clock_error(1, &[]), 0);
    }

    #[test]
    fn a_clock_that_is_far_off_takes_no_other_along() {
        for side in [1, -1] {
            assert_eq!(clock_error(3, &[11 * S * side, 252 * S * side]), -11 * S * side);
            assert_eq!(clock_error(5, &[0, 11 * S * side, 252 * S * side, 252 * S * side]), -11 * S * side);
        }
    }

    #[test]
    fn a_node_is_slow_only_beside_faster_ones() {
        let ms = Duration::from_millis;
        let steady = |millis| Delay { steady: ms(millis), worst: ms(2_000) };
        assert!(is_slow(false, steady(1_500), &[ms(5), ms(8)]));
        assert!(is_slow(false, steady(1_500), &[ms(5), ms(1_900)]), "one good heir is enough");
        assert!(!is_slow(false, steady(1_500), &[ms(900), ms(1_900)]), "all are slow");
        assert!(!is_slow(false, steady(0), &[ms(5), ms(8)]), "a single pause");
        assert!(!is_slow(false, steady(400), &[ms(5), ms(8)]));
        assert!(!is_slow(false, steady(1_500), &[]), "nobody to compare with");
    }

    #[test]
    fn a_slow_node_is_well_again_when_it_was_quick_for_a_while() {
        let ms = Duration::from_millis;
        let worst = |millis| Delay { steady: Duration::ZERO, worst: ms(millis) };
        assert!(is_slow(true, worst(600), &[ms(5), ms(8)]));
        assert!(!is_slow(true, worst(100), &[ms(5), ms(8)]));
        assert!(!is_slow(true, worst(600), &[ms(500), ms(700)]), "the others are no better any more");
    }
}
