//! Detects a follower that hears its leader but does not keep up with it at all. Pure.
//!
//! Its own commit index stands still too, so it compares its log with those of a majority. Time is counted in observations,
//! one per second, so a process that was paused does not report anything.

use std::{fmt, time::Duration};

use super::stall::{Stall, Step};

/// Seconds without a new entry, or without a completed sync, after which a follower is stuck.
const STUCK_S: u64 = 10;

/// The same if the leader keeps expecting one missing entry. A leader that searches for the end of a log never does that.
const CONFLICT_S: u64 = 2;

/// Why a follower makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stuck {
    LostEntries { expected: u64 },
    NoEntries { last: u64, majority_last: u64 },
    Disk,
    Apply(Stall),
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Clients recognise this prefix.
        f.write_str("this follower is stuck: ")?;
        match self {
            Self::LostEntries { expected } => write!(
                f,
                "its log lacks entry {expected}, which the leader does not send again: if it was started from an older \
                 copy of its data directory, replace it (`quorate member replace`)"
            ),
            Self::NoEntries { last, majority_last } => write!(
                f,
                "its log stays at entry {last}, while a majority has reached {majority_last}: check its network and \
                 its log messages"
            ),
            Self::Disk => write!(f, "writes have waited for over {STUCK_S} s: check its disk"),
            Self::Apply(stall) => stall.fmt(f),
        }
    }
}

/// What a follower saw in one second. Positions are Raft indexes.
#[derive(Clone, Debug, Default)]
pub(crate) struct FollowerObservation {
    pub(crate) term: u64,
    pub(crate) last: u64,
    pub(crate) voters: usize,
    /// The last entries of the other voters that responded.
    pub(crate) peers_last: Vec<u64>,
    /// The highest entry that the leader expected here in vain.
    pub(crate) conflict: Option<u64>,
    /// For how long writes were held up in most of the last seconds.
    pub(crate) delay: Duration,
    pub(crate) stall: Option<Stall>,
}

/// Counts how long a follower's log has stood still.
#[derive(Debug, Default)]
pub(crate) struct StuckDetector {
    before: FollowerObservation,
    behind_s: u64,
    conflict_s: u64,
}

impl StuckDetector {
    pub(crate) fn observe(&mut self, mut now: FollowerObservation) -> Option<Stuck> {
        now.peers_last.sort_unstable();
        let majority_last = now.peers_last.iter().rev().nth(now.voters / 2).copied().unwrap_or(0);
        let stands_still = now.term == self.before.term && now.last == self.before.last;
        let count = |seconds: u64, goes_on: bool| if stands_still && goes_on { seconds + 1 } else { 0 };
        self.behind_s = count(self.behind_s, majority_last > now.last);
        self.conflict_s = count(self.conflict_s, now.conflict == self.before.conflict);
        let stuck = match now.conflict {
            Some(expected) if self.conflict_s >= CONFLICT_S => Some(Stuck::LostEntries { expected }),
            _ if now.delay.as_secs() >= STUCK_S => Some(Stuck::Disk),
            _ if self.behind_s >= STUCK_S => Some(Stuck::NoEntries { last: now.last, majority_last }),
            // The other steps also depend on other nodes.
            _ => now.stall.take().filter(|stall| stall.step == Step::Apply).map(Stuck::Apply),
        };
        self.before = now;
        stuck
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first finding in a minute of an idle cluster, whose observations are changed by `change`.
    fn finding(change: impl Fn(u64, &mut FollowerObservation)) -> Option<(u64, Stuck)> {
        let mut detector = StuckDetector::default();
        (0..60).find_map(|second| {
            let mut now = FollowerObservation {
                term: 1,
                last: 100,
                voters: 3,
                peers_last: vec![100, 100],
                ..Default::default()
            };
            change(second, &mut now);
            Some((second, detector.observe(now)?))
        })
    }

    fn stall(step: Step) -> Stall {
        Stall { step, position: 7, seconds: 30, missing: Vec::new() }
    }

    #[test]
    fn a_follower_that_does_not_receive_sync_or_apply_is_stuck() {
        assert_eq!(
            finding(|_, now| now.conflict = Some(105)),
            Some((2, Stuck::LostEntries { expected: 105 }))
        );
        assert_eq!(
            finding(|_, now| now.last = 99),
            Some((10, Stuck::NoEntries { last: 99, majority_last: 100 }))
        );
        assert_eq!(finding(|second, now| now.delay = Duration::from_secs(second)), Some((10, Stuck::Disk)));
        assert_eq!(
            finding(|_, now| now.stall = Some(stall(Step::Apply))),
            Some((0, Stuck::Apply(stall(Step::Apply))))
        );
    }

    #[test]
    fn an_idle_or_slow_follower_is_not_stuck() {
        assert_eq!(finding(|_, _| {}), None);
        assert_eq!(finding(|second, now| now.last = second / 9), None);
        assert_eq!(finding(|second, now| now.conflict = Some(500 - second)), None);
        assert_eq!(finding(|_, now| now.stall = Some(stall(Step::Commit))), None);
    }

    #[test]
    fn one_peer_that_claims_a_longer_log_does_not_count() {
        assert_eq!(finding(|_, now| now.peers_last = vec![u64::MAX, 100]), None);
        assert_eq!(finding(|_, now| now.peers_last = vec![u64::MAX]), None);
    }
}
