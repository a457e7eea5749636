//! The decision: repair Pods, clean up, change the members, upgrade, in this order.

use std::collections::BTreeSet;

use super::state::{Desired, Health, Id, Observed, Phase, Raft, Role, Roots, Volume, quorum};
use super::step::{Step, Wait};

/// The one thing to do now.
pub(crate) fn next(desired: &Desired, seen: &Observed) -> Step {
    if desired.paused {
        return Step::Wait(Wait::Paused);
    }
    if let Some(step) = missing_pod(seen) {
        return step;
    }
    let mut fenced = seen.volumes.iter().filter(|(_, volume)| **volume == Volume::Fenced);
    if seen.roots == Roots::Different || fenced.any(|(id, _)| !desired.replace.contains(id)) {
        return Step::Wait(Wait::RootsDiffer);
    }
    if let Some(step) = broken_pod(seen) {
        return step;
    }
    let Some(raft) = &seen.raft else { return Step::Wait(Wait::NoLeader) };
    if let Some(change) = &raft.change {
        return Step::Wait(Wait::Change(change.clone()));
    }
    let planner = Planner { desired, seen, raft, voters: raft.with_role(Role::Voter).collect() };
    if let Some(step) = planner.clean_up() {
        return step;
    }
    let step = if planner.voters.len() > desired.members {
        planner.shrink()
    } else if planner.needs_member() {
        planner.grow()
    } else {
        planner.upgrade()
    };
    step.unwrap_or_else(Step::Wait)
}

/// `minAvailable` of the PodDisruptionBudget: the quorum, and during an upgrade all voters but one. The budget counts ready
/// Pods whether they vote or not, so each node that does not is added. `None`: not known.
pub(crate) fn min_available(seen: &Observed) -> Option<usize> {
    let raft = seen.raft.as_ref()?;
    let voters = raft.with_role(Role::Voter).count();
    let others = raft.nodes.iter().filter(|(id, node)| {
        let is_ready = seen.pods.get(id).is_some_and(|pod| pod.phase == Phase::Ready);
        node.role != Role::Voter && (is_ready || belongs(seen, **id))
    });
    let upgrades = seen.pods.values().any(|pod| !pod.is_current);
    Some(match (voters, others.count()) {
        // Otherwise its machine could never be drained.
        (1, 0) => 0,
        (_, others) if upgrades => quorum(voters).max(voters.saturating_sub(1)) + others,
        (_, others) => quorum(voters) + others,
    })
}

/// Whether a node should run. The leader knows; without one, the volumes say who did.
pub(crate) fn belongs(seen: &Observed, id: Id) -> bool {
    match seen.raft.as_ref().map(|raft| raft.role(id)) {
        None => seen.volumes.get(&id).is_some_and(|volume| *volume != Volume::Retired),
        Some(Some(Role::Learner | Role::Voter | Role::Leaving)) => true,
        Some(Some(Role::Invited)) => seen.invitation == Some(id),
        Some(Some(Role::Removed) | None) => false,
    }
}

/// The members that a new Pod of `id` keeps away from. One that joins keeps away from the others itself.
pub(crate) fn staying(desired: &Desired, seen: &Observed, id: Id) -> BTreeSet<Id> {
    let others = seen.volumes.keys().copied().filter(|other| *other != id && Some(*other) != seen.invitation);
    others.filter(|other| belongs(seen, *other) && !must_go(desired, seen, *other)).collect()
}

fn must_go(desired: &Desired, seen: &Observed, id: Id) -> bool {
    desired.replace.contains(&id)
        || seen.raft.as_ref().is_some_and(|raft| raft.is(id, Health::Dead))
        || !seen.volumes.contains_key(&id)
}

/// A fenced node is never started again: that could hide its fault.
fn may_start(seen: &Observed, id: Id) -> bool {
    belongs(seen, id) && seen.volumes.get(&id).is_some_and(|volume| *volume != Volume::Fenced)
}

fn missing_pod(seen: &Observed) -> Option<Step> {
    let mut ids = seen.volumes.keys().copied();
    ids.find(|id| may_start(seen, *id) && !seen.pods.contains_key(id)).map(Step::CreatePod)
}

/// A Pod that serves nobody, and that a new one may repair. This is how a bad image or configuration is taken back.
fn broken_pod(seen: &Observed) -> Option<Step> {
    let is_down = |id| match &seen.raft {
        Some(raft) => raft.is(id, Health::Down) || raft.is(id, Health::Dead),
        None => seen.pods.len() == 1,
    };
    let mut pods = seen.pods.iter().filter(|(id, _)| may_start(seen, **id));
    let (id, pod) = pods.find(|(id, pod)| match pod.phase {
        Phase::Ended => true,
        Phase::Waiting => !pod.is_current,
        Phase::Unready => !pod.is_current && is_down(**id),
        Phase::Ready | Phase::Terminating => false,
    })?;
    Some(Step::Restart { id: *id, uid: pod.uid.clone() })
}

/// Decides while a leader answers and no change is under way.
struct Planner<'a> {
    desired: &'a Desired,
    seen: &'a Observed,
    raft: &'a Raft,
    voters: Vec<Id>,
}

impl Planner<'_> {
    fn clean_up(&self) -> Option<Step> {
        let Self { seen, raft, .. } = self;
        if let Some(id) = seen.invitation.filter(|id| !self.may_join(*id)) {
            return Some(Step::DropInvitation(id));
        }
        if let Some(id) = raft.with_role(Role::Learner).find(|id| seen.invitation != Some(*id)) {
            return Some(Step::Remove { id, epoch: raft.epoch });
        }
        let volumes =
            seen.volumes.iter().filter(|(_, volume)| **volume != Volume::Retired).map(|(id, _)| *id);
        let pods = seen.pods.iter().filter(|(_, pod)| pod.phase != Phase::Terminating).map(|(id, _)| *id);
        if let Some(id) = volumes.chain(pods).find(|id| !belongs(seen, *id)) {
            return Some(Step::Retire(id));
        }
        // The leader may refuse a move while a member is silent, and that must not hold up its replacement.
        self.all_healthy().ok()?;
        let (id, _) = raft.nodes.iter().find(|(_, node)| node.role == Role::Voter && node.has_moved)?;
        Some(Step::RecordAddress { id: *id, epoch: raft.epoch })
    }

    /// A learner that fails is waited for: the next one would likely fail too, and each leaves a volume.
    fn may_join(&self, id: Id) -> bool {
        let can = match self.raft.role(id) {
            Some(Role::Invited) => self.seen.volumes.contains_key(&id) || !self.seen.pods.contains_key(&id),
            Some(Role::Learner) => self.seen.volumes.contains_key(&id),
            _ => false,
        };
        can && self.needs_member() && !self.desired.replace.contains(&id)
    }

    fn needs_member(&self) -> bool {
        let replaces = self.voters.iter().any(|id| self.must_go(*id));
        self.voters.len() < self.desired.members + usize::from(replaces)
    }

    fn must_go(&self, id: Id) -> bool {
        must_go(self.desired, self.seen, id)
    }

    /// How many other voters are known to be in this one's zone.
    fn neighbours(&self, id: Id) -> usize {
        let zone = |id: &Id| self.seen.pods.get(id)?.zone.as_ref();
        self.voters
            .iter()
            .filter(|other| **other != id && zone(&id).is_some() && zone(other) == zone(&id))
            .count()
    }

    fn is_healthy(&self, id: Id) -> bool {
        self.raft.is(id, Health::Healthy)
    }

    /// Of these, the voter that the cluster misses least.
    fn least_needed(&self, ids: impl Iterator<Item = Id>) -> Option<Id> {
        ids.max_by_key(|id| {
            (!self.is_healthy(*id), self.must_go(*id), self.neighbours(*id), *id != self.raft.leader, *id)
        })
    }

    fn shrink(&self) -> Result<Step, Wait> {
        let id = self.least_needed(self.voters.iter().copied()).ok_or(Wait::NoLeader)?;
        self.take_away(id, 0, Step::Remove { id, epoch: self.raft.epoch })
    }

    fn grow(&self) -> Result<Step, Wait> {
        let Some(new) = self.seen.invitation else { return Ok(Step::Invite) };
        if !self.seen.volumes.contains_key(&new) {
            return Ok(Step::CreateVolume(new));
        }
        if !self.is_healthy(new) {
            return Err(Wait::Member(new));
        }
        let epoch = self.raft.epoch;
        if let Some(old) = self.least_needed(self.voters.iter().copied().filter(|id| self.must_go(*id))) {
            return self.take_away(old, 1, Step::Replace { old, new, epoch });
        }
        self.all_healthy()?;
        self.roots_equal()?;
        Ok(Step::Promote { id: new, epoch })
    }

    fn upgrade(&self) -> Result<Step, Wait> {
        self.all_healthy()?;
        self.roots_equal()?;
        let old = self.seen.pods.iter().filter(|(id, pod)| self.voters.contains(id) && !pod.is_current);
        match old.min_by_key(|(id, _)| **id == self.raft.leader) {
            Some((id, pod)) => self.take_away(*id, 0, Step::Restart { id: *id, uid: pod.uid.clone() }),
            None => Ok(Step::Done),
        }
    }

    /// The gate of each `step` that takes a voter away, while it adds `added` healthy ones.
    fn take_away(&self, id: Id, added: usize, step: Step) -> Result<Step, Wait> {
        let others = self.voters.iter().copied().filter(|other| *other != id);
        let (healthy, unhealthy): (Vec<Id>, Vec<Id>) = others.partition(|other| self.is_healthy(*other));
        let keeps_quorum = healthy.len() + added >= quorum(healthy.len() + unhealthy.len() + added);
        if let Some(other) = unhealthy.first().filter(|_| self.is_healthy(id) || !keeps_quorum) {
            return Err(Wait::Member(*other));
        }
        self.roots_equal()?;
        let heir = healthy.into_iter().min_by_key(|heir| self.must_go(*heir));
        Ok(heir.filter(|_| id == self.raft.leader).map_or(step, Step::TransferLeadership))
    }

    fn all_healthy(&self) -> Result<(), Wait> {
        self.voters.iter().find(|id| !self.is_healthy(**id)).map_or(Ok(()), |id| Err(Wait::Member(*id)))
    }

    fn roots_equal(&self) -> Result<(), Wait> {
        if self.seen.roots == Roots::Equal { Ok(()) } else { Err(Wait::RootsUnknown) }
    }
}
