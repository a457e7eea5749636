//! Decides from round-trip times whether the leader's own network slows the cluster down. Pure.
//!
//! TCP turns packet loss into occasional slow round trips, so both loss and latency show in the slowest recent probes.
//! The comparison favours the leader, so that leadership stays in place when all links are equally bad: the leader rates
//! its links optimistically, and a possible successor rates its links pessimistically and over a longer period.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

/// The leader rates a link by the fourth slowest of the last 30 probes.
const LEADER: Rating = Rating { probes: 30, outliers: 3 };

/// A possible successor rates a link by the second slowest of the last 60 probes.
const SUCCESSOR: Rating = Rating { probes: 60, outliers: 1 };

/// A steady round-trip time below this is ordinary distance between regions.
pub(crate) const HIGH_LATENCY: Duration = Duration::from_millis(170);

/// A link is unstable if its slow round trips exceed twice its fastest one by this much.
const JITTER: Duration = Duration::from_millis(40);

/// The time that one byte takes on the slowest supported link, 10 Mbit/s.
const NANOS_PER_BYTE: u64 = 800;

/// Traffic per round that may saturate such a link. It is below the link's capacity, because counters advance in bursts.
const SATURATING_BYTES: u64 = 500_000;

struct Rating {
    probes: usize,
    outliers: usize,
}

/// One round of probes. There is one per second.
#[derive(Clone, Debug)]
pub(crate) struct ProbeRound {
    /// The round-trip time to each voter that responded.
    pub(crate) round_trips: BTreeMap<u64, Duration>,
    /// Bytes of requests, log entries and snapshots that shared the link with the probes; `None` if that is unknown.
    pub(crate) traffic_bytes: Option<u64>,
}

/// The recent rounds of probes, the newest first.
#[derive(Debug, Default)]
pub(crate) struct Links(VecDeque<ProbeRound>);

impl Links {
    pub(crate) fn record(&mut self, round: ProbeRound) {
        self.0.push_front(round);
        self.0.truncate(SUCCESSOR.probes);
    }

    /// The time within which this node reliably reaches a majority without `leader`; `None` if it does not reach one.
    /// `peers` are all other voters.
    pub(crate) fn quorum_round_trip(&self, peers: &[u64], leader: Option<u64>) -> Option<Duration> {
        let responding = &self.0.front()?.round_trips;
        let usable = peers.iter().filter(|peer| Some(**peer) != leader && responding.contains_key(peer));
        let rated = usable.filter_map(|peer| {
            slowest(self.0.iter().filter_map(|round| round.round_trips.get(peer).copied()), &SUCCESSOR)
        });
        for_majority(rated, peers)
    }

    /// The shortest recent time in which this node reached a majority: the distance, without any queueing.
    pub(crate) fn distance(&self, peers: &[u64]) -> Duration {
        let fastest = |peer| self.0.iter().filter_map(|round| round.round_trips.get(peer).copied()).min();
        for_majority(peers.iter().filter_map(fastest), peers).unwrap_or_default()
    }

    /// The time that this leader needs to reach a majority, if it can reach one only over a degraded link.
    pub(crate) fn degraded_round_trip(&self, peers: &[u64]) -> Option<Duration> {
        let rated = peers.iter().map(|peer| self.degraded_link(*peer).unwrap_or_default());
        for_majority(rated, peers).filter(|round_trip| !round_trip.is_zero())
    }

    fn degraded_link(&self, peer: u64) -> Option<Duration> {
        // The newest round is left out, because traffic that delayed it may not be counted yet.
        let probes = (1..=LEADER.probes)
            .filter_map(|age| Some((*self.0.get(age)?.round_trips.get(&peer)?, self.own_queueing(age)?)));
        let fastest = probes.clone().map(|(round_trip, _)| round_trip).min()?;
        let corrected = probes.map(|(round_trip, queueing)| round_trip.saturating_sub(queueing).max(fastest));
        slowest(corrected, &LEADER).filter(|slow| *slow >= HIGH_LATENCY.min(fastest * 2 + JITTER))
    }

    /// How long a probe may have waited behind this node's own traffic; `None` if there is no bound. That delay would
    /// follow leadership to any other node.
    fn own_queueing(&self, age: usize) -> Option<Duration> {
        let mut adjacent = self.0.iter().skip(age - 1).take(3);
        let bytes = adjacent.try_fold(0, |most: u64, round| Some(most.max(round.traffic_bytes?)))?;
        (bytes < SATURATING_BYTES).then(|| Duration::from_nanos(bytes * NANOS_PER_BYTE))
    }
}

fn slowest(round_trips: impl Iterator<Item = Duration>, rating: &Rating) -> Option<Duration> {
    let mut sorted: Vec<Duration> = round_trips.collect();
    sorted.sort_unstable();
    sorted.into_iter().nth_back(rating.outliers)
}

/// The round-trip time of the link that completes a majority of this node and its `peers`.
fn for_majority(round_trips: impl Iterator<Item = Duration>, peers: &[u64]) -> Option<Duration> {
    let mut sorted: Vec<Duration> = round_trips.collect();
    sorted.sort_unstable();
    sorted.get(peers.len().checked_sub(1)? / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records `rounds` of (milliseconds to nodes 2, 3, ..., traffic).
    fn links<const N: usize>(rounds: u64, round: impl Fn(u64) -> ([u64; N], u64)) -> Links {
        let mut links = Links::default();
        for (millis, bytes) in (0..rounds).map(round) {
            let round_trips = (2..).zip(millis.map(Duration::from_millis)).collect();
            links.record(ProbeRound { round_trips, traffic_bytes: Some(bytes) });
        }
        links
    }

    /// The first round after which the leader finds its network degraded.
    fn degraded_after<const N: usize>(round: impl Fn(u64) -> ([u64; N], u64)) -> Option<u64> {
        let peers: Vec<u64> = (2..).take(N).collect();
        (0..100).find(|rounds| links(*rounds, &round).degraded_round_trip(&peers).is_some())
    }

    #[test]
    fn latency_and_loss_towards_a_majority_are_detected() {
        assert_eq!(degraded_after(|_| ([200, 200], 0)), Some(5));
        assert_eq!(degraded_after(|_| ([200, 200], 300_000)), Some(5));
        assert_eq!(degraded_after(|_| ([0, 200, 200, 200], 0)), Some(5));
        let lossy = |n: u64| if n.is_multiple_of(5) { 100 } else { 0 };
        assert_eq!(degraded_after(|n| ([lossy(n), lossy(n + 4)], 10_000)), Some(18));
    }

    #[test]
    fn distance_a_slow_minority_and_short_pauses_are_tolerated() {
        assert_eq!(degraded_after(|n| ([80 + n % 3 * 30, 150], 0)), None);
        assert_eq!(degraded_after(|_| ([0, 500], 0)), None);
        assert_eq!(degraded_after(|_| ([0, 0, 500, 500], 0)), None);
        assert_eq!(degraded_after(|n| ([if (10..13).contains(&n) { 700 } else { 0 }; 2], 0)), None);
        assert_eq!(degraded_after(|_| ([], 0)), None);
    }

    #[test]
    fn the_distance_is_that_of_the_nearest_majority_without_queueing() {
        let queued = links(60, |n| (if n == 7 { [70, 150] } else { [300, 300] }, 0));
        assert_eq!(queued.distance(&[2, 3]), Duration::from_millis(70));
        assert_eq!(links(5, |_| ([1, 70, 90, 150], 0)).distance(&[2, 3, 4, 5]), Duration::from_millis(70));
        assert_eq!(Links::default().distance(&[2, 3]), Duration::ZERO);
    }

    #[test]
    fn delay_from_own_traffic_is_tolerated() {
        let saturated = |n| if (5..75).contains(&n) { ([700; 2], n % 2 * 2_500_000) } else { ([0; 2], 0) };
        assert_eq!(degraded_after(saturated), None);
        let bursts = |n: u64| if n.is_multiple_of(4) { ([310; 2], 300_000) } else { ([70; 2], 0) };
        assert_eq!(degraded_after(bursts), None);
    }

    #[test]
    fn successors_report_common_latency_before_and_after_the_leader_does() {
        let round = |n| ([if (10..20).contains(&n) { 250 } else { 0 }; 2], 0);
        for now in 2..100 {
            let Some(own) = links(now, round).degraded_round_trip(&[2, 3]) else { continue };
            for theirs in [now - 2, now + 2] {
                assert_eq!(links(theirs, round).quorum_round_trip(&[2, 3], Some(2)), Some(own));
            }
        }
    }

    #[test]
    fn a_successor_needs_a_majority_without_the_leader() {
        let mut links = links(5, |_| ([10, 30], 0));
        assert_eq!(links.quorum_round_trip(&[2, 3], Some(2)), Some(Duration::from_millis(30)));
        links.record(ProbeRound { round_trips: [(2, Duration::ZERO)].into(), traffic_bytes: None });
        assert_eq!(links.quorum_round_trip(&[2, 3], Some(2)), None);
    }
}
