//! A linearizable read in one round trip, on any node.
//!
//! A leader's commit position is current if a quorum had not left its term when the read began. The node that reads collects that
//! evidence itself, by asking voters for their terms. A follower does so while it asks the leader, and needs nobody else if the two are a
//! quorum. Every term is read after the read began, so no clock is involved (docs/design/consensus.md).
//!
//! openraft's own round of heartbeats is the fallback. It would cost a follower a second round trip, and it waits for a heartbeat that
//! is already in flight.

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt as _, stream::FuturesUnordered};
use openraft::{ServerState, async_runtime::watch::WatchReceiver as _};
use quorate_proto::peer::v1::{self as pb, read_index_response::Result as Position};
use tokio::{
    task::JoinHandle,
    time::{Instant, error::Elapsed, timeout},
};

use super::{
    membership::NodeId,
    openraft_state_machine::Raft,
    openraft_types::{from_raft_id, from_raft_vote},
    outbound::Outbound,
    peer_transport::PeerError,
    read_rounds::Round,
};
use crate::store::log::{LogId, LogStore};

/// The shortest time for which a follower waits for other voters after the leader has responded.
const LEAST_WAIT: Duration = Duration::from_millis(5);

/// Requests in flight to one voter for each concurrent round, beyond which reads do without it. Rounds follow each other as fast as the
/// nearest quorum responds, so requests to a slower voter accumulate.
const IN_FLIGHT_PER_ROUND: u32 = 4;

/// The limit for all rounds together. Requests to a paused voter time out, and HTTP/2 closes a connection with 20 such streams.
const MOST_IN_FLIGHT: u32 = 16;

/// The leader's commit position and voters at one moment. `None` if this node does not lead, or has not committed an entry of its own
/// term, before which its position may be behind that of an earlier leader.
pub(super) async fn unconfirmed(raft: &Raft) -> Option<pb::UnconfirmedRead> {
    let read = raft.with_raft_state(|state| {
        let (position, term) =
            (from_raft_id(state.local_committed()?), from_raft_vote(state.vote_ref()).term);
        let voters = state.membership_state.effective().get_joint_config().iter();
        let voters = voters.map(|set| pb::VoterSet { node_ids: set.iter().copied().collect() }).collect();
        (state.server_state == ServerState::Leader && position.term == term)
            .then(|| pb::UnconfirmedRead { position: Some(position.into()), voters })
    });
    read.await.ok()?
}

/// The latest term in which this node has voted or followed a leader. It is recorded before either has any effect.
pub(super) fn own_term(log: &LogStore) -> u64 {
    log.bounds().vote.map_or(0, |vote| vote.term)
}

/// A confirmed read position of this node as the leader; `None` if the fallback has to decide.
///
/// # Errors
/// No quorum responded in time.
pub(super) async fn on_leader<E: Clone>(
    own: NodeId,
    raft: &Raft,
    outbound: &Outbound,
    round: &mut Round<E>,
) -> Result<Option<LogId>, Elapsed> {
    let Some(read) = unconfirmed(raft).await else { return Ok(None) };
    let terms = Terms::ask(&[own], raft, outbound, round.concurrent);
    if let Some(position) = read.position {
        round.announce(position.into());
    }
    Ok(timeout(outbound.timeouts.vote, terms.confirm(own, read)).await?.map(Into::into))
}

/// Asks `leader` for a read position. It is confirmed, by this node or by the leader, unless the leader ignores what it was asked.
pub(super) async fn on_follower(
    own: NodeId,
    leader: NodeId,
    raft: &Raft,
    outbound: &Outbound,
    rounds: u32,
) -> Result<Option<Position>, PeerError> {
    let began = Instant::now();
    let mut terms = Terms::ask(&[own, leader], raft, outbound, rounds);
    terms.known.insert(own, own_term(&outbound.log));
    let read = match outbound.read_index(leader, true).await?.result {
        Some(Position::Unconfirmed(read)) => read,
        other => return Ok(other),
    };
    // The leader may reach voters that this node does not.
    match timeout(began.elapsed().max(LEAST_WAIT), terms.confirm(leader, read)).await {
        Ok(Some(position)) => Ok(Some(Position::ReadLogId(position))),
        Ok(None) | Err(_) => Ok(outbound.read_index(leader, false).await?.result),
    }
}

/// The terms of voters during one round.
struct Terms {
    known: BTreeMap<NodeId, u64>,
    asked: FuturesUnordered<JoinHandle<TermOf>>,
}

/// A voter and its term, if it responded.
type TermOf = Option<(NodeId, u64)>;

impl Terms {
    /// Asks all voters besides `present`, unless those are a quorum as far as this node knows. `rounds` are running concurrently.
    fn ask(present: &[NodeId], raft: &Raft, outbound: &Outbound, rounds: u32) -> Self {
        let membership = raft.metrics().borrow_watched().membership_config.clone();
        let is_present = |node: &NodeId| present.contains(node);
        let is_quorum = membership.get_joint_config().iter().all(|set| is_majority(set.iter(), is_present));
        let others = membership.voter_ids().filter(|node| !is_quorum && !is_present(node));
        Self {
            known: BTreeMap::new(),
            asked: others.filter_map(|node| ask_for_term(node, outbound, rounds)).collect(),
        }
    }

    /// Waits until the terms confirm the position of `leader`; `None` if they do not.
    async fn confirm(mut self, leader: NodeId, read: pb::UnconfirmedRead) -> Option<pb::LogId> {
        self.known.insert(leader, read.position?.term);
        while !is_confirmed(&read, &self.known) {
            if let Ok(Some((node, term))) = self.asked.next().await? {
                self.known.insert(node, term);
            }
        }
        read.position
    }
}

/// The request outlives its round: a peer closes a connection on which many calls are cancelled.
fn ask_for_term(node: NodeId, outbound: &Outbound, rounds: u32) -> Option<JoinHandle<TermOf>> {
    if outbound.followers.get(node).term_requests
        >= IN_FLIGHT_PER_ROUND.saturating_mul(rounds).min(MOST_IN_FLIGHT)
    {
        return None;
    }
    outbound.followers.update(node, |voter| voter.term_requests += 1);
    let outbound = outbound.clone();
    Some(tokio::spawn(async move {
        let response = outbound.read_index(node, true).await;
        outbound.followers.update(node, |voter| voter.term_requests = voter.term_requests.saturating_sub(1));
        Some((node, response.ok()?.term?))
    }))
}

/// Whether a majority of each of the leader's voter sets has not moved to a later term than the leader's.
fn is_confirmed(read: &pb::UnconfirmedRead, terms: &BTreeMap<NodeId, u64>) -> bool {
    let Some(position) = read.position.filter(|_| !read.voters.is_empty()) else { return false };
    let confirms = |node: &NodeId| terms.get(node).is_some_and(|term| *term <= position.term);
    read.voters.iter().all(|set| is_majority(set.node_ids.iter(), confirms))
}

fn is_majority<'a>(set: impl ExactSizeIterator<Item = &'a NodeId>, counts: impl Fn(&NodeId) -> bool) -> bool {
    let half = set.len() / 2;
    set.filter(|node| counts(node)).count() > half
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether these terms confirm a position of term 5.
    fn confirms(voters: &[&[NodeId]], terms: &[(NodeId, u64)]) -> bool {
        let voters = voters.iter().map(|set| pb::VoterSet { node_ids: set.to_vec() }).collect();
        let read = pb::UnconfirmedRead { position: Some(pb::LogId { term: 5, index: 9 }), voters };
        is_confirmed(&read, &terms.iter().copied().collect())
    }

    #[test]
    fn a_voter_in_a_later_term_confirms_nothing() {
        assert!(confirms(&[&[1, 2, 3]], &[(1, 5), (2, 5)]));
        assert!(confirms(&[&[1, 2, 3]], &[(1, 5), (2, 4)]));
        assert!(!confirms(&[&[1, 2, 3]], &[(1, 5), (2, 6)]));
    }

    #[test]
    fn every_voter_set_of_the_leader_needs_a_majority() {
        let pair = [(1, 5), (2, 5)];
        assert!(!confirms(&[&[1, 3, 4]], &pair), "a learner does not count");
        assert!(!confirms(&[&[1, 2, 3, 4]], &pair));
        assert!(!confirms(&[&[1, 2, 3], &[1, 3, 4]], &pair));
        assert!(confirms(&[&[1, 2, 3], &[1, 3, 4]], &[(1, 5), (2, 5), (4, 5)]));
        assert!(!confirms(&[], &pair));
    }
}
