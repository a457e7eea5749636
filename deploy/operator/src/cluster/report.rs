//! The status of a cluster, from what a round has seen and done.

use std::collections::BTreeSet;

use kube::ResourceExt as _;

use super::access::Revoked;
use super::images::Images;
use super::observe::Observation;
use super::spread::{self, SPREAD};
use crate::api::cluster::QuorateCluster;
use crate::api::status::{ClusterStatus, Condition, MemberStatus};
use crate::objects::names::FENCED;
use crate::plan::next::belongs;
use crate::plan::state::{Health, Id, Observed, Role, Roots, Volume};
use crate::plan::step::{Step, Wait};
use crate::pod_status;

const READY: &str = "Ready";
const AVAILABLE: &str = "Available";
const ROOTS: &str = "RootsConsistent";

/// The status of a cluster whose members were not asked. Roots that differed are not forgotten.
pub(super) fn unseen(cluster: &QuorateCluster, reason: &str, message: &str) -> ClusterStatus {
    let before = cluster.status.clone().unwrap_or_default();
    let unknown = |kind| Condition::new(kind, None, "Unknown", "see the condition Ready");
    let differed = before.conditions.iter().find(|old| old.kind == ROOTS && old.status == "False").cloned();
    let ready = Condition::new(READY, Some(false), reason, message);
    let conditions =
        vec![ready, unknown(AVAILABLE), differed.unwrap_or_else(|| unknown(ROOTS)), unknown(SPREAD)];
    ClusterStatus { conditions, leader: None, healthy_voters: 0, ..before }
}

pub(super) struct Report<'a> {
    pub(super) cluster: &'a QuorateCluster,
    pub(super) seen: &'a Observation,
    pub(super) state: &'a Observed,
}

impl Report<'_> {
    pub(super) fn status(&self, step: &Step, failures: &[anyhow::Error]) -> ClusterStatus {
        let Self { cluster, state, .. } = self;
        let raft = state.raft.as_ref();
        let known: BTreeSet<&Id> =
            state.volumes.keys().chain(raft.iter().flat_map(|raft| raft.nodes.keys())).collect();
        let members: Vec<_> =
            known.into_iter().filter(|id| belongs(state, **id)).map(|id| self.member(*id)).collect();
        let voters =
            members.iter().filter(|member| raft.and_then(|raft| raft.role(member.id)) == Some(Role::Voter));
        let voters_before = cluster.status.as_ref().map_or(0, |before| before.voters);
        let available = match raft {
            Some(_) => Condition::new(AVAILABLE, Some(true), "HasLeader", "a majority follows one leader"),
            None => Condition::new(
                AVAILABLE,
                Some(false),
                "NoLeader",
                "the operator reaches no majority with a leader",
            ),
        };
        ClusterStatus {
            conditions: vec![self.ready(step, failures), available, self.roots(), self.spread()],
            observed_generation: None,
            leader: raft.map(|raft| cluster.child(raft.leader)),
            voters: raft.map_or(voters_before, |_| voters.clone().count()),
            healthy_voters: voters.filter(|member| member.healthy).count(),
            retired_volumes: self.volumes(Volume::Retired).map(|id| cluster.child(id)).collect(),
            members,
        }
    }

    fn volumes(&self, kind: Volume) -> impl Iterator<Item = Id> {
        self.state.volumes.iter().filter(move |(_, volume)| **volume == kind).map(|(id, _)| *id)
    }

    fn ready(&self, step: &Step, failures: &[anyhow::Error]) -> Condition {
        let (reason, message) = step.describe();
        let mut parts: Vec<String> = failures.iter().map(|failure| format!("{failure:#}")).collect();
        if let Some(refused) = Images::new(self.cluster, &self.seen.inventory).refused()
            && !matches!(step, Step::Wait(Wait::RootsDiffer | Wait::Paused))
        {
            parts.insert(0, refused);
            return Condition::new(READY, Some(false), "DowngradeRefused", &parts.join("; "));
        }
        match step {
            Step::Wait(Wait::NoLeader) => parts.extend([message].into_iter().chain(self.stuck())),
            Step::Wait(Wait::Member(id)) => parts.extend([message].into_iter().chain(self.problem(*id))),
            Step::Wait(_) => parts.push(message),
            _ if failures.is_empty() => parts.push(message),
            _ if failures.iter().all(anyhow::Error::is::<Revoked>) => {
                return Condition::new(READY, Some(false), "AccessRevoked", &parts.join("; "));
            }
            _ => return Condition::new(READY, Some(false), "Retrying", &parts.join("; ")),
        }
        Condition::new(READY, Some(*step == Step::Done), reason, &parts.join("; "))
    }

    /// What to do about the members whose Pods keep new ones from being created.
    fn stuck(&self) -> impl Iterator<Item = String> {
        self.volumes(Volume::InUse)
            .filter(|id| self.seen.inventory.is_stuck(*id))
            .filter_map(|id| self.problem(id))
    }

    fn spread(&self) -> Condition {
        let unknown = |why: &str| Condition::new(SPREAD, None, "Unknown", why);
        let Some(raft) = &self.state.raft else { return unknown("no leader answers") };
        let voters: Vec<Id> = raft.with_role(Role::Voter).collect();
        match &self.seen.inventory.locations {
            Err(error) => unknown(&format!("{error:#}")),
            Ok(_) if i32::try_from(voters.len()) != Ok(self.cluster.spec.members) => {
                unknown("the cluster is being scaled")
            }
            Ok(locations) => spread::condition(&self.cluster.spec.placement, &voters, locations),
        }
    }

    fn roots(&self) -> Condition {
        let Observation { inventory, verdict, .. } = self.seen;
        let fenced =
            self.volumes(Volume::Fenced).find_map(|id| inventory.volumes.get(&id)?.annotations().get(FENCED));
        match (verdict.roots, fenced) {
            (Roots::Different, _) => Condition::new(ROOTS, Some(false), "RootsDiffer", &verdict.message),
            (_, Some(why)) => Condition::new(ROOTS, Some(false), "RootsDiffer", why),
            (Roots::Equal, None) => Condition::new(ROOTS, Some(true), "Equal", &verdict.message),
            (Roots::Unknown, None) => Condition::new(ROOTS, None, "Unknown", &verdict.message),
        }
    }

    fn member(&self, id: Id) -> MemberStatus {
        let (raft, record) = (self.state.raft.as_ref(), self.seen.record(id));
        let role = match raft.and_then(|raft| raft.role(id)) {
            Some(Role::Voter) if raft.is_some_and(|raft| raft.leader == id) => "Leader",
            Some(Role::Voter) => "Follower",
            Some(Role::Invited) => "Invited",
            Some(Role::Learner) => "Learner",
            Some(Role::Leaving | Role::Removed) => "Leaving",
            None => "Unknown",
        };
        MemberStatus {
            id,
            name: self.cluster.child(id),
            role: role.to_owned(),
            healthy: raft.is_some_and(|raft| raft.is(id, Health::Healthy)),
            fenced: self.state.volumes.get(&id) == Some(&Volume::Fenced),
            zone: self.seen.inventory.zone(id),
            address: record.map(|record| record.client_address.clone()),
            version: self.seen.statuses().get(&id).map(|status| status.version.clone()),
            lag: record.and_then(|record| record.behind),
            down_since: self.seen.down_since(self.cluster, id),
            problem: self.problem(id),
        }
    }

    fn problem(&self, id: Id) -> Option<String> {
        let of_pod = || {
            self.seen.inventory.pods.get(&id).map_or(Some("it has no Pod".to_owned()), pod_status::problem)
        };
        match self.seen.answers.get(&id) {
            _ if self.seen.inventory.is_stuck(id) => of_pod(),
            Some(Ok(status)) => {
                [&status.fault, &status.limitation].into_iter().find(|text| !text.is_empty()).cloned()
            }
            Some(Err(error)) => of_pod().or_else(|| Some(error.to_string())),
            None => of_pod(),
        }
    }
}
