//! Who belongs to the cluster, and how each of its nodes is.
//!
//! Contract: this is the one place that decides it, for everything that shows or judges a cluster. The nodes are those
//! that the cluster has *now*, whatever endpoints the client was given: members that joined since are asked as well, and
//! an endpoint of a removed node counts for nothing. Nothing here is proven.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::position::NodeId;

use super::cluster::{Member, Status, Trouble};
use crate::client::Client;
use crate::error::Error;

/// A node that has not heard the leader for this many milliseconds is cut off from it.
const CUT_OFF_MS: u64 = 5_000;

/// What a node is to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// It votes, or will in a moment, and cosigns.
    Member,
    /// It receives the log, and can be made a member.
    Joining,
    /// It is being removed.
    Leaving,
    /// It was removed, and never comes back.
    Removed,
    /// It belongs to another cluster.
    OtherCluster,
    /// No node that the cluster knows has this address or id.
    Unknown,
}

impl NodeState {
    /// The word for it, such as `member`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Member => "member",
            Self::Joining => "joining",
            Self::Leaving => "leaving",
            Self::Removed => "removed",
            Self::OtherCluster => "other_cluster",
            Self::Unknown => "unknown",
        }
    }

    fn of(member: &Member) -> Self {
        match member.state.as_str() {
            "joining" => Self::Joining,
            "leaving" => Self::Leaving,
            "removed" => Self::Removed,
            // Empty while the cluster is being founded.
            _ => Self::Member,
        }
    }
}

/// What was found at one endpoint.
#[derive(Debug, Clone)]
pub struct NodeHealth {
    /// The endpoint that was asked.
    pub endpoint: String,
    /// The node that answered or, if nobody did, the one whose address this is.
    pub node: Option<NodeId>,
    /// What that node is to the cluster.
    pub state: NodeState,
    /// What it reports, or why it does not answer.
    pub answer: Result<Status, Error>,
}

impl NodeHealth {
    /// Whether the node answers and takes part in the cluster.
    #[must_use]
    pub fn is_well(&self) -> bool {
        let takes_part = |status: &Status| {
            let may_be_stuck = match status.trouble() {
                Trouble::FollowerStuck => true,
                // A node of 0.3.0 does not name the cause of a limitation.
                Trouble::Unspecified => !status.limitation.is_empty(),
                _ => false,
            };
            status.fault.is_empty()
                && !may_be_stuck
                && !["stopped", "waiting"].contains(&status.role.as_str())
        };
        self.answer.as_ref().is_ok_and(takes_part)
    }
}

/// The nodes of a cluster, and how each of them is. Made by [`Client::health`].
#[derive(Debug, Clone)]
pub struct ClusterHealth {
    /// Every endpoint that was asked: those that the client was given, and those of members that joined since.
    pub nodes: Vec<NodeHealth>,
    /// The nodes that are or were in the cluster, as the replica reports them that has seen most.
    pub members: Vec<Member>,
}

impl ClusterHealth {
    /// Judges answers. Who is a member is taken from the one that has applied most of the cluster `origin`: terms say
    /// nothing, because a node that is cut off raises its own.
    fn new(answers: Vec<(String, Result<Status, Error>)>, origin: &str) -> Self {
        let statuses = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        let newest = statuses.max_by_key(|status| (status.cluster == origin, status.applied_index)).cloned();
        let Status { members, cluster, .. } = newest.unwrap_or_default();
        let judge = |(endpoint, answer): (String, Result<Status, Error>)| {
            let member = match &answer {
                Ok(status) => members.iter().find(|member| member.node_id == status.node_id),
                // An address may have been given to another machine since.
                Err(_) => {
                    let here = members.iter().filter(|member| is_at(&endpoint, &member.client_address));
                    here.max_by_key(|member| (NodeState::of(member) != NodeState::Removed, member.node_id))
                }
            };
            let id =
                answer.as_ref().ok().map(|status| status.node_id).or(member.map(|member| member.node_id));
            let state = match &answer {
                Ok(status) if status.cluster != cluster => NodeState::OtherCluster,
                _ => member.map_or(NodeState::Unknown, NodeState::of),
            };
            NodeHealth { endpoint, node: id.map(NodeId::new), state, answer }
        };
        let nodes = answers.into_iter().map(judge).collect();
        Self { nodes, members }
    }

    /// The nodes that belong to the cluster and were not asked.
    fn unasked(&self) -> impl Iterator<Item = &Member> {
        let present = self.members.iter().filter(|member| NodeState::of(member) != NodeState::Removed);
        present.filter(|member| {
            let is_it = |node: &NodeHealth| {
                node.state != NodeState::OtherCluster && node.node == Some(NodeId::new(member.node_id))
            };
            !self.nodes.iter().any(is_it)
        })
    }

    /// The nodes that vote. A majority of them is needed to write.
    #[must_use]
    pub fn voters(&self) -> BTreeSet<NodeId> {
        let voters = self.members.iter().filter(|member| member.voter);
        voters.map(|member| NodeId::new(member.node_id)).collect()
    }

    /// The voters that are well, each with what it reports.
    #[must_use]
    pub fn well(&self) -> BTreeMap<NodeId, &Status> {
        let voters = self.voters();
        let ours = self.nodes.iter().filter(|node| node.state != NodeState::OtherCluster && node.is_well());
        let found = ours.filter_map(|node| Some((node.node?, node.answer.as_ref().ok()?)));
        found.filter(|(id, status)| voters.contains(id) && !self.is_cut_off(status)).collect()
    }

    /// Whether the node with this status hears no leader, although one is in contact with a majority.
    #[must_use]
    pub fn is_cut_off(&self, status: &Status) -> bool {
        let mut all = self.nodes.iter().filter_map(|node| node.answer.as_ref().ok());
        status.leader_silence_ms > CUT_OFF_MS
            && all.any(|other| {
                other.cluster == status.cluster && other.role == "leader" && other.leader_silence_ms == 0
            })
    }

    /// How many committed Raft entries the node with this status has not applied. A node that receives nothing does not know
    /// what is committed, so the commit index of a majority counts too.
    #[must_use]
    pub fn lag(&self, status: &Status) -> u64 {
        let peers = self.well().into_values().filter(|other| other.cluster == status.cluster);
        let mut committed: Vec<u64> = peers.map(|other| other.committed_index).collect();
        committed.sort_unstable();
        let of_majority = committed.into_iter().rev().nth(self.voters().len() / 2).unwrap_or(0);
        of_majority.max(status.committed_index).saturating_sub(status.applied_index)
    }

    /// Whether a majority of the voters is well.
    #[must_use]
    pub fn has_majority(&self) -> bool {
        self.well().len() > self.voters().len() / 2
    }

    /// Whether the cluster serves only those whom it knows. `None` if no node is well.
    #[must_use]
    pub fn is_closed(&self) -> Option<bool> {
        let well = self.well();
        (!well.is_empty()).then(|| well.values().any(|status| status.closed))
    }

    /// The refusal, if the nodes that answer do not tell this caller how they are.
    #[must_use]
    pub fn denial(&self) -> Option<&Error> {
        let errors = self.nodes.iter().map(|node| node.answer.as_ref().err());
        let denied = errors.flatten().find(|error| error.denial().is_some());
        denied.filter(|_| self.nodes.iter().all(|node| node.answer.is_err()))
    }

    /// The leader that a majority of the voters follows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        let mut followers = BTreeMap::new();
        for status in self.well().into_values().filter(|status| status.leader != 0) {
            *followers.entry(status.leader).or_insert(0_usize) += 1;
        }
        let needed = self.voters().len() / 2;
        followers.into_iter().find(|(_, count)| *count > needed).map(|(leader, _)| NodeId::new(leader))
    }
}

impl Client {
    /// Asks every node of the cluster how it is. The answers are not proven: use them for people and dashboards.
    pub async fn health(&self) -> ClusterHealth {
        let replicas = &self.shared.replicas;
        let mut asked = replicas.all();
        // Adds members that joined since, and leaves former ones. What is wrong with the proofs is reported by verified calls.
        self.shared.membership.update(replicas).await.ok();
        for replica in replicas.all() {
            if !asked.iter().any(|known| known.endpoint() == replica.endpoint()) {
                asked.push(replica);
            }
        }
        let mut answers = self.status_of(asked).await;
        let origin = self.cluster().as_str();
        let health = ClusterHealth::new(answers.clone(), origin);
        let mut unasked = Vec::new();
        for member in health.unasked() {
            let position = replicas.locate(NodeId::new(member.node_id)).await;
            unasked.extend(position.and_then(|position| replicas.at(position)));
        }
        if unasked.is_empty() {
            return health;
        }
        answers.extend(self.status_of(unasked).await);
        ClusterHealth::new(answers, origin)
    }
}

/// Whether an endpoint names this address.
fn is_at(endpoint: &str, address: &str) -> bool {
    let host = endpoint.split_once("://").map_or(endpoint, |(_, host)| host);
    host.trim_end_matches('/').eq_ignore_ascii_case(address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Outcome;

    const CLUSTER: &str = "a.example/01020304";

    fn member(node_id: u64, state: &str) -> Member {
        let client_address = format!("node-{node_id}:7400");
        Member {
            node_id,
            client_address,
            voter: state == "member",
            state: state.to_owned(),
            ..Member::default()
        }
    }

    fn status(node_id: u64, leader: u64, members: &[Member]) -> Status {
        let (cluster, role) = (CLUSTER.to_owned(), "follower".to_owned());
        Status {
            cluster,
            node_id,
            leader,
            applied_index: 7,
            role,
            members: members.to_vec(),
            ..Status::default()
        }
    }

    fn answers(status: Status) -> (String, Result<Status, Error>) {
        (format!("https://node-{}:7400", status.node_id), Ok(status))
    }

    fn silent(endpoint: &str) -> (String, Result<Status, Error>) {
        let last = "refused".to_owned();
        (endpoint.to_owned(), Err(Error::unavailable(Outcome::NotDone, 1, last)))
    }

    #[test]
    fn replaced_founders_neither_count_nor_hide_those_that_took_their_places() {
        let members = [
            member(1, "member"),
            member(2, "removed"),
            member(3, "removed"),
            member(4, "member"),
            member(5, "member"),
        ];
        let founders = vec![
            answers(status(1, 4, &members)),
            silent("https://node-2:7400"),
            silent("https://NODE-3:7400/"),
        ];
        let health = ClusterHealth::new(founders.clone(), CLUSTER);
        assert_eq!(health.unasked().map(|member| member.node_id).collect::<Vec<_>>(), [4, 5]);
        assert!(!health.has_majority(), "one of three");
        let all = [founders, vec![answers(status(4, 4, &members)), answers(status(5, 4, &members))]].concat();
        let health = ClusterHealth::new(all, CLUSTER);
        assert_eq!(
            (health.voters().len(), health.well().len(), health.leader()),
            (3, 3, Some(NodeId::new(4)))
        );
        let states: Vec<&str> = health.nodes.iter().map(|node| node.state.name()).collect();
        assert_eq!(states, ["member", "removed", "removed", "member", "member"]);
        assert_eq!(health.unasked().count(), 0);
    }

    #[test]
    fn a_node_is_counted_once_and_only_if_it_takes_part_in_this_cluster() {
        let members = [member(1, "member"), member(2, "member"), member(3, "member")];
        let follows = |id, leader| status(id, leader, &members);
        let judge = |nodes: Vec<Status>| {
            let mut nodes: Vec<_> = nodes.into_iter().map(answers).collect();
            nodes.push(("https://localhost:7400".to_owned(), Ok(follows(1, 1))));
            let health = ClusterHealth::new(nodes, CLUSTER);
            (health.has_majority(), health.leader().map(NodeId::get))
        };
        assert_eq!(judge(vec![follows(1, 1)]), (false, None), "the same node by two names");
        assert_eq!(judge(vec![follows(2, 1)]), (true, Some(1)));
        assert_eq!(judge(vec![follows(2, 2), follows(3, 3)]), (true, None));
        let waiting = Status { role: "waiting".to_owned(), ..follows(2, 1) };
        assert_eq!(judge(vec![waiting]), (false, None));
        let stopped = Status { fault: "damaged".to_owned(), ..follows(2, 1) };
        assert_eq!(judge(vec![stopped]), (false, None));
        // It has seen more, and it is not asked who belongs to this cluster.
        let stranger = Status {
            cluster: "b.example/05060708".to_owned(),
            applied_index: 99,
            members: vec![],
            ..follows(2, 1)
        };
        assert_eq!(judge(vec![stranger]), (false, None));
    }

    #[test]
    fn a_follower_that_is_cut_off_is_unhealthy_and_lags() {
        let members = [member(1, "member"), member(2, "member"), member(3, "member")];
        let leader = Status { role: "leader".to_owned(), committed_index: 9_999, ..status(1, 1, &members) };
        let follower = Status { committed_index: 12, ..status(2, 1, &members) };
        let cut_off = Status { leader_silence_ms: 6_000, committed_index: 7, ..status(3, 1, &members) };
        let health = ClusterHealth::new([leader, follower, cut_off.clone()].map(answers).into(), CLUSTER);
        assert_eq!(health.well().len(), 2);
        assert_eq!(health.lag(&cut_off), 5, "the claim of one node does not count");
        let alone = ClusterHealth::new(vec![answers(cut_off)], CLUSTER);
        assert_eq!(alone.well().len(), 1, "there is no leader to hear");
    }

    #[test]
    fn an_address_belongs_to_the_node_that_has_it_now() {
        let members = [
            member(1, "member"),
            member(3, "removed"),
            Member { client_address: "node-3:7400".into(), ..member(4, "member") },
        ];
        let health =
            ClusterHealth::new(vec![answers(status(1, 1, &members)), silent("https://node-3:7400")], CLUSTER);
        assert_eq!((health.nodes[1].node, health.nodes[1].state), (Some(NodeId::new(4)), NodeState::Member));
        let nobody = ClusterHealth::new(vec![silent("https://node-1:7400")], CLUSTER);
        assert_eq!((nobody.nodes[0].state, nobody.has_majority()), (NodeState::Unknown, false));
    }
}
