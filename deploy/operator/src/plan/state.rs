//! What the next step is decided from.

use std::collections::{BTreeMap, BTreeSet};

/// The id of a node.
pub(crate) type Id = u64;

#[derive(Debug, Clone, Default)]
pub(crate) struct Desired {
    pub(crate) members: usize,
    pub(crate) replace: BTreeSet<Id>,
    pub(crate) paused: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct Observed {
    /// Without those that are being deleted.
    pub(crate) volumes: BTreeMap<Id, Volume>,
    pub(crate) pods: BTreeMap<Id, Pod>,
    /// The one node that may become a member next.
    pub(crate) invitation: Option<Id>,
    /// `None` unless a leader answers whom a majority follows.
    pub(crate) raft: Option<Raft>,
    /// Those of the members that are not fenced.
    pub(crate) roots: Roots,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Volume {
    InUse,
    /// Its member showed another history.
    Fenced,
    /// Its member has left.
    Retired,
}

#[derive(Debug, Clone)]
pub(crate) struct Pod {
    pub(crate) uid: String,
    /// Whether it was made from the present specification.
    pub(crate) is_current: bool,
    pub(crate) phase: Phase,
    pub(crate) zone: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The node's process does not run: it has not started yet, or it crashed.
    Waiting,
    /// It ran when its machine last reported, and is not ready.
    Unready,
    Ready,
    Terminating,
    /// The kubelet ended it, and will not start it again.
    Ended,
}

/// What the leader says.
#[derive(Debug, Clone)]
pub(crate) struct Raft {
    pub(crate) epoch: u64,
    pub(crate) leader: Id,
    /// The change that it is carrying out.
    pub(crate) change: Option<String>,
    pub(crate) nodes: BTreeMap<Id, Node>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Node {
    pub(crate) role: Role,
    pub(crate) health: Health,
    /// Whether clients should reach it at another address than the recorded one.
    pub(crate) has_moved: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Invited,
    Learner,
    Voter,
    Leaving,
    Removed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    /// It has caught up, and its Pod is ready.
    Healthy,
    /// It is behind, or the leader and Kubernetes do not agree on it.
    Doubtful,
    /// The leader does not hear it, and its Pod is not ready. Or its Pod is stuck in Terminating, so it may stop at any time.
    Down,
    /// Down for so long that it is replaced.
    Dead,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Roots {
    Equal,
    Unknown,
    Different,
}

impl Raft {
    pub(crate) fn with_role(&self, role: Role) -> impl Iterator<Item = Id> {
        self.nodes.iter().filter(move |(_, node)| node.role == role).map(|(id, _)| *id)
    }

    pub(crate) fn role(&self, id: Id) -> Option<Role> {
        self.nodes.get(&id).map(|node| node.role)
    }

    pub(crate) fn is(&self, id: Id, health: Health) -> bool {
        self.nodes.get(&id).is_some_and(|node| node.health == health)
    }
}

pub(crate) const fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}
