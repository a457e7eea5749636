//! Changes of the voters and learners, and how far each node is. Which changes are made, and when, is decided elsewhere
//! ([`crate::membership`]); here they are safe: one at a time, through joint configurations where the voters change.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use openraft::{ChangeMembers, Instant as _, async_runtime::watch::WatchReceiver};

use super::{
    handle::{Consensus, MembershipError, membership_result},
    membership::{Member, NodeId},
    openraft_types::RaftLogId,
};

/// How far a node has followed the log of this leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Index of the last entry that is known to be on its disk; `None` = none yet.
    pub matched: Option<u64>,
    /// Index of the last entry that it has applied, as it last reported; `None` = its version does not report that.
    pub applied: Option<u64>,
    /// A counter that grows while log entries are reaching it, also in the middle of a large entry.
    pub received_bytes: u64,
    /// Time since it last answered; `None` = it never did.
    pub silence: Option<Duration>,
}

impl Progress {
    /// Index of the last entry that it has, and has applied as far as is known: from what is only on its disk it can
    /// neither sign nor answer.
    #[must_use]
    pub fn reached(&self) -> u64 {
        let matched = self.matched.unwrap_or(0);
        self.applied.map_or(matched, |applied| applied.min(matched))
    }
}

impl Consensus {
    /// How far the others are; empty unless this node leads.
    #[must_use]
    pub fn replication(&self) -> BTreeMap<NodeId, Progress> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let heard = metrics.heartbeat.as_ref();
        let progress = |(id, matched): (&NodeId, &Option<RaftLogId>)| {
            let heard = heard.and_then(|heard| heard.get(id)).and_then(Option::as_ref);
            let follower = self.follower(*id);
            let progress = Progress {
                matched: matched.as_ref().map(|id| id.index),
                applied: follower.applied,
                received_bytes: follower.received_bytes,
                silence: heard.map(|at| at.elapsed()),
            };
            (*id, progress)
        };
        metrics.replication.iter().flatten().map(progress).collect()
    }

    /// Hands leadership to `node`, if this node leads; otherwise nothing happens.
    ///
    /// # Errors
    /// [`MembershipError::Stopped`], or [`MembershipError::Refused`] if the node is deposed.
    pub async fn transfer_leadership(&self, node: NodeId) -> Result<(), MembershipError> {
        let allowed = self.condition().deposed.check_request(node);
        allowed.map_err(|refusal| MembershipError::Refused(refusal.to_string()))?;
        self.condition().candidacy.note_transfer();
        self.raft().trigger().transfer_leader(node).await.map_err(|_| MembershipError::Stopped)
    }

    /// Sets whether this node refuses to follow `node` and to vote for it.
    pub(crate) fn set_deposed(&self, node: NodeId, is_deposed: bool) {
        self.condition().deposed.set(node, is_deposed);
    }

    pub(crate) fn is_deposed(&self, node: NodeId) -> bool {
        self.condition().deposed.contains(node)
    }

    /// Whether this node stands for election when it hears no leader. It votes for others either way, takes over when a
    /// leader hands over to it, and stands after all if nobody else leads for several seconds.
    pub fn stand_for_election(&self, stands: bool) {
        self.condition().candidacy.set_drained(!stands);
    }

    /// Whether this node found that others should lead. It then stands for election as little as a drained one.
    pub fn set_unwell(&self, unwell: bool) {
        self.condition().candidacy.set_unwell(unwell);
    }

    /// Time since leadership was last transferred to this node or from it.
    #[must_use]
    pub fn since_transfer(&self) -> Duration {
        self.condition().candidacy.since_transfer()
    }

    /// Adds a node that receives the log and does not vote. Returns when the change is committed.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn add_learner(&self, node: NodeId, member: Member) -> Result<(), MembershipError> {
        membership_result(self.raft().add_learner(node, member, false).await)
    }

    /// Notes where a member is reached from now on. Returns when the change is committed. Peers prove who they are, so a
    /// wrong address makes no other node a member.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn readdress(&self, node: NodeId, member: Member) -> Result<(), MembershipError> {
        let nodes = ChangeMembers::SetNodes(BTreeMap::from([(node, member)]));
        membership_result(self.raft().change_membership(nodes, true).await)
    }

    /// Makes exactly these nodes voters; each must be a member. Nodes that stop voting get the log on, until they are
    /// [forgotten](Consensus::forget). Returns when the change is committed, through a joint configuration; a failure
    /// half-way leaves that in force, and [`Consensus::finish_change`] finishes it.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn change_voters(&self, voters: BTreeSet<NodeId>) -> Result<(), MembershipError> {
        membership_result(self.raft().change_membership(voters, true).await)
    }

    /// Finishes a change of voters that was left half-way; without one nothing happens but an entry in the log.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn finish_change(&self) -> Result<(), MembershipError> {
        let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
        membership_result(self.raft().change_membership(nothing, true).await)
    }

    /// Stops sending the log to a node that does not vote.
    ///
    /// # Errors
    /// See [`MembershipError`].
    pub async fn forget(&self, node: NodeId) -> Result<(), MembershipError> {
        let nodes = ChangeMembers::RemoveNodes(BTreeSet::from([node]));
        membership_result(self.raft().change_membership(nodes, true).await)
    }
}
