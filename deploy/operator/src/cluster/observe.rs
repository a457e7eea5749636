//! Looks at Kubernetes, then at the members, and puts both into the terms of the plan. It changes nothing.
//!
//! In this order, the leader knows every node that has an invitation, a volume or a Pod.
//!
//! The leader's list of members is corrected with proven records.
//! The operator signs what the plan decides. A leader that could invent a member, or call one a learner, would have an honest
//! member's removal signed.

use std::collections::BTreeMap;

use anyhow::Result;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use quorate_client::quorate_core::system::epochs::COSIGNERS_KEY;
use quorate_client::quorate_core::system::hardening::SystemRecords;
use quorate_client::quorate_core::system::nodes::NodeRecord;
use quorate_client::{Client, InvitationInfo, MemberInfo, Members, Status};

use super::connection::{Connection, address};
use super::images::Images;
use super::inventory::Inventory;
use super::roots::{self, Verdict};
use crate::api::cluster::QuorateCluster;
use crate::kubernetes::is_made_from;
use crate::objects::member;
use crate::objects::names::member_of;
use crate::plan::state::{self, Health, Id, Node, Observed, Phase, Raft, Role, Volume, quorum};
use crate::{clock, pod_status};

/// A member that has not answered the leader for this long is not heard.
const SILENT_MS: u64 = 3_000;
/// A member has caught up when it has at most this many entries yet to apply, as for `quorate member add`.
const CAUGHT_UP: u64 = 50;

/// Everything that one round has seen.
pub(super) struct Observation {
    pub(super) inventory: Inventory,
    pub(super) answers: BTreeMap<Id, Result<Status>>,
    pub(super) leader: Option<Leader>,
    /// Where clients should reach each member that answers.
    pub(super) addresses: BTreeMap<Id, String>,
    pub(super) verdict: Verdict,
}

/// A leader whom a majority follows.
pub(super) struct Leader {
    pub(super) members: Members,
    pub(super) direct: Client,
    pub(super) signing: Client,
    pub(super) verifying: Client,
    /// The proven system records, if the cluster is hardened or is to be.
    pub(super) records: Option<SystemRecords>,
}

impl Leader {
    /// Replaces its claims about the members with proven records. Without them, the plan waits as it does during a change.
    async fn prove_members(&mut self) {
        match self.signing.system_records().await {
            Ok(records) => {
                correct(&mut self.members, &records, clock::now().as_microsecond().unsigned_abs());
                self.records = Some(records);
            }
            Err(error) => self.members.change = format!("the members cannot be proven: {error}"),
        }
    }
}

impl Observation {
    pub(super) async fn make(
        cluster: &QuorateCluster,
        inventory: Inventory,
        connection: &Connection,
        expects_hardening: bool,
    ) -> Self {
        let ask = async |id: Id| (id, connection.status(&cluster.host(id), id).await);
        let answers = join_all(inventory.running(cluster).into_iter().map(ask)).await.into_iter().collect();
        let verdict = Verdict::unknown("no leader answers".to_owned());
        let mut seen = Self { inventory, answers, leader: None, addresses: BTreeMap::new(), verdict };
        seen.leader = seen.ask_leader(cluster, connection).await;
        if expects_hardening && let Some(leader) = &mut seen.leader {
            leader.prove_members().await;
        }
        let ids: Vec<Id> = seen.statuses().into_keys().collect();
        let addresses = join_all(ids.iter().map(|id| seen.address(cluster, connection, *id))).await;
        seen.addresses = ids.into_iter().zip(addresses).collect();
        if let Some(verdict) = seen.compare(cluster).await {
            if verdict.roots == state::Roots::Unknown {
                connection.start_over().await;
            }
            seen.verdict = verdict;
        }
        // An administrator may have hardened it with the command line.
        if !expects_hardening
            && seen.verdict.roots == state::Roots::Equal
            && let Some(leader) = &mut seen.leader
            && matches!(leader.signing.hardening().await, Ok(Some(_)))
        {
            leader.prove_members().await;
        }
        seen
    }

    pub(super) fn statuses(&self) -> BTreeMap<Id, &Status> {
        self.answers.iter().filter_map(|(id, answer)| Some((*id, answer.as_ref().ok()?))).collect()
    }

    /// What the leader says of a node.
    pub(super) fn record(&self, id: Id) -> Option<&MemberInfo> {
        self.leader.as_ref()?.members.members.iter().find(|member| member.node_id == id)
    }

    pub(super) fn has_ledger(&self, name: &str) -> bool {
        self.statuses().values().flat_map(|status| &status.ledgers).any(|ledger| ledger.name == name)
    }

    async fn ask_leader(&self, cluster: &QuorateCluster, connection: &Connection) -> Option<Leader> {
        let statuses = self.statuses();
        let id = statuses
            .values()
            .filter(|status| status.role == "leader")
            .max_by_key(|status| status.term)?
            .node_id;
        let direct = connection.direct(&cluster.host(id)).await.ok()?;
        let members = direct.admin().members().await;
        let members = members
            .inspect_err(|error| tracing::warn!(%error, "the leader does not list the members"))
            .ok()?;
        let voters: Vec<_> = members.members.iter().filter(|member| member.voter).collect();
        let following = voters
            .iter()
            .filter(|voter| statuses.get(&voter.node_id).is_some_and(|status| status.leader == id));
        // As a precondition, epoch 0 would stand for any.
        if (members.node_id, members.leader) != (id, id)
            || members.epoch == 0
            || following.count() < quorum(voters.len())
        {
            return None;
        }
        let addresses = voters.iter().map(|voter| voter.client_address.clone()).collect();
        let verifying = connection.verifying(addresses).await.ok()?;
        let signing = connection.signing(&cluster.host(id), members.epoch).await.ok()?;
        Some(Leader { members, direct, signing, verifying, records: None })
    }

    /// Clients are sent to an external name only once the member has answered there, with a certificate for it.
    async fn address(&self, cluster: &QuorateCluster, connection: &Connection, id: Id) -> String {
        if let Some(host) = cluster.external_host(Some(id)) {
            let is_recorded = self.record(id).is_some_and(|record| record.client_address == address(&host));
            if is_recorded || connection.status(&host, id).await.is_ok() {
                return address(&host);
            }
        }
        address(&cluster.host(id))
    }

    async fn compare(&self, cluster: &QuorateCluster) -> Option<Verdict> {
        let mut statuses = self.statuses();
        statuses
            .retain(|id, _| !matches!(self.inventory.volume(*id), Some(Volume::Fenced | Volume::Retired)));
        let voters = statuses
            .values()
            .map(|status| status.members.iter().filter(|member| member.voter).count())
            .max()?;
        if let Some(verdict) = roots::reported(&statuses, voters) {
            return Some(verdict);
        }
        let records = statuses.keys().filter_map(|id| self.record(*id));
        let healthy = records.filter(|record| record.voter && self.health(record) == Health::Healthy);
        let members: BTreeMap<_, _> =
            healthy.map(|record| (record.client_address.clone(), record.node_id)).collect();
        let client = &self.leader.as_ref()?.verifying;
        if members.is_empty() {
            return Some(Verdict::unknown("no member is ready".to_owned()));
        }
        let mut ledgers = vec!["_system", "default"];
        ledgers.extend(cluster.spec.ledgers.iter().map(String::as_str).filter(|name| self.has_ledger(name)));
        Some(roots::certified(client, &ledgers, &members).await)
    }

    /// The operator's own failure to reach a member never makes it count as down.
    fn health(&self, record: &MemberInfo) -> Health {
        let id = record.node_id;
        let leads = self.leader.as_ref().is_some_and(|leader| leader.members.leader == id);
        let has_fault = self.statuses().get(&id).map(|status| !status.fault.is_empty());
        let is_heard =
            has_fault != Some(true) && (leads || record.silent_ms.is_some_and(|silent| silent < SILENT_MS));
        let has_caught_up = leads || record.behind.is_some_and(|behind| behind <= CAUGHT_UP);
        match (is_heard, self.inventory.phase(id) == Some(Phase::Ready)) {
            _ if self.inventory.is_stuck(id) => Health::Down,
            (true, true) if has_caught_up && has_fault.is_some() => Health::Healthy,
            (false, false) => Health::Down,
            _ => Health::Doubtful,
        }
    }

    /// A new leader does not know for how long a member has been silent, so the status remembers it.
    pub(super) fn down_since(&self, cluster: &QuorateCluster, id: Id) -> Option<Time> {
        let mut reported = cluster.status.iter().flat_map(|status| &status.members);
        let before = reported.find(|member| member.id == id).and_then(|member| member.down_since.clone());
        match self.record(id).map(|record| self.health(record)) {
            Some(Health::Down) => before.or_else(|| Some(Time(clock::now()))),
            Some(_) => None,
            None => before,
        }
    }

    pub(super) fn for_plan(&self, cluster: &QuorateCluster) -> Observed {
        let Inventory { invitation, volumes, pods, .. } = &self.inventory;
        let images = Images::new(cluster, &self.inventory);
        let pod = |(id, pod): (&Id, &Pod)| {
            // No Pod is given up for one that cannot be made.
            let is_current = member::pod(cluster, *id, images.of(*id))
                .ok()
                .is_none_or(|wanted| is_made_from(pod, &wanted));
            let (phase, zone) = (pod_status::phase(pod), self.inventory.zone(*id));
            (*id, state::Pod { uid: pod.uid().unwrap_or_default(), is_current, phase, zone })
        };
        Observed {
            volumes: volumes.keys().filter_map(|id| Some((*id, self.inventory.volume(*id)?))).collect(),
            pods: pods.iter().map(pod).collect(),
            invitation: invitation.as_ref().and_then(member_of),
            raft: self.leader.as_ref().map(|leader| self.raft(cluster, &leader.members)),
            roots: self.verdict.roots,
        }
    }

    fn raft(&self, cluster: &QuorateCluster, members: &Members) -> Raft {
        let invited = Node { role: Role::Invited, health: Health::Down, has_moved: false };
        let mut nodes: BTreeMap<_, _> =
            members.invitations.iter().map(|open| (open.node_id, invited)).collect();
        let mut change = Some(members.change.clone()).filter(|change| !change.is_empty());
        let patience = i64::from(cluster.spec.replace_after_seconds);
        for record in &members.members {
            let id = record.node_id;
            let role = match record.state.as_str() {
                "joining" => Role::Learner,
                "member" => Role::Voter,
                "removed" => Role::Removed,
                // A state of a later release is waited out, too.
                _ => Role::Leaving,
            };
            if role == Role::Leaving || record.voter != (role == Role::Voter) {
                change.get_or_insert_with(|| format!("the vote of member {id} changes"));
            }
            let down_for =
                self.down_since(cluster, id).map(|since| clock::now().as_second() - since.0.as_second());
            let health =
                if patience > 0 && down_for >= Some(patience) { Health::Dead } else { self.health(record) };
            let has_moved = self.addresses.get(&id).is_some_and(|address| *address != record.client_address);
            nodes.insert(id, Node { role, health, has_moved });
        }
        Raft { epoch: members.epoch, leader: members.leader, change, nodes }
    }
}

/// Keeps only what cannot be proven: who leads and votes, and the progress of replication. `now` is in microseconds.
pub(super) fn correct(members: &mut Members, records: &SystemRecords, now: u64) {
    let view = records.view();
    let claimed = std::mem::take(&mut members.members);
    let member = |record: &NodeRecord| MemberInfo {
        node_id: record.node_id,
        state: record.standing().name().to_owned(),
        client_address: record.client_address.clone(),
        ..claimed.iter().find(|member| member.node_id == record.node_id).cloned().unwrap_or_default()
    };
    members.members = view.nodes.values().map(member).collect();
    members.epoch = records.revision(COSIGNERS_KEY);

    let last_void = view.hardening.map_or(0, |hardening| hardening.last_unsigned_node);
    let open = view.invitations.iter().filter(|(id, invitation)| {
        !view.nodes.contains_key(id) && id.get() > last_void && now < invitation.expires_at
    });
    members.invitations = open
        .map(|(id, invitation)| InvitationInfo { node_id: id.get(), expires_at: invitation.expires_at })
        .collect();
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use quorate_client::NodeId;
    use quorate_client::quorate_core::key::CosignerKey;
    use quorate_client::quorate_core::name::ClusterOrigin;
    use quorate_client::quorate_core::system::nodes::{
        InvitationRecord, NodeState, invitation_key, node_key,
    };

    use super::*;

    #[test]
    fn a_leader_cannot_invent_hide_or_demote_a_member() {
        let origin = ClusterOrigin::parse("test.example/01010101").unwrap();
        let mut records = SystemRecords::new(origin.clone());
        for id in [1, 2, 3].map(NodeId::new) {
            let vkey = CosignerKey::from_seed(&origin.node(id), &[1; 32]).unwrap().verifier().to_string();
            let node =
                NodeRecord { node_id: id.get(), vkey, ..NodeRecord::default() }.in_state(NodeState::Member);
            records.put(records.next_write(&node_key(id), node.encode_to_vec())).unwrap();
        }
        for (node_id, expires_at) in [(3, 20), (4, 10), (5, 20)] {
            let invitation = InvitationRecord { node_id, expires_at, ..InvitationRecord::default() };
            records
                .put(records.next_write(&invitation_key(NodeId::new(node_id)), invitation.encode_to_vec()))
                .unwrap();
        }
        let claim = |(node_id, state): (u64, &str)| MemberInfo {
            node_id,
            state: state.to_owned(),
            ..MemberInfo::default()
        };
        let mut members = Members {
            members: [(1, "member"), (2, "joining"), (9, "member")].map(claim).into(),
            ..Members::default()
        };
        correct(&mut members, &records, 10);
        assert_eq!(members.members, [(1, "member"), (2, "member"), (3, "member")].map(claim));
        assert_eq!(members.invitations, [InvitationInfo { node_id: 5, expires_at: 20 }]);
    }
}
