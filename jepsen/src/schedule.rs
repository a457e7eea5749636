//! Which faults happen when: the same from the same seed.
//!
//! Kinds come in rounds, so that each has happened once before any comes again. Some come together with one of another kind.

use std::{fmt, time::Duration};

use rand::{
    RngExt as _, SeedableRng as _,
    seq::{IndexedRandom as _, SliceRandom as _},
};
use rand_chacha::ChaCha8Rng;

use crate::{
    fault::{Fault, between},
    liar::LIES,
};

/// The length of an idle period, and the time that a schedule allows for any other scenario.
const SCENARIO: Duration = Duration::from_secs(15);

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Kind {
    CrashOne,
    CrashMajority,
    CrashAll,
    Stop,
    Pause,
    PauseMajority,
    /// Two nodes don't hear each other.
    CutPair,
    /// One node is heard by nobody, and hears all.
    CutOneWay,
    /// One node hears nobody, and nobody hears it.
    Isolate,
    /// Two halves that only one node hears.
    Bridge,
    /// Each node hears its two neighbours: each another majority.
    Ring,
    Lose,
    /// Packets are late, and overtake each other.
    Delay,
    /// A clock jumps.
    Clock,
    /// A clock runs too fast or too slowly.
    Drift,
    SlowSync,
    FailingSync,
    /// Syncs do nothing, and then the power fails.
    LyingSync,
    FullDisk,
    PowerCutOne,
    PowerCutMajority,
    PowerCutAll,
    /// A file is removed, cut off or changed.
    Damage,
    /// A node is removed, and another one added.
    Leave,
    /// A liar with the keys of a node takes its place.
    Lie,
    /// A node of the previous release comes back with the present one.
    Upgrade,
    /// A transaction at the message size limit.
    LargestTransaction,
    /// All links are so slow that one value takes seconds to send.
    SlowLinks,
    /// Clients are silent while the nodes are 70 to 250 ms apart.
    Idle,
    /// The link to one follower is slower than the writes.
    SlowFollower,
    /// Members are removed and added while another one is down.
    ChangeWhileDown,
}

/// What a kind needs, and with which others it can come together: not with those of its own family. Faults begin in this order
/// and end in the other, so that members change in a whole network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Family {
    Process,
    Ways,
    Packets,
    Clocks,
}

/// Some faults at the same time.
#[derive(Debug, Clone)]
pub struct Step {
    pub kinds: Vec<Kind>,
    /// The nodes in the order in which faults choose among them.
    pub order: Vec<u64>,
    /// Whether the node that leads by then is moved to the front.
    pub leader_first: bool,
    /// From 1 to 100.
    pub strength: u32,
    /// Decides what else a fault leaves to chance.
    pub seed: u64,
    /// How long it lasts.
    pub lasts: Duration,
    /// How long all is well afterwards.
    pub rest: Duration,
}

impl Step {
    /// Whether it is a liveness scenario. Those are never combined with faults.
    pub fn is_scenario(&self) -> bool {
        self.kinds.iter().any(|kind| kind.is_scenario())
    }

    /// Whether a majority of healthy nodes stays fully connected, so that writes have to resume before the fault heals.
    pub fn leaves_majority(&self) -> bool {
        use Kind::{Bridge, CrashOne, CutOneWay, CutPair, Isolate, Pause, PowerCutOne, Stop};
        matches!(
            self.kinds[..],
            [CrashOne | Stop | Pause | PowerCutOne | CutPair | CutOneWay | Isolate | Bridge]
        )
    }
}

impl Kind {
    /// Whether `liveness::scenarios` carries it out.
    pub const fn is_scenario(self) -> bool {
        matches!(
            self,
            Self::LargestTransaction
                | Self::SlowLinks
                | Self::Idle
                | Self::SlowFollower
                | Self::ChangeWhileDown
        )
    }

    const fn family(self) -> Family {
        match self {
            Self::CutPair | Self::CutOneWay | Self::Isolate | Self::Bridge | Self::Ring => Family::Ways,
            Self::Lose | Self::Delay => Family::Packets,
            Self::Clock | Self::Drift => Family::Clocks,
            _ => Family::Process,
        }
    }

    /// Whether it can be made: most need machines with networks and disks of their own, and some shapes five nodes.
    pub const fn is_possible(self, nodes: u64, has_machines: bool) -> bool {
        let is_large = nodes >= 5 || !matches!(self, Self::Bridge | Self::Ring);
        let needs_disk = matches!(
            self,
            Self::FailingSync
                | Self::LyingSync
                | Self::FullDisk
                | Self::PowerCutOne
                | Self::PowerCutMajority
                | Self::PowerCutAll
        );
        let needs_network = self.is_scenario() || matches!(self.family(), Family::Ways | Family::Packets);
        is_large && (has_machines || !(needs_disk || needs_network))
    }

    pub const fn needs_strace(self) -> bool {
        matches!(self, Self::SlowSync | Self::FailingSync | Self::LyingSync)
    }

    /// Whether a node and its data may be gone for good afterwards.
    pub const fn loses_a_node(self) -> bool {
        matches!(self, Self::LyingSync | Self::Damage | Self::Lie | Self::Leave | Self::ChangeWhileDown)
    }

    /// Whether it can happen while some nodes are of the previous release, and knows nothing of the present one.
    const fn suits_any_release(self) -> bool {
        !self.loses_a_node() && !self.is_scenario() && !matches!(self, Self::Upgrade)
    }

    /// What it does to nodes in this order.
    ///
    /// # Panics
    /// If it is a scenario.
    pub fn fault(self, order: &[u64], strength: u32, seed: u64) -> Fault {
        let first = order[0];
        let (majority, half) = (order.len() / 2 + 1, order.len() / 2);
        let millis = |times: u32| Duration::from_millis(u64::from(strength * times));
        match self {
            Self::CrashOne => Fault::Crash(vec![first]),
            Self::CrashMajority => Fault::Crash(order[..majority].to_vec()),
            Self::CrashAll => Fault::Crash(order.to_vec()),
            Self::Stop => Fault::Stop(first),
            Self::Pause => Fault::Freeze(vec![first]),
            Self::PauseMajority => Fault::Freeze(order[..majority].to_vec()),
            Self::CutPair => Fault::Cut(between(&[first], &order[1..2])),
            Self::CutOneWay => Fault::Cut(order[1..].iter().map(|other| (first, *other)).collect()),
            Self::Isolate => Fault::Cut(between(&[first], &order[1..])),
            Self::Bridge => Fault::Cut(between(&order[..half], &order[half + 1..])),
            Self::Ring => Fault::Cut(far_apart(order)),
            Self::Lose => Fault::Lose(first, 1 + strength / 2),
            Self::Delay => Fault::Delay(first, millis(1), millis(3)),
            Self::Clock => Fault::Clock(
                first,
                i64::from(strength) * if strength.is_multiple_of(2) { 3_000_000 } else { -3_000_000 },
            ),
            // From a clock that stands still to one that is eleven times as fast.
            Self::Drift => {
                Fault::Drift(first, i64::from(strength) * if strength.is_multiple_of(2) { 10 } else { -1 })
            }
            Self::SlowSync => Fault::SlowSync(first, millis(10)),
            Self::FailingSync => Fault::FailingSync(first, 1 + strength / 10),
            Self::LyingSync => Fault::LyingSync(first),
            // To the last byte, or only below the node's reserve.
            Self::FullDisk => Fault::FullDisk(first, if strength.is_multiple_of(2) { 0 } else { 400 }),
            Self::PowerCutOne => Fault::PowerCut(vec![first]),
            Self::PowerCutMajority => Fault::PowerCut(order[..majority].to_vec()),
            Self::PowerCutAll => Fault::PowerCut(order.to_vec()),
            Self::Damage => Fault::Damage(first, seed),
            Self::Leave => Fault::Leave(first),
            Self::Lie => Fault::Lie(first, LIES[strength as usize % LIES.len()]),
            Self::Upgrade => Fault::Upgrade(first),
            Self::LargestTransaction
            | Self::SlowLinks
            | Self::Idle
            | Self::SlowFollower
            | Self::ChangeWhileDown => panic!("{self} is a scenario, not a single fault"),
        }
    }
}

/// All ways between nodes that are not neighbours in a ring.
fn far_apart(ring: &[u64]) -> Vec<(u64, u64)> {
    let count = ring.len();
    let far = |one: usize, other: usize| ![0, 1, count - 1].contains(&((other + count - one) % count));
    let places = (0..count).flat_map(|one| (0..count).map(move |other| (one, other)));
    places.filter(|(one, other)| far(*one, *other)).map(|(one, other)| (ring[one], ring[other])).collect()
}

/// The steps of a run of this length.
pub fn schedule(seed: u64, nodes: u64, kinds: &[Kind], length: Duration) -> Vec<Step> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (mut steps, mut round, mut time) = (Vec::new(), Vec::new(), Duration::ZERO);
    while time < length && !kinds.is_empty() {
        if round.is_empty() {
            round = kinds.to_vec();
            round.shuffle(&mut random);
        }
        let first = round.pop().unwrap_or(kinds[0]);
        let step = step(&mut random, nodes, first, kinds);
        time += step.lasts + step.rest;
        steps.push(step);
    }
    steps
}

/// The steps in which one node after the other is upgraded. Faults of these kinds come with them, and between them.
pub fn rolling_upgrade(seed: u64, nodes: u64, kinds: &[Kind]) -> Vec<Step> {
    // Other numbers than those of the schedule that follows.
    let mut random = ChaCha8Rng::seed_from_u64(!seed);
    let kinds: Vec<Kind> = kinds.iter().copied().filter(|kind| kind.suits_any_release()).collect();
    let mut steps = Vec::new();
    for id in 1..=nodes {
        let mut upgrade = Step { leader_first: false, ..step(&mut random, nodes, Kind::Upgrade, &kinds) };
        upgrade.order.sort_by_key(|other| *other != id);
        steps.extend(kinds.choose(&mut random).map(|kind| step(&mut random, nodes, *kind, &kinds)));
        steps.push(upgrade);
    }
    steps
}

/// A fault of the first kind, and perhaps one of the others with it.
fn step(random: &mut ChaCha8Rng, nodes: u64, first: Kind, others: &[Kind]) -> Step {
    let other =
        others.choose(random).filter(|other| other.family() != first.family() && random.random_bool(0.3));
    let other = other.filter(|other| !other.is_scenario() && !first.is_scenario());
    let mut kinds: Vec<Kind> = other.copied().into_iter().chain([first]).collect();
    kinds.sort_by_key(|kind| kind.family());
    let mut order: Vec<u64> = (1..=nodes).collect();
    order.shuffle(random);
    Step {
        kinds,
        seed: random.random(),
        order,
        leader_first: random.random_bool(0.5),
        strength: random.random_range(1..=100),
        lasts: if first.is_scenario() {
            SCENARIO
        } else {
            Duration::from_millis(random.random_range(1_000..=6_000))
        },
        rest: Duration::from_millis(random.random_range(500..=3_000)),
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = clap::ValueEnum::to_possible_value(self).expect("no kind is hidden");
        f.write_str(name.get_name())
    }
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn a_seed_gives_the_same_schedule_again_and_every_kind_comes() {
        let minutes = Duration::from_secs(300);
        let text = |seed| format!("{:?}", schedule(seed, 5, Kind::value_variants(), minutes));
        assert_eq!(text(1), text(1));
        assert_ne!(text(1), text(2));
        let steps = schedule(1, 5, Kind::value_variants(), minutes);
        let all: std::collections::BTreeSet<Kind> =
            steps.iter().flat_map(|step| step.kinds.clone()).collect();
        assert_eq!(all.len(), Kind::value_variants().len());
        assert!(steps.iter().all(|step| !step.is_scenario() || step.kinds.len() == 1));
    }

    #[test]
    fn a_rolling_upgrade_reaches_each_node_once_and_loses_none() {
        let steps = rolling_upgrade(1, 5, Kind::value_variants());
        let upgrades = steps.iter().filter(|step| step.kinds.contains(&Kind::Upgrade));
        assert_eq!(upgrades.map(|step| step.order[0]).collect::<Vec<_>>(), [1, 2, 3, 4, 5]);
        assert_eq!(steps.len(), 10);
        assert!(
            !steps.iter().flat_map(|step| &step.kinds).any(|kind| kind.loses_a_node() || kind.is_scenario())
        );
    }

    #[test]
    fn partitions_have_their_shapes() {
        let cut = |kind: Kind| match kind.fault(&[1, 2, 3, 4, 5], 1, 0) {
            Fault::Cut(mut ways) => {
                ways.sort_unstable();
                ways
            }
            other => panic!("{other}"),
        };
        assert_eq!(cut(Kind::CutPair), [(1, 2), (2, 1)]);
        assert_eq!(cut(Kind::CutOneWay), [(1, 2), (1, 3), (1, 4), (1, 5)]);
        assert_eq!(cut(Kind::Bridge).len(), 8);
        assert!(!cut(Kind::Bridge).iter().any(|(one, other)| *one == 3 || *other == 3));
        // Each of five hears two others, so two are cut off from it, one way each.
        assert_eq!(cut(Kind::Ring).len(), 10);
    }
}
