//! Kubernetes and a cluster in memory, with the preconditions that the real ones check. For tests.

use std::collections::{BTreeMap, BTreeSet};

use super::state::{Health, Id, Node, Observed, Phase, Pod, Raft, Role, Roots, Volume, quorum};
use super::step::Step;

#[derive(Debug, Clone)]
pub(super) struct World {
    pub(super) roles: BTreeMap<Id, Role>,
    pub(super) leader: Id,
    pub(super) volumes: BTreeMap<Id, Volume>,
    pub(super) pods: BTreeMap<Id, Pod>,
    pub(super) invitation: Option<Id>,
    /// Nodes whose machines never come back.
    pub(super) lost: BTreeSet<Id>,
    /// Nodes that have been down for long.
    pub(super) overdue: BTreeSet<Id>,
    pub(super) min_available: usize,
    epoch: u64,
    pods_made: u64,
}

impl World {
    /// A cluster that was just founded.
    pub(super) fn new() -> Self {
        Self {
            roles: [(1, Role::Voter)].into(),
            leader: 1,
            volumes: [(1, Volume::InUse)].into(),
            pods: BTreeMap::new(),
            invitation: None,
            lost: BTreeSet::new(),
            overdue: BTreeSet::new(),
            min_available: 0,
            epoch: 1,
            pods_made: 0,
        }
    }

    pub(super) fn voters(&self) -> Vec<Id> {
        self.roles.iter().filter(|(_, role)| **role == Role::Voter).map(|(id, _)| *id).collect()
    }

    pub(super) fn is_up(&self, id: Id) -> bool {
        self.pods.get(&id).is_some_and(|pod| pod.phase == Phase::Ready)
    }

    pub(super) fn voters_up(&self) -> Vec<Id> {
        self.voters().into_iter().filter(|id| self.is_up(*id)).collect()
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.voters_up().len() >= quorum(self.voters().len())
    }

    pub(super) fn observe(&self) -> Observed {
        let node = |(id, role): (&Id, &Role)| {
            let down = if self.overdue.contains(id) { Health::Dead } else { Health::Down };
            let health = if self.is_up(*id) { Health::Healthy } else { down };
            (*id, Node { role: *role, health, has_moved: false })
        };
        let nodes = self.roles.iter().map(node).collect();
        Observed {
            volumes: self.volumes.clone(),
            pods: self.pods.clone(),
            invitation: self.invitation,
            raft: self.has_quorum().then_some(Raft {
                epoch: self.epoch,
                leader: self.leader,
                change: None,
                nodes,
            }),
            roots: Roots::Equal,
        }
    }

    /// The kubelets that are alive do their work.
    pub(super) fn run_pods(&mut self) {
        self.pods.retain(|id, pod| pod.phase != Phase::Terminating || self.lost.contains(id));
        let has_quorum = self.has_quorum();
        for (id, pod) in &mut self.pods {
            if self.lost.contains(id) || pod.phase == Phase::Ended {
                continue;
            }
            if self.roles[id] == Role::Invited && has_quorum {
                self.roles.insert(*id, Role::Learner);
            }
            if matches!(self.roles[id], Role::Learner | Role::Voter) {
                pod.phase = Phase::Ready;
                self.overdue.remove(id);
            }
        }
        self.elect();
    }

    pub(super) fn stop(&mut self, id: Id, phase: Phase) {
        if let Some(pod) = self.pods.get_mut(&id).filter(|pod| pod.phase != Phase::Terminating) {
            pod.phase = phase;
        }
        self.elect();
    }

    fn elect(&mut self) {
        let up = self.voters_up();
        if !up.contains(&self.leader) {
            self.leader = up.first().copied().unwrap_or(self.leader);
        }
    }

    /// Carries a step out, unless the API server or the leader would refuse it.
    pub(super) fn request(&mut self, step: &Step) {
        let mut after = self.clone();
        after.force(step);
        let is_learner = |id: &Id| self.roles[id] == Role::Learner && self.is_up(*id);
        let may_change = |epoch: &u64| *epoch == self.epoch && self.has_quorum() && after.has_quorum();
        let allowed = match step {
            Step::Restart { id, uid } => {
                let ready = self.pods.keys().filter(|id| self.is_up(**id)).count();
                self.pods.get(id).is_some_and(|pod| pod.uid == *uid)
                    && (!self.is_up(*id) || ready > self.min_available)
            }
            Step::Promote { id, epoch } | Step::Replace { new: id, epoch, .. } => {
                is_learner(id) && may_change(epoch)
            }
            Step::Remove { epoch, .. } => may_change(epoch),
            Step::TransferLeadership(id) => self.voters_up().contains(id),
            Step::Invite => self.has_quorum(),
            _ => true,
        };
        if allowed {
            *self = after;
        }
    }

    /// Carries a step out, whatever it costs.
    pub(super) fn force(&mut self, step: &Step) {
        let voters = self.voters();
        match *step {
            Step::Done | Step::Wait(_) | Step::RecordAddress { .. } => {}
            Step::Invite => {
                let id = self.roles.keys().max().unwrap() + 1;
                self.roles.insert(id, Role::Invited);
                self.invitation.get_or_insert(id);
            }
            Step::DropInvitation(id) => self.invitation = self.invitation.filter(|invited| *invited != id),
            Step::CreateVolume(id) => {
                self.volumes.entry(id).or_insert(Volume::InUse);
            }
            Step::CreatePod(id) => {
                self.pods_made += 1;
                let pod = Pod {
                    uid: self.pods_made.to_string(),
                    is_current: true,
                    phase: Phase::Waiting,
                    zone: None,
                };
                self.pods.entry(id).or_insert(pod);
            }
            Step::Restart { id, .. } => self.stop(id, Phase::Terminating),
            Step::TransferLeadership(id) => self.leader = id,
            Step::Promote { id, .. } => self.roles.extend([(id, Role::Voter)]),
            Step::Replace { old, new, epoch } => {
                self.force(&Step::Promote { id: new, epoch });
                self.force(&Step::Remove { id: old, epoch });
            }
            Step::Remove { id, .. } => {
                self.roles.insert(id, Role::Removed);
                self.stop(id, Phase::Unready);
            }
            Step::Retire(id) => {
                self.volumes.entry(id).and_modify(|volume| *volume = Volume::Retired);
                self.stop(id, Phase::Terminating);
            }
        }
        self.epoch += u64::from(voters != self.voters());
    }
}
