//! Detects that committing, applying or certifying stands still while work is pending, whatever the cause. Pure.
//!
//! Slow is not stalled: a wait starts again as long as the voters that a majority still needs are receiving or applying
//! data. Time is counted in observations, one per second, so a process that was paused does not report a stall.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use quorate_core::name::LedgerName;

/// Seconds without progress after which committing or certifying is stalled.
const STALLED_S: u64 = 10;

/// The same for applying, which shows no progress in the middle of a large block.
const APPLY_STALLED_S: u64 = 30;

/// Certification keeps up while no ledger has waited for this many seconds.
const CERTIFYING_S: u64 = 3;

/// A step that every write passes, in order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    Commit,
    Apply,
    Certify(LedgerName),
}

/// A step that makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stall {
    pub(crate) step: Step,
    /// The Raft index, or the certified size, at which it stands.
    pub(crate) position: u64,
    pub(crate) seconds: u64,
    /// The nodes whose acknowledgement or cosignature is missing.
    pub(crate) missing: Vec<u64>,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { step, position, seconds, missing } = self;
        let stands = format!("has stayed at {position} for {seconds} s");
        let nodes = missing.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ");
        match step {
            Step::Commit => write!(
                f,
                "the commit index {stands}, because new entries are not acknowledged by {nodes}: check their \
                 network, disks and logs"
            ),
            Step::Apply => write!(
                f,
                "the applied index {stands}, although later entries are committed: check this node's disk and memory"
            ),
            Step::Certify(ledger) => write!(
                f,
                "the certified size of ledger {ledger} {stands}, because cosignatures of {nodes} are missing: \
                 check their signers and logs"
            ),
        }
    }
}

/// What the leader knows about the replication to one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replica {
    pub(crate) matched: u64,
    pub(crate) applied: u64,
    /// Grows while bytes of entries or of a snapshot reach it.
    pub(crate) received_bytes: u64,
    /// It has received a whole snapshot and is verifying it. That has a timeout of its own.
    pub(crate) is_installing: bool,
}

/// A ledger with leaves beyond its certified size.
#[derive(Clone, Debug)]
pub(crate) struct Uncertified {
    pub(crate) ledger: LedgerName,
    pub(crate) certified_size: u64,
    pub(crate) missing: Vec<u64>,
}

/// The progress of a node at one moment. Positions are Raft indexes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observation {
    pub(crate) term: u64,
    pub(crate) last: u64,
    pub(crate) committed: u64,
    pub(crate) applied: u64,
    /// Grows with every entry in this node's log.
    pub(crate) appended_bytes: u64,
    /// One set normally, two during a membership change.
    pub(crate) voters: Vec<BTreeSet<u64>>,
    /// Includes the leader itself. Empty on other nodes.
    pub(crate) replicas: BTreeMap<u64, Replica>,
    pub(crate) uncertified: Vec<Uncertified>,
}

impl Observation {
    /// Estimates the bytes sent to other members since `before`. Their counters follow only slow transfers.
    pub(crate) fn bytes_sent_since(&self, before: &Self) -> u64 {
        let sent = self.replicas.iter().filter_map(|(node, replica)| {
            replica.received_bytes.checked_sub(before.replicas.get(node)?.received_bytes)
        });
        let appended = self.appended_bytes.saturating_sub(before.appended_bytes);
        let followers = self.replicas.len().saturating_sub(1) as u64;
        sent.fold(0, u64::saturating_add).max(appended.saturating_mul(followers))
    }

    /// The steps with pending work: each with its position, and the nodes that it waits for.
    fn pending(&self) -> impl Iterator<Item = (Step, u64, Vec<u64>)> {
        let commit = (self.last > self.committed).then(|| {
            let missing = self.behind(&Step::Commit, self.committed + 1);
            (Step::Commit, self.committed, missing.into_iter().collect())
        });
        let apply = (self.committed > self.applied).then(|| (Step::Apply, self.applied, Vec::new()));
        let certify = self.uncertified.iter().cloned();
        let certify = certify.map(|one| (Step::Certify(one.ledger), one.certified_size, one.missing));
        commit.into_iter().chain(apply).chain(certify)
    }

    /// The voters that must catch up before they can contribute to `step` for the entry `index`.
    fn behind(&self, step: &Step, index: u64) -> BTreeSet<u64> {
        let is_behind = |node: &u64| {
            let replica = self.replicas.get(node).copied().unwrap_or_default();
            match step {
                Step::Commit => replica.matched < index,
                Step::Apply => false,
                Step::Certify(_) => replica.applied < index,
            }
        };
        self.voters.iter().flatten().copied().filter(is_behind).collect()
    }

    fn has_advanced(&self, before: &Self, node: u64) -> bool {
        self.replicas.get(&node).zip(before.replicas.get(&node)).is_some_and(|(now, before)| {
            now.is_installing
                || now.applied > before.applied
                || now.matched > before.matched
                || now.received_bytes > before.received_bytes
        })
    }
}

#[derive(Debug)]
struct Wait {
    stall: Stall,
    /// The entry that a majority needs. It is fixed when the wait begins, so that later writes do not count as progress.
    index: u64,
    /// The voters that have advanced towards it since the wait last started again.
    advanced: BTreeSet<u64>,
}

impl Wait {
    fn count(&mut self, before: &Observation, now: &Observation) {
        let step = &self.stall.step;
        let behind = now.behind(step, self.index);
        // More entries do not help a voter that has this one and does not apply it.
        let lacking = now.behind(&Step::Commit, self.index);
        let applied = |at: &Observation, node| at.replicas.get(&node).map(|replica| replica.applied);
        self.advanced.extend(behind.iter().copied().filter(|node| match lacking.contains(node) {
            true => now.has_advanced(before, *node),
            false => applied(now, *node) > applied(before, *node),
        }));
        let helps = |node: &&u64| !behind.contains(node) || self.advanced.contains(node);
        let is_majority = now.voters.iter().all(|set| set.iter().filter(helps).count() > set.len() / 2);
        if is_majority && !self.advanced.is_empty() {
            self.advanced.clear();
            self.stall.seconds = 0;
        } else {
            self.stall.seconds += 1;
        }
    }
}

/// Counts how long each step has stood still.
#[derive(Debug, Default)]
pub(crate) struct StallDetector(BTreeMap<Step, Wait>);

impl StallDetector {
    /// Takes in one second, from `before` to `now`.
    pub(crate) fn observe(&mut self, before: &Observation, now: &Observation) {
        let mut waits = std::mem::take(&mut self.0);
        for (step, position, missing) in now.pending() {
            let wait = match waits.remove(&step) {
                Some(mut wait) if wait.stall.position == position && before.term == now.term => {
                    wait.count(before, now);
                    wait.stall.missing = missing;
                    wait
                }
                _ => Wait {
                    index: if step == Step::Commit { now.committed + 1 } else { now.applied },
                    stall: Stall { step: step.clone(), position, seconds: 0, missing },
                    advanced: BTreeSet::new(),
                },
            };
            self.0.insert(step, wait);
        }
    }

    /// The earliest step that is stalled.
    pub(crate) fn stall(&self) -> Option<&Stall> {
        let limit = |step: &Step| if *step == Step::Apply { APPLY_STALLED_S } else { STALLED_S };
        self.0.values().map(|wait| &wait.stall).find(|stall| stall.seconds >= limit(&stall.step))
    }

    /// Whether the certified sizes keep up with what is applied here.
    pub(crate) fn is_certifying(&self) -> bool {
        self.0
            .iter()
            .all(|(step, wait)| !matches!(step, Step::Certify(_)) || wait.stall.seconds < CERTIFYING_S)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes leader 1 of five for 70 s. All are at entry 7, except for what `change` does in each second.
    fn run(change: impl Fn(u64, &mut Observation)) -> Option<(u64, String)> {
        let (mut detector, mut before) = (StallDetector::default(), Observation::default());
        (0..70).find_map(|second| {
            let replica = Replica { matched: 7, applied: 7, ..Replica::default() };
            let (voters, replicas) = (vec![(1..=5).collect()], (1..=6).map(|node| (node, replica)).collect());
            let mut now =
                Observation { last: 7, committed: 7, applied: 7, voters, replicas, ..Observation::default() };
            change(second, &mut now);
            replica_of(&mut now, 1).matched = now.last;
            detector.observe(&before, &now);
            before = now;
            let stall = detector.stall()?;
            assert_eq!(detector.is_certifying(), before.uncertified.is_empty());
            Some((second, stall.to_string()))
        })
    }

    fn replica_of(now: &mut Observation, node: u64) -> &mut Replica {
        now.replicas.get_mut(&node).unwrap()
    }

    /// A large entry is pending, and `receivers` take turns in receiving parts of it.
    fn sending(receivers: &[u64], second: u64, now: &mut Observation) {
        now.last = 8;
        receivers.iter().for_each(|node| replica_of(now, *node).received_bytes = (second + node) / 4);
    }

    fn uncertified(certified_size: u64) -> Vec<Uncertified> {
        vec![Uncertified { ledger: LedgerName::system(), certified_size, missing: vec![3, 4, 5] }]
    }

    #[test]
    fn idle_and_busy_leaders_are_not_stalled() {
        assert_eq!(run(|_, _| {}), None);
        let busy = run(|second, now| {
            (now.last, now.committed, now.applied) = (second + 9, second + 8, second + 7);
            now.uncertified = uncertified(second);
        });
        assert_eq!(busy, None);
    }

    #[test]
    fn bytes_are_progress_only_while_they_reach_a_majority() {
        assert_eq!(run(|second, now| sending(&[2, 3], second, now)), None);
        let (second, why) = run(|second, now| sending(&[2, 6], second, now)).expect("node 6 does not vote");
        assert_eq!(second, 10);
        assert!(why.contains("commit index has stayed at 7") && why.contains("by node 2, node 3"), "{why}");
        assert_eq!(run(|second, now| sending(&[2, 3], second.min(30), now)).unwrap().0, 40);
        let joint = run(|second, now| {
            sending(&[2, 3], second, now);
            now.voters.push([1, 4, 5].into());
        });
        assert!(joint.is_some());
    }

    #[test]
    fn traffic_includes_new_entries_and_slow_transfers() {
        let at = |appended_bytes, received_bytes| {
            let idle = Replica::default();
            let replicas = [(1, idle), (2, idle), (3, Replica { received_bytes, ..idle })].into();
            Observation { appended_bytes, replicas, ..Observation::default() }
        };
        assert_eq!(at(105, 5).bytes_sent_since(&at(5, 5)), 200);
        assert_eq!(at(5, 905).bytes_sent_since(&at(5, 5)), 900);
    }

    #[test]
    fn installing_a_snapshot_is_progress() {
        let installing = run(|second, now| {
            sending(&[2], second, now);
            replica_of(now, 3).is_installing = true;
        });
        assert_eq!(installing, None);
    }

    #[test]
    fn a_new_term_starts_a_new_wait() {
        assert_eq!(run(|second, now| (now.last, now.term) = (8, second.min(5))).unwrap().0, 15);
    }

    #[test]
    fn a_leader_that_does_not_apply_is_stalled() {
        let (second, why) = run(|_, now| now.applied = 6).unwrap();
        assert!(second == 30 && why.contains("applied index has stayed at 6"), "{second}: {why}");
    }

    #[test]
    fn later_writes_do_not_hide_stalled_certification() {
        for followers_apply in [true, false] {
            let stalled = run(|second, now| {
                let matched = 7 + second;
                (now.last, now.committed, now.applied) = (matched, matched, matched);
                let applied = if followers_apply { matched } else { 6 };
                let replica = Replica { matched, applied, received_bytes: second, is_installing: false };
                now.replicas.values_mut().for_each(|other| *other = replica);
                now.uncertified = uncertified(4);
            });
            let (second, why) = stalled.unwrap();
            assert!(
                second == 10 && why.contains("cosignatures of node 3, node 4, node 5"),
                "{second}: {why}"
            );
        }
    }

    #[test]
    fn certification_may_wait_for_a_cosigner_that_catches_up() {
        let stalled = run(|second, now| {
            replica_of(now, 3).applied = (second / 5).min(7);
            now.uncertified = uncertified(4);
        });
        assert_eq!(stalled.unwrap().0, 40);
    }
}
