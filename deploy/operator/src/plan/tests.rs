//! Random histories of wishes, faults and late steps keep the contract, and each rule finds a planner that breaks it.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed, TestRunner};

use super::model::World;
use super::next::{min_available, next, staying};
use super::state::{Desired, Health, Id, Observed, Phase, Role, Roots, Volume, quorum};
use super::step::{Step, Wait};

#[derive(Debug, Clone)]
enum Event {
    /// The operator decides, and its request arrives now or is held back.
    Decide {
        arrives: bool,
    },
    DecideWithoutLeader,
    DecideWithoutRoots,
    /// Any earlier request arrives, perhaps again.
    Late(Index),
    RunPods,
    Scale(usize),
    Upgrade,
    Replace(Index),
    Crash(Index, Phase),
    LoseMachine(Index),
    LoseVolume(Index),
    Election(Index),
    LongTime,
}

fn history() -> impl Strategy<Value = (usize, Vec<Event>)> {
    let size = || select(vec![1, 3, 5, 7]);
    let phase = select(vec![Phase::Waiting, Phase::Unready, Phase::Ended, Phase::Terminating]);
    let event = prop_oneof![
        30 => Just(Event::Decide { arrives: true }),
        8 => Just(Event::Decide { arrives: false }),
        2 => Just(Event::DecideWithoutLeader),
        2 => Just(Event::DecideWithoutRoots),
        16 => any::<Index>().prop_map(Event::Late),
        12 => Just(Event::RunPods),
        2 => size().prop_map(Event::Scale),
        3 => Just(Event::Upgrade),
        1 => any::<Index>().prop_map(Event::Replace),
        4 => (any::<Index>(), phase).prop_map(|(node, phase)| Event::Crash(node, phase)),
        1 => any::<Index>().prop_map(Event::LoseMachine),
        1 => any::<Index>().prop_map(Event::LoseVolume),
        3 => any::<Index>().prop_map(Event::Election),
        2 => Just(Event::LongTime),
    ];
    (size(), prop::collection::vec(event, 0..150))
}

#[derive(Clone, Copy)]
struct Operator {
    next: fn(&Desired, &Observed) -> Step,
    min_available: fn(&Observed) -> Option<usize>,
}

const REAL: Operator = Operator { next, min_available };

struct Run {
    operator: Operator,
    world: World,
    desired: Desired,
    sent: Vec<Step>,
}

type Checked = Result<(), TestCaseError>;

impl Run {
    fn with(operator: Operator, members: usize) -> Result<Self, TestCaseError> {
        let desired = Desired { members, ..Desired::default() };
        let mut run = Self { operator, world: World::new(), desired, sent: Vec::new() };
        run.finish()?;
        Ok(run)
    }

    fn happen(&mut self, event: &Event) -> Checked {
        let (seen, voters) = (self.world.observe(), self.world.voters());
        match event {
            Event::Decide { arrives } => self.decide(&seen, *arrives)?,
            Event::DecideWithoutLeader => self.decide(&Observed { raft: None, ..seen }, true)?,
            Event::DecideWithoutRoots => self.decide(&Observed { roots: Roots::Unknown, ..seen }, true)?,
            Event::Late(step) => self.arrive(&step.get(&self.sent).clone())?,
            Event::RunPods => self.world.run_pods(),
            Event::Scale(members) => self.desired.members = *members,
            Event::Upgrade => self.world.pods.values_mut().for_each(|pod| pod.is_current = false),
            Event::Replace(node) => self.desired.replace.extend([node.get(&voters)]),
            Event::Crash(node, phase) => {
                let nodes: Vec<Id> = voters.into_iter().chain(seen.invitation).collect();
                self.world.stop(*node.get(&nodes), *phase);
            }
            Event::LoseMachine(node) | Event::LoseVolume(node) => {
                let id = *node.get(&voters);
                let left = voters.iter().filter(|other| **other != id && !self.world.lost.contains(other));
                if left.count() >= quorum(voters.len()) {
                    self.world.lost.insert(id);
                    self.world.stop(id, Phase::Unready);
                    self.world.volumes.retain(|of, _| *of != id || matches!(event, Event::LoseMachine(_)));
                }
            }
            Event::Election(node) => self.world.request(&Step::TransferLeadership(*node.get(&voters))),
            Event::LongTime => self.world.overdue = voters.into_iter().collect(),
        }
        Ok(())
    }

    /// The decision has to be safe by itself, without any precondition.
    fn decide(&mut self, seen: &Observed, arrives: bool) -> Checked {
        self.world.min_available = (self.operator.min_available)(seen).unwrap_or(self.world.min_available);
        let step = (self.operator.next)(&self.desired, seen);
        let mut after = self.world.clone();
        after.force(&step);
        let (voters, taken) = (self.world.voters(), taken(&self.world, &after));
        prop_assert!(
            seen.raft.is_some() || (taken.is_empty() && after.roles == self.world.roles),
            "no guessing: {step:?}"
        );
        let all_well = self.world.voters_up() == voters && seen.roots == Roots::Equal;
        prop_assert!(taken.len() <= usize::from(all_well), "one at a time: {step:?}");
        prop_assert!(!taken.contains(&self.world.leader) || voters.len() == 1, "leader last: {step:?}");
        keeps_quorum(&self.world, &after, &step)?;
        if !matches!(step, Step::Done | Step::Wait(_)) {
            self.sent.push(step.clone());
        }
        if arrives { self.arrive(&step) } else { Ok(()) }
    }

    fn arrive(&mut self, step: &Step) -> Checked {
        let before = self.world.clone();
        self.world.request(step);
        // A change of members is safe once it is agreed. A restart is what leaves the cluster with less than it counts on.
        if matches!(step, Step::Restart { .. }) && !taken(&before, &self.world).is_empty() {
            let is_upgrade = before.pods.values().any(|pod| !pod.is_current);
            let is_known = (self.operator.min_available)(&before.observe()) == Some(before.min_available);
            let is_alone = before.voters_up() == before.voters();
            prop_assert!(is_alone || !is_upgrade || !is_known, "one at a time: {step:?} came late");
        }
        keeps_quorum(&before, &self.world, step)
    }

    fn finish(&mut self) -> Checked {
        for _ in 0..200 {
            if (self.operator.next)(&self.desired, &self.world.observe()) == Step::Done {
                break;
            }
            self.world.run_pods();
            self.world.overdue = self.world.lost.clone();
            self.happen(&Event::Decide { arrives: true })?;
        }
        let world = &self.world;
        let voters = world.voters();
        let is_wanted =
            |id: &Id| world.is_up(*id) && world.pods[id].is_current && !self.desired.replace.contains(id);
        let in_use = world.volumes.values().filter(|volume| **volume == Volume::InUse).count();
        let is_tidy = in_use == voters.len() && world.invitation.is_none();
        prop_assert!(
            voters.len() == self.desired.members && voters.iter().all(is_wanted) && is_tidy,
            "it ends: {world:?}"
        );
        Ok(())
    }
}

/// The running voters that a step took away.
fn taken(before: &World, after: &World) -> Vec<Id> {
    let left = after.voters_up();
    before.voters_up().into_iter().filter(|id| !left.contains(id)).collect()
}

fn keeps_quorum(before: &World, after: &World, step: &Step) -> Checked {
    let is_lone_restart = before.voters().len() == 1 && matches!(step, Step::Restart { .. });
    prop_assert!(
        after.has_quorum() || !before.has_quorum() || is_lone_restart,
        "the quorum stays: {step:?} in {before:?}"
    );
    Ok(())
}

fn check(operator: Operator, config: Config) -> Result<(), String> {
    let config = Config { failure_persistence: None, ..config };
    let ran = TestRunner::new(config).run(&history(), |(members, events)| {
        let mut run = Run::with(operator, members)?;
        events.iter().try_for_each(|event| run.happen(event))?;
        run.finish()
    });
    ran.map_err(|error| error.to_string())
}

/// `PROPTEST_CASES=100000` runs more of them.
#[test]
fn every_history_keeps_the_contract() {
    check(REAL, Config::default()).unwrap_or_else(|error| panic!("{error}"));
}

/// The decision of a planner that overlooks something.
fn misled(desired: &Desired, seen: &Observed, mislead: fn(&mut Observed) -> Option<()>) -> Step {
    let mut seen = seen.clone();
    mislead(&mut seen);
    next(desired, &seen)
}

#[test]
fn each_rule_finds_a_planted_violation() {
    let finds = |rule: &str, operator| {
        let config =
            Config { cases: 20_000, rng_seed: RngSeed::Fixed(1), max_shrink_iters: 0, ..Config::default() };
        let found = check(operator, config).unwrap_err();
        assert!(found.contains(rule), "{rule}: {found}");
    };
    let with = |next| Operator { next, ..REAL };
    finds(
        "one at a time",
        with(|desired, seen| next(desired, &Observed { roots: Roots::Equal, ..seen.clone() })),
    );
    finds(
        "leader last",
        with(|desired, seen| misled(desired, seen, |seen| seen.raft.as_mut().map(|raft| raft.leader = 0))),
    );
    finds("it ends", with(|desired, seen| next(&Desired { replace: [].into(), ..desired.clone() }, seen)));
    finds(
        "no guessing",
        with(|desired, seen| match next(desired, seen) {
            Step::Wait(Wait::NoLeader) => Step::Invite,
            step => step,
        }),
    );
    finds("the quorum stays", Operator { min_available: |_| None, ..REAL });
    let quorum_only = |seen: &Observed| {
        let mut seen = seen.clone();
        seen.pods.values_mut().for_each(|pod| pod.is_current = true);
        min_available(&seen)
    };
    finds("came late", Operator { min_available: quorum_only, ..REAL });
}

#[test]
fn a_fenced_member_stops_every_change_until_it_is_named() {
    let Run { mut world, mut desired, .. } = Run::with(REAL, 3).unwrap();
    world.volumes.insert(2, Volume::Fenced);
    world.pods.remove(&2);
    world.overdue.insert(2);
    assert_eq!(next(&desired, &world.observe()), Step::Wait(Wait::RootsDiffer));
    desired.replace.insert(2);
    assert_eq!(next(&desired, &world.observe()), Step::Invite);
}

#[test]
fn a_member_in_doubt_is_neither_restarted_nor_replaced() {
    let Run { mut world, desired, .. } = Run::with(REAL, 3).unwrap();
    world.pods.values_mut().for_each(|pod| pod.is_current = false);
    world.stop(2, Phase::Unready);
    let mut seen = world.observe();
    seen.raft.as_mut().unwrap().nodes.get_mut(&2).unwrap().health = Health::Doubtful;
    assert_eq!(next(&desired, &seen), Step::Wait(Wait::Member(2)));
}

#[test]
fn the_budget_is_the_quorum_and_those_who_do_not_vote() {
    for (members, alone, with_learner) in [(1, 0, 2), (3, 2, 3), (5, 3, 4), (7, 4, 5)] {
        let mut world = Run::with(REAL, members).unwrap().world;
        assert_eq!(min_available(&world.observe()), Some(alone));
        world.roles.insert(9, Role::Learner);
        assert_eq!(min_available(&world.observe()), Some(with_learner));
    }
}

#[test]
fn scaling_down_keeps_one_member_in_each_zone() {
    let mut run = Run::with(REAL, 5).unwrap();
    for (pod, zone) in run.world.pods.values_mut().zip(["a", "a", "b", "b", "c"]) {
        pod.zone = Some(zone.to_owned());
    }
    run.desired.members = 3;
    run.finish().unwrap();
    assert_eq!(run.world.voters(), [1, 3, 5]);
}

#[test]
fn a_new_member_keeps_away_from_those_that_stay() {
    let Run { mut world, mut desired, .. } = Run::with(REAL, 5).unwrap();
    world.force(&Step::Invite);
    world.force(&Step::CreateVolume(6));
    world.stop(2, Phase::Unready);
    world.stop(3, Phase::Unready);
    world.overdue.insert(3);
    desired.replace.insert(4);
    assert_eq!(staying(&desired, &world.observe(), 6), [1, 2, 5].into());
    // It may share a machine with its replacement, and must still be able to restart there.
    assert_eq!(staying(&desired, &world.observe(), 4), [1, 2, 5].into());
}
