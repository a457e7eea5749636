//! Moves leadership, also when the leader is unreachable or does not cooperate. The responses are not proven.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_base::time::clock::Deadline;
use quorate_core::position::NodeId;
use quorate_proto::v1;

use super::members::Admin;
use crate::error::{Error, Outcome};
use crate::random;
use crate::routing::Answered;
use crate::transport::{Failure, Link, Route, Rpc};

/// How long the remaining nodes have to respond once enough nodes have.
const STRAGGLERS: Duration = Duration::from_secs(1);

/// How long a node that is being deposed has to transfer leadership, before the others stop following it.
const HANDOVER: Duration = Duration::from_secs(3);

/// The result of [`Admin::depose`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Deposition {
    /// The node that leads now.
    pub leader: NodeId,
    /// The other members that did not confirm the request.
    pub unconfirmed: Vec<NodeId>,
}

impl Admin {
    /// Transfers leadership to this node, or to a voter that has caught up, and returns the new leader. The client must reach
    /// either the old leader or the new one.
    ///
    /// # Errors
    /// [`Error::Rejected`] says why this is not possible.
    pub async fn transfer_leadership(&self, to: Option<NodeId>) -> Result<NodeId, Error> {
        let deadline = self.0.deadline();
        if let Some(to) = to {
            let request = v1::TransferLeadershipRequest { node_id: to.get() };
            return Ok(NodeId::new(self.0.shared.replicas.call(&request, deadline).await?.response.leader));
        }
        let mut old = None;
        match self.ask_to_hand_over(&mut old, Deadline::after(self.0.shared.settings.timeout / 2)).await {
            Err(Error::Unavailable { .. }) => {}
            result => return result,
        }
        if let Some(leader) = self.transfer_to_any_follower(old, deadline).await {
            return Ok(leader);
        }
        self.ask_to_hand_over(&mut old, deadline).await
    }

    /// Asks the leader to choose a successor, unless it is the successor of `old`, the leader that was asked first.
    ///
    /// The request bypasses the usual retries. They would repeat it at the new leader, which might hand leadership straight back.
    async fn ask_to_hand_over(&self, old: &mut Option<NodeId>, deadline: Deadline) -> Result<NodeId, Error> {
        let Answered { response: leader, replica } = self.0.shared.replicas.call(&WhoLeads, deadline).await?;
        if *old.get_or_insert(leader) != leader {
            return Ok(leader);
        }
        let request = v1::TransferLeadershipRequest { node_id: 0 };
        let answer = request.send(&replica, deadline.remaining().unwrap_or_default()).await;
        Ok(NodeId::new(answer.map_err(|failure| failure.into_error(1, Outcome::Unknown))?.leader))
    }

    /// Asks the followers to take over, in random order so that none can favour itself. The leader checks their progress.
    async fn transfer_to_any_follower(&self, old: Option<NodeId>, deadline: Deadline) -> Option<NodeId> {
        let replicas = &self.0.shared.replicas;
        let mut followers = replicas.followers().await;
        followers.retain(|node| Some(*node) != old);
        followers.sort_by_cached_key(|_| random::below(u64::MAX));
        for node in followers {
            let Some(position) = replicas.locate(node).await else { continue };
            let replica = replicas.at(position)?;
            let request = v1::TransferLeadershipRequest { node_id: node.get() };
            if request.send(&replica, deadline.remaining()? / 2).await.is_ok() {
                replicas.answered(Route::Leader, position);
                return Some(node);
            }
        }
        None
    }

    /// Tells every reachable node neither to follow nor to vote for `node`, or with `undo` to allow it again. If it leads and
    /// does not transfer leadership within three seconds, the others elect a new leader without its help.
    ///
    /// A node forgets this when it restarts, or when it has no leader for eight election timeouts.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason `too_few_confirmations` if `node` could still reach a majority. The nodes that
    /// confirmed keep the setting.
    pub async fn depose(&self, node: NodeId, undo: bool) -> Result<Deposition, Error> {
        let shared = &self.0.shared;
        // A node that responds with invalid proofs must not be able to prevent this call.
        shared.membership.update(&shared.replicas).await.ok();
        shared.replicas.find_others().await;
        let mut tally = Tally::new(self.policy_members(), node);
        let replicas = shared.replicas.all();
        let request = v1::DeposeRequest { node_id: node.get(), undo };
        if !undo
            && let Some(position) = shared.replicas.locate(node).await
            && let Some(target) = shared.replicas.at(position)
        {
            // An honest leader hands over first, which brings its successor's log up to date. Its response proves nothing.
            request.probe(&target, HANDOVER.min(shared.settings.timeout)).await.ok();
        }
        let mut responses = FuturesUnordered::new();
        for replica in &replicas {
            responses.push(request.probe(replica, shared.settings.timeout));
        }
        let mut limit = Duration::MAX;
        while let Ok(Some(response)) = tokio::time::timeout(limit, responses.next()).await {
            tally.add(response.map_err(|failure| failure.into_error(1, Outcome::Unknown)));
            if tally.leader().is_some() {
                limit = STRAGGLERS;
            }
        }
        let deposition = tally.finish()?;
        if let Some(position) = shared.replicas.locate(deposition.leader).await {
            shared.replicas.answered(Route::Leader, position);
        }
        Ok(deposition)
    }

    fn policy_members(&self) -> BTreeSet<NodeId> {
        self.0.policy().keys().iter().filter_map(|key| self.0.cluster().node_of(key.name())).collect()
    }
}

/// A request that only the leader answers, with its ID.
#[derive(Clone)]
struct WhoLeads;

impl Rpc for WhoLeads {
    type Response = NodeId;

    const ROUTE: Route = Route::Leader;
    const IS_CHANGE: bool = false;

    async fn send_on(self, link: &Arc<Link>, timeout: Duration) -> Result<NodeId, Failure> {
        let members = v1::ListMembersRequest {}.send_on(link, timeout).await?;
        if members.leader == members.node_id {
            Ok(NodeId::new(members.leader))
        } else {
            Err(Failure::NotLeader {
                leader: None,
                message: format!("node {} knows no leader", members.node_id),
            })
        }
    }
}

/// Counts the confirmations of a deposition.
struct Tally {
    /// The members other than the deposed node.
    others: BTreeSet<NodeId>,
    /// Every majority includes one of so many members.
    needed: usize,
    /// The members that confirmed, by the leader that they follow.
    followers: BTreeMap<u64, BTreeSet<NodeId>>,
    errors: Vec<Error>,
}

impl Tally {
    fn new(mut members: BTreeSet<NodeId>, deposed: NodeId) -> Self {
        let needed = members.len().div_ceil(2);
        members.remove(&deposed);
        Self { others: members, needed, followers: BTreeMap::new(), errors: Vec::new() }
    }

    fn add(&mut self, response: Result<v1::DeposeResponse, Error>) {
        match response {
            Ok(v1::DeposeResponse { node_id, leader }) => {
                self.followers.entry(leader).or_default().extend(self.others.get(&NodeId::new(node_id)));
            }
            Err(error) => self.errors.push(error),
        }
    }

    fn leader(&self) -> Option<NodeId> {
        let agreed =
            self.followers.iter().find(|(leader, nodes)| **leader != 0 && nodes.len() >= self.needed);
        agreed.map(|(leader, _)| NodeId::new(*leader))
    }

    fn finish(self) -> Result<Deposition, Error> {
        let confirmed: BTreeSet<NodeId> = self.followers.values().flatten().copied().collect();
        if let Some(leader) = self.leader() {
            return Ok(Deposition {
                leader,
                unconfirmed: self.others.difference(&confirmed).copied().collect(),
            });
        }
        let refusal = self.errors.iter().find(|error| !matches!(error, Error::Unavailable { .. }));
        if let Some(refusal) = refusal.or(self.errors.first()).filter(|_| confirmed.is_empty()) {
            return Err(refusal.clone());
        }
        let summary = format!(
            "{} other members must confirm the request and follow one leader, and it is in force on {}: repeat it when more \
             are available",
            self.needed,
            confirmed.len()
        );
        let message = self.errors.iter().fold(summary, |text, error| format!("{text}; {error}"));
        Err(Error::rejected("too_few_confirmations", "", message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deposition_needs_enough_other_members_that_follow_one_leader() {
        let leader = |responses: &[(u64, u64)]| {
            let mut tally = Tally::new([1, 2, 3].map(NodeId::new).into(), NodeId::new(1));
            for &(node_id, leader) in responses {
                tally.add(Ok(v1::DeposeResponse { node_id, leader }));
            }
            tally.finish().ok().map(|deposition| deposition.leader.get())
        };
        assert_eq!(leader(&[(2, 3), (3, 3), (3, 1)]), Some(3));
        assert_eq!(leader(&[(1, 2), (2, 2), (2, 2), (9, 2)]), None);
        assert_eq!(leader(&[(2, 0), (3, 0)]), None);
        assert_eq!(leader(&[(2, 0), (3, 2)]), None);
    }
}
