//! Decides whether a leader hands over, to which voter, and how often. Pure.
//!
//! A successor is willing to lead, has caught up, and is healthier in the respect in which the leader is degraded. If
//! there is none, the leader stays: a transfer would only interrupt writes.

use std::{cmp::Reverse, fmt, time::Duration};

use crate::{
    consensus::{Progress, VoterState},
    health::{Ailment, HIGH_LATENCY, SLOW, Stall, Step, TIMES},
    membership::plan::CLOSE,
};

/// The minimum pause after a handover: an election takes time, and two nodes close to a limit must not alternate.
const MIN_PAUSE: Duration = Duration::from_secs(10);

/// The first pause for problems that may follow leadership to the next node. It doubles with every handover.
const FIRST_BACKOFF: Duration = Duration::from_secs(60);
const MAX_BACKOFF: Duration = Duration::from_secs(8 * 60);

/// The backoff starts again after this time without a handover.
const BACKOFF_RESET: Duration = Duration::from_secs(30 * 60);

/// A node that holds up writes for this long is not merely slow: its clients are about to time out.
const HUNG: Duration = Duration::from_secs(5);

/// Why another node should lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Stopping,
    DiskFull,
    Ailment(Ailment),
    Stall(Stall),
    Network { round_trip: Duration },
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopping => f.write_str("this node is stopping"),
            Self::DiskFull => f.write_str("the disk is nearly full"),
            Self::Ailment(ailment) => ailment.fmt(f),
            Self::Stall(stall) => stall.fmt(f),
            Self::Network { round_trip } => write!(
                f,
                "round trips to a majority take up to {} ms, and much less between the other nodes: check this \
                 node's network for latency and packet loss",
                round_trip.as_millis()
            ),
        }
    }
}

/// A voter that responds: what it reports, and what the leader knows about its log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate {
    pub(super) node: u64,
    pub(super) state: VoterState,
    pub(super) progress: Progress,
}

impl Candidate {
    fn has_caught_up(&self, index: u64) -> bool {
        self.progress.matched >= Some(index) && index.saturating_sub(self.progress.reached()) <= CLOSE
    }

    fn is_healthier(&self, reason: &Reason, index: u64) -> bool {
        let VoterState { delay, quorum_round_trip, is_certifying, .. } = self.state;
        let is_fast = delay.is_some_and(|delay| delay < SLOW);
        match reason {
            // A node with one of these problems reports that it has no room.
            Reason::Stopping | Reason::DiskFull | Reason::Ailment(Ailment::Clock { .. }) => true,
            Reason::Ailment(Ailment::Slow { delay: own }) => delay.is_some_and(|delay| delay * TIMES < *own),
            Reason::Network { round_trip } => {
                is_fast && quorum_round_trip.is_some_and(|theirs| theirs * TIMES < *round_trip)
            }
            Reason::Stall(Stall { step: Step::Commit, .. }) => is_fast && quorum_round_trip.is_some(),
            Reason::Stall(_) => is_certifying && self.progress.reached() >= index,
        }
    }
}

/// The best voter to take over for `reason`. It must have the log up to `index`.
pub(super) fn successor(reason: &Reason, candidates: &[Candidate], index: u64) -> Option<u64> {
    let eligible = candidates
        .iter()
        .filter(|one| one.state.has_room && one.has_caught_up(index) && one.is_healthier(reason, index));
    let best = eligible.max_by_key(|one| {
        let round_trip = one.state.quorum_round_trip.unwrap_or(Duration::MAX);
        (round_trip < HIGH_LATENCY, one.state.last, Reverse(round_trip))
    });
    best.map(|one| one.node)
}

/// Limits how often this node hands over. Times are monotonic.
#[derive(Debug, Default)]
pub(super) struct Backoff {
    last: Option<Duration>,
    pause: Duration,
    was_stalled: bool,
}

impl Backoff {
    /// `since_transfer` is the time since the last transfer between any nodes, including one by an administrator.
    /// It delays only handovers that would make writes faster, never one that ends an outage.
    pub(super) fn allows(&self, reason: &Reason, now: Duration, since_transfer: Duration) -> bool {
        match reason {
            Reason::DiskFull | Reason::Ailment(Ailment::Clock { .. }) => self.elapsed(now) >= MIN_PAUSE,
            Reason::Ailment(Ailment::Slow { delay }) if *delay >= HUNG => self.elapsed(now) >= MIN_PAUSE,
            // A repeated stall may be following leadership from node to node.
            Reason::Stall(_) if self.was_stalled => self.elapsed(now) >= self.pause,
            Reason::Stall(_) => self.elapsed(now) >= MIN_PAUSE,
            _ => self.elapsed(now) >= self.pause && since_transfer >= FIRST_BACKOFF,
        }
    }

    pub(super) fn record(&mut self, reason: &Reason, now: Duration) {
        let is_repeated = self.elapsed(now) < BACKOFF_RESET;
        self.pause = if is_repeated { MAX_BACKOFF.min(self.pause * 2) } else { FIRST_BACKOFF };
        self.last = Some(now);
        self.was_stalled = matches!(reason, Reason::Stall(_));
    }

    /// Whether this node leaves the next election to the others. A transfer becomes an ordinary election if the successor
    /// lacks the entries that are stuck, and the stalled leader would win it with its longer log.
    pub(super) fn abstains(&self, now: Duration) -> bool {
        self.was_stalled && self.elapsed(now) < MIN_PAUSE
    }

    fn elapsed(&self, now: Duration) -> Duration {
        self.last.map_or(Duration::MAX, |last| now.saturating_sub(last))
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::name::LedgerName;

    use super::*;

    const INDEX: u64 = 500;
    const SLOW_DISK: Reason = Reason::Ailment(Ailment::Slow { delay: Duration::from_secs(2) });
    const NETWORK: Reason = Reason::Network { round_trip: Duration::from_millis(250) };

    fn stall(step: Step) -> Reason {
        Reason::Stall(Stall { step, position: INDEX, seconds: 10, missing: Vec::new() })
    }

    fn healthy(node: u64) -> Candidate {
        let state = VoterState {
            has_room: true,
            last: None,
            delay: Some(Duration::ZERO),
            clock_us: None,
            quorum_round_trip: Some(Duration::from_millis(10)),
            is_certifying: true,
        };
        Candidate { node, state, progress: Progress { matched: Some(INDEX), ..Progress::default() } }
    }

    /// Checks that a healthy voter takes over, and that it does not after `change`.
    #[track_caller]
    fn rules_out(reason: &Reason, change: impl Fn(&mut Candidate)) {
        let mut changed = healthy(3);
        change(&mut changed);
        assert_eq!(successor(reason, &[changed], INDEX), None, "{reason}");
        assert_eq!(successor(reason, &[healthy(2), changed], INDEX), Some(2), "{reason}");
    }

    #[test]
    fn a_successor_is_willing_and_has_caught_up() {
        for reason in [Reason::Stopping, Reason::DiskFull, SLOW_DISK, NETWORK, stall(Step::Commit)] {
            rules_out(&reason, |one| one.state.has_room = false);
            rules_out(&reason, |one| one.progress.matched = None);
            rules_out(&reason, |one| one.progress.matched = Some(INDEX - 1));
            rules_out(&reason, |one| one.progress.applied = Some(3));
        }
    }

    #[test]
    fn a_successor_does_not_share_the_problem() {
        let ms = |millis| Some(Duration::from_millis(millis));
        rules_out(&SLOW_DISK, |one| one.state.delay = ms(1_500));
        rules_out(&NETWORK, |one| one.state.quorum_round_trip = ms(250));
        rules_out(&NETWORK, |one| one.state.quorum_round_trip = ms(70));
        for reason in [NETWORK, stall(Step::Commit)] {
            rules_out(&reason, |one| one.state.quorum_round_trip = None);
            rules_out(&reason, |one| one.state.delay = ms(9_000));
        }
        for reason in [Step::Apply, Step::Certify(LedgerName::system())].map(stall) {
            rules_out(&reason, |one| one.state.is_certifying = false);
            rules_out(&reason, |one| one.progress.applied = Some(INDEX - 1));
        }
    }

    #[test]
    fn a_distant_voter_or_an_older_release_is_the_last_choice() {
        for round_trip in [Some(HIGH_LATENCY), None] {
            let mut other = healthy(3);
            other.state.quorum_round_trip = round_trip;
            assert_eq!(successor(&Reason::Stopping, &[healthy(2), other], INDEX), Some(2));
            assert_eq!(successor(&Reason::Stopping, &[other], INDEX), Some(3));
        }
    }

    #[test]
    fn a_stalled_leader_stays_out_of_the_election_that_replaces_it() {
        let mut backoff = Backoff::default();
        assert!(!backoff.abstains(Duration::ZERO));
        backoff.record(&stall(Step::Commit), Duration::ZERO);
        assert_eq!([0, 9, 10].map(|now| backoff.abstains(Duration::from_secs(now))), [true, true, false]);
    }

    #[test]
    fn an_earlier_transfer_does_not_prolong_an_outage() {
        let hung = Reason::Ailment(Ailment::Slow { delay: HUNG });
        let mut backoff = Backoff::default();
        backoff.record(&NETWORK, Duration::ZERO);
        for outage in [&hung, &stall(Step::Commit), &stall(Step::Certify(LedgerName::system()))] {
            assert!(backoff.allows(outage, MIN_PAUSE, Duration::ZERO), "{outage}");
            assert!(!backoff.allows(outage, MIN_PAUSE / 2, Duration::MAX), "{outage}");
        }
        assert!(!backoff.allows(&SLOW_DISK, MAX_BACKOFF, Duration::ZERO));
        backoff.record(&stall(Step::Commit), Duration::ZERO);
        assert!(!backoff.allows(&stall(Step::Commit), MIN_PAUSE, Duration::MAX));
        assert!(backoff.allows(&hung, MIN_PAUSE, Duration::ZERO));
    }

    #[test]
    fn repeated_handovers_back_off() {
        let (seconds, mut backoff) = (Duration::from_secs, Backoff::default());
        assert!(!backoff.allows(&NETWORK, seconds(0), seconds(59)), "it has just taken over");
        let mut handovers = |reason, period: std::ops::Range<u64>| {
            let mut times = Vec::new();
            for now in period {
                if backoff.allows(&reason, seconds(now), Duration::MAX) {
                    backoff.record(&reason, seconds(now));
                    times.push(now);
                }
            }
            times
        };
        assert_eq!(handovers(NETWORK, 0..1_400), [0, 60, 180, 420, 900, 1_380]);
        assert_eq!(handovers(Reason::DiskFull, 1_400..1_425), [1_400, 1_410, 1_420]);
        assert_eq!(handovers(NETWORK, 4_000..4_100), [4_000, 4_060]);
    }
}
