//! Asking the replicas who they are, who leads, and to which cluster they belong.
//!
//! A replica that does not lead may name the node that does. Its address is found by asking the known replicas who they are
//! and which other members they know. A silent replica holds none of this up.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_base::time::clock::{Deadline, Stopwatch};
use quorate_core::name::ClusterOrigin;
use quorate_core::position::NodeId;
use quorate_proto::v1;

use super::Replicas;
use crate::transport::{Replica, Route, Rpc as _};

/// How long a replica may take to say who it is.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The others are asked who leads at most this often, however many writes wait for that.
const LEADER_INTERVAL: Duration = Duration::from_millis(250);
/// They are asked which others there are at most this often.
const OTHERS_INTERVAL: Duration = Duration::from_secs(2);
/// How long the list of the members that the user did not name is kept.
const UNLISTED_KEPT: Duration = Duration::from_secs(60);

impl Replicas {
    /// The known replicas and, if they are fewer than `expected`, the other members that they name. Calls are not routed to
    /// those, because their addresses may be unreachable from here.
    pub(crate) async fn with_unlisted(&self, expected: usize) -> Vec<Arc<Replica>> {
        let mut replicas = self.all();
        if replicas.len() >= expected {
            return replicas;
        }
        let mut unlisted = self.unlisted.lock().await;
        if unlisted.as_ref().is_none_or(|(asked, _)| asked.elapsed() >= UNLISTED_KEPT) {
            let answers = self.statuses((0..self.len()).collect(), None).await;
            let members = answers.iter().flat_map(|answer| {
                answer
                    .members
                    .iter()
                    .filter(|member| member.state != "removed")
                    .take(expected.saturating_mul(2))
            });
            let found = members.filter_map(|member| {
                let address = replicas.first()?.address().sibling(&member.client_address).ok()?;
                Replica::new(address, self.dialling.clone()).ok().map(Arc::new)
            });
            let mut found: Vec<_> = found.collect();
            if answers.is_empty() {
                found.extend(unlisted.take().into_iter().flat_map(|(_, earlier)| earlier));
            }
            *unlisted = Some((Stopwatch::start(), found));
        }
        for member in unlisted.iter().flat_map(|(_, members)| members) {
            if replicas.iter().all(|known| known.address() != member.address()) {
                replicas.push(Arc::clone(member));
            }
        }
        replicas
    }

    /// The position of a node. If it is not known, the replicas are asked.
    pub(crate) async fn locate(&self, node: NodeId) -> Option<usize> {
        if let Some(position) = self.position_of(node) {
            return Some(position);
        }
        let asking = self.identifying.lock().await;
        if let Some(position) = self.position_of(node) {
            return Some(position);
        }
        let all: Vec<usize> = (0..self.len()).collect();
        let is_unidentified = |place: &usize| self.at(*place).is_some_and(|replica| replica.node().is_none());
        let unidentified = all.iter().copied().filter(is_unidentified).collect();
        let mut answers = self.statuses(unidentified, Some(node)).await;
        let is_named =
            answers.iter().flat_map(|answer| &answer.members).any(|member| member.node_id == node.get());
        if self.position_of(node).is_none() && !is_named {
            // The node may have joined since the others were asked.
            answers = self.statuses(all, Some(node)).await;
        }
        drop(asking);
        self.place_of(node, &answers)
    }

    /// The position of a node that is known, or that others have named.
    fn place_of(&self, node: NodeId, answers: &[v1::StatusResponse]) -> Option<usize> {
        let mut members = answers.iter().flat_map(|answer| &answer.members);
        let mut address = || Some(&members.find(|member| member.node_id == node.get())?.client_address);
        self.position_of(node).or_else(|| self.add_member(node, address()?))
    }

    /// Asks the known replicas which others there are, when none of them can serve a call: the user may have named only one
    /// that is cut off, or the leader has moved.
    pub(crate) async fn find_others(&self) {
        let mut last_asked = self.others_asked.lock().await;
        if last_asked.as_ref().is_some_and(|asked| asked.elapsed() < OTHERS_INTERVAL) {
            return;
        }
        let answers = self.statuses((0..self.len()).collect(), None).await;
        if answers.is_empty() {
            self.recall_named();
        }
        for member in answers.iter().flat_map(|answer| &answer.members) {
            self.add_member(NodeId::new(member.node_id), &member.client_address);
        }
        *last_asked = Some(Stopwatch::start());
    }

    /// The nodes that respond, and report that they follow a leader without any limitation.
    pub(crate) async fn followers(&self) -> Vec<NodeId> {
        let statuses = self.statuses((0..self.len()).collect(), None).await;
        let followers =
            statuses.iter().filter(|status| status.role == "follower" && status.limitation.is_empty());
        followers.map(|status| NodeId::new(status.node_id)).collect()
    }

    /// Waits until another replica leads than the one at this position, which has left a write unanswered for longer than
    /// usual. Of all writes that wait, one asks, and the others are told.
    pub(super) async fn next_leader(&self, asked: usize, patience: Duration) -> usize {
        let before = self.places.borrow().leader;
        // A leader that acknowledges other writes is merely busy, and a status with many ledgers would cost the nodes more time.
        loop {
            let acknowledged = self.write_limit.acknowledged();
            tokio::time::sleep(patience).await;
            if acknowledged == self.write_limit.acknowledged() || !self.leads(asked) {
                break;
            }
        }
        let mut places = self.places.subscribe();
        loop {
            let leader = places.borrow_and_update().leader.filter(|leader| *leader != asked);
            if let Some(leader) = leader.filter(|_| leader != before) {
                return leader;
            }
            tokio::select! {
                biased;
                Ok(()) = places.changed() => {}
                () = Box::pin(self.ask_who_leads(asked)) => {}
            }
        }
    }

    async fn ask_who_leads(&self, asked: usize) {
        let mut claims = self.claims.lock().await;
        if let Some(last) = claims.last_asked {
            tokio::time::sleep(LEADER_INTERVAL.saturating_sub(last.elapsed())).await;
        }
        let answers = self.statuses(self.others(asked), None).await;
        claims.last_asked = Some(Stopwatch::start());
        let newest = answers.iter().filter(|answer| answer.leader != 0).max_by_key(|answer| answer.term);
        if let Some(newest) = newest.filter(|newest| newest.term >= claims.term) {
            claims.term = newest.term;
            if let Some(position) = self.place_of(NodeId::new(newest.leader), &answers) {
                self.answered(Route::Leader, position);
            }
        }
    }

    /// Asks replicas for their status, all at once. It ends when the wanted node has answered, or when the first answer has
    /// been there for as long as a read waits for one replica.
    async fn statuses(&self, positions: Vec<usize>, wanted: Option<NodeId>) -> Vec<v1::StatusResponse> {
        let replicas = positions.into_iter().filter_map(|position| self.at(position));
        let ask = |replica: Arc<Replica>| async move {
            let status = v1::StatusRequest {}.send(&replica, TIMEOUT).await.ok()?;
            replica.set_node(NodeId::new(status.node_id));
            Some(status)
        };
        let mut asked: FuturesUnordered<_> =
            replicas.filter(|replica| !replica.has_left()).map(ask).collect();
        let (mut answers, mut time) = (Vec::new(), TIMEOUT);
        while let Ok(Some(answer)) = tokio::time::timeout(time, asked.next()).await {
            let Some(answer) = answer else { continue };
            answers.push(answer);
            if wanted.is_some_and(|node| self.position_of(node).is_some()) {
                break;
            }
            time = self.read_patience.get();
        }
        answers
    }

    /// Finds out whether the endpoints that the user named belong to this cluster, before addresses are used that an earlier
    /// process learnt: a cluster that was restored from a backup has nodes with the same numbers, and must not be answered
    /// for by the old one. If no endpoint answers, they count as old addresses of this cluster.
    pub(crate) async fn check_cluster(&self, cluster: &ClusterOrigin) {
        let ask = || async {
            match self.call(&v1::StatusRequest {}, Deadline::after(TIMEOUT)).await {
                Ok(answered) => [cluster.as_str(), ""].contains(&answered.response.cluster.as_str()),
                Err(_) => !self.all().iter().any(|replica| replica.is_of_other_authority()),
            }
        };
        self.is_own_cluster.get_or_init(ask).await;
    }
}
