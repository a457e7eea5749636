//! Checks this node once per second, publishes what it finds, and has a degraded leader hand over.
//!
//! This file only collects observations. The decisions are pure: `health::diagnosis` (clock and speed), `health::links`
//! (network), `health::stall` and `health::stuck` (progress) and `succession`.
//!
//! It also tells the signer what the clocks of the other voters show.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::MissedTickBehavior;

use super::{
    handover,
    succession::{Backoff, Reason},
};
use crate::{
    activity::Direction,
    consensus::{Consensus, Probe, Role, Status},
    context::NodeContext,
    health::{
        Ailment, DiskGuard, Fitness, FollowerObservation, Links, MemoryStalls, Observation, ProbeRound,
        Replica, StallDetector, Stuck, StuckDetector, Uncertified, Vitals, clock_error, clock_offset,
        is_slow,
    },
    signer::Signer,
};

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Starts the checks. They end when the node has a fault or consensus has stopped. Returns the vitals that they update.
pub(super) fn start(node: &NodeContext, consensus: &Consensus, signer: &Signer, disk: DiskGuard) -> Vitals {
    let vitals = Vitals::new(disk, node.clock.clone());
    consensus.watch_condition(vitals.clone());
    let watchdog = Watchdog {
        node: node.clone(),
        consensus: consensus.clone(),
        signer: signer.clone(),
        vitals: vitals.clone(),
        is_slow: false,
        links: Links::default(),
        stalls: StallDetector::default(),
        stuck: StuckDetector::default(),
        backoff: Backoff::default(),
        before: Observation::default(),
    };
    tokio::spawn(watchdog.run());
    tokio::spawn(confirm_at_start(consensus.clone(), signer.clone()));
    vitals
}

struct Watchdog {
    node: NodeContext,
    consensus: Consensus,
    signer: Signer,
    vitals: Vitals,
    is_slow: bool,
    links: Links,
    stalls: StallDetector,
    stuck: StuckDetector,
    backoff: Backoff,
    /// What the previous check saw.
    before: Observation,
}

impl Watchdog {
    async fn run(mut self) {
        let mut memory = MemoryStalls::of_process();
        let mut checks = tokio::time::interval(CHECK_EVERY);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        checks.reset();
        loop {
            checks.tick().await;
            self.vitals.note_delay(self.consensus.take_longest_delay().max(memory.take()));
            let probes = self.consensus.ask_voters().await;
            let status = self.consensus.status().borrow().clone();
            if !self.node.health.is_good() || status.role == Role::Stopped {
                self.node.health.set_stuck(None);
                return self.node.health.set_stall(None);
            }
            self.check(&status, &probes).await;
        }
    }

    async fn check(&mut self, status: &Status, probes: &[Probe]) {
        let (now, peers) = (self.observe(status), self.consensus.other_voters());
        let ailment = self.diagnose(status, probes);
        self.node.health.set_ailment(ailment);

        // Isolation is reported by itself, and must not count against a leader whose majority has just returned.
        let (leads, is_connected) = (status.role == Role::Leader, status.isolation.is_none());
        if is_connected || now.term != self.before.term {
            self.stalls.observe(&self.before, &now);
        }
        let stall = self.stalls.stall().filter(|_| leads && is_connected).cloned();
        self.node.health.set_stall(stall.clone());
        let stuck = self.diagnose_follower(status, probes, peers.len() + 1);
        let is_stuck = stuck.is_some();
        self.node.health.set_stuck(stuck);

        let traffic_bytes = self.node.health.take_request_bytes().max(now.bytes_sent_since(&self.before));
        // An entry that takes a whole round to commit may be saturating the link, however few bytes get through.
        let is_backlogged = now.committed < self.before.last;
        tracing::trace!(?probes, traffic_bytes, is_backlogged, "probed the other voters");
        self.links.record(ProbeRound {
            round_trips: probes.iter().map(|probe| (probe.node, probe.round_trip)).collect(),
            traffic_bytes: (leads && !is_backlogged).then_some(traffic_bytes),
        });
        self.vitals.set_distance(self.links.distance(&peers));
        self.vitals.set_fitness(Fitness {
            quorum_round_trip: self.links.quorum_round_trip(&peers, status.leader),
            is_certifying: self.stalls.is_certifying(),
        });

        let reasons = [
            self.vitals.disk().is_low().then_some(Reason::DiskFull),
            ailment.map(Reason::Ailment),
            stall.map(Reason::Stall),
            self.links.degraded_round_trip(&peers).map(|round_trip| Reason::Network { round_trip }),
        ];
        let committed = if self.before.term == now.term { self.before.committed } else { now.committed };
        self.before = now;
        let time = self.node.clock.monotonic();
        for reason in reasons.into_iter().flatten() {
            if leads
                && self.backoff.allows(&reason, time, self.consensus.since_transfer())
                && handover::to_healthier(&self.consensus, &reason, probes, committed).await
            {
                self.backoff.record(&reason, time);
                break;
            }
        }
        self.consensus.set_unwell(ailment.is_some() || is_stuck || self.backoff.abstains(time));
    }

    /// Finds why this node makes no progress, if it follows a leader and is not busy with a snapshot.
    fn diagnose_follower(&mut self, status: &Status, probes: &[Probe], voters: usize) -> Option<Stuck> {
        let conflict = self.consensus.take_conflict();
        let has_snapshot =
            self.consensus.transfers().now().iter().any(|one| one.direction == Direction::Received);
        if status.role != Role::Follower || status.isolation.is_some() || has_snapshot {
            self.stuck = StuckDetector::default();
            return None;
        }
        self.stuck.observe(FollowerObservation {
            term: status.term,
            last: status.last_log_index.unwrap_or(0),
            voters,
            peers_last: probes.iter().filter_map(|probe| Some(probe.state.last?.index)).collect(),
            conflict,
            delay: self.vitals.delay().steady,
            stall: self.stalls.stall().cloned(),
        })
    }

    /// Finds what keeps this node from leading, and corrects its clock.
    fn diagnose(&mut self, status: &Status, probes: &[Probe]) -> Option<Ailment> {
        let voters = status.membership.members.keys().filter(|id| status.membership.is_voter(**id)).count();
        let now = self.node.clock.now().get();
        let offsets = probes.iter().filter_map(|probe| {
            Some(clock_offset(probe.state.clock_us?, now, probe.sent.elapsed(), probe.received.elapsed()))
        });
        let ahead_us = clock_error(voters, &offsets.collect::<Vec<_>>());
        self.node.clock.set_error(ahead_us);
        confirm(&self.consensus, &self.signer, probes);
        let (own, delays) = (self.vitals.delay(), probes.iter().filter_map(|probe| probe.state.delay));
        self.is_slow = is_slow(self.is_slow, own, &delays.collect::<Vec<_>>());
        match ahead_us {
            0 => self.is_slow.then_some(Ailment::Slow { delay: own.worst }),
            ahead_us => Some(Ailment::Clock { ahead_us }),
        }
    }

    fn observe(&self, status: &Status) -> Observation {
        let view = self.node.state.view();
        let uncertified = view.ledgers().iter().filter_map(|ledger| {
            let name = &ledger.head().name;
            self.signer.awaits_cosignatures(name, ledger.size()).then(|| Uncertified {
                ledger: name.clone(),
                certified_size: self.signer.certified_size(name).get(),
                missing: self.signer.missing_cosigners(name).into_iter().map(|node| node.get()).collect(),
            })
        });
        Observation {
            term: status.term,
            last: status.last_log_index.unwrap_or(0),
            committed: status.committed.map_or(0, |id| id.index),
            applied: view.applied().last.map_or(0, |id| id.index),
            appended_bytes: self.consensus.log().appended_bytes(),
            voters: status.membership.configs.clone(),
            replicas: self.replicas(),
            uncertified: uncertified.collect(),
        }
    }

    fn replicas(&self) -> BTreeMap<u64, Replica> {
        let transfers = self.consensus.transfers().now();
        let replicas = self.consensus.replication().into_iter().map(|(node, progress)| {
            let snapshot = transfers.iter().find(|one| one.direction == Direction::Sent && one.peer == node);
            let replica = Replica {
                matched: progress.matched.unwrap_or(0),
                applied: progress.reached(),
                received_bytes: progress.received_bytes.saturating_add(snapshot.map_or(0, |one| one.done)),
                is_installing: snapshot.is_some_and(|one| one.done >= one.total),
            };
            (node, replica)
        });
        replicas.collect()
    }
}

/// The watchdog's regular probes take over after these attempts.
const ATTEMPTS: usize = 10;
const PAUSE: Duration = Duration::from_millis(100);

/// Returns whether the probes confirm a time.
pub(super) fn confirm(consensus: &Consensus, signer: &Signer, probes: &[Probe]) -> bool {
    // A node that does not know the members yet would take itself for the only voter.
    let knows_members = !consensus.status().borrow().membership.members.is_empty();
    let clocks = probes.iter().map(|probe| probe.state.clock_us);
    knows_members && signer.time().confirm(consensus.other_voters().len(), clocks)
}

/// Until its clock is confirmed, a restarted node cannot renew the cosignatures of an idle cluster.
async fn confirm_at_start(consensus: Consensus, signer: Signer) {
    for _ in 0..ATTEMPTS {
        if confirm(&consensus, &signer, &consensus.ask_voters().await) {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}
