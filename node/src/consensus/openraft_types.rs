//! The types that openraft is instantiated with, and their one mapping to those of the rest of the node.
//!
//! Nothing of openraft leaves `consensus/`: outside, a log id is [`LogId`], a vote is [`Vote`], an entry is
//! [`LogEntry`] and a membership is [`Membership`]. Log ids carry the term only (one leader per term).

use std::{
    fmt::{self, Display},
    io,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use openraft::{EntryPayload, alias, entry::RaftEntry, impls::leader_id_std, vote::RaftVote};
use tokio::sync::oneshot;

use crate::store::log::{LogEntry, LogId, Payload, Vote};

use super::{
    failure::Failure,
    membership::{Member, Membership, decode_membership, encode_membership},
    refusal::Malformed,
    replicated_state::Outcome,
};

/// A block as consensus sees it: its bytes, and who waits until they are in the log.
pub(crate) struct Block {
    pub(crate) bytes: Bytes,
    /// Told when the leader's log has taken the block; dropped when it has not. `None` in all other blocks.
    pub(crate) taken: Option<oneshot::Sender<()>>,
}

impl Block {
    /// Takes the bytes out, and notifies who waits for that.
    pub(crate) fn take(self) -> Bytes {
        if let Some(taken) = self.taken {
            // The waiting side may have given up.
            taken.send(()).ok();
        }
        self.bytes
    }
}

impl fmt::Debug for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "block of {} bytes", self.bytes.len())
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// What applying an entry gave: an outcome for a block, nothing for other entries; and how long it took.
#[derive(Clone)]
pub(crate) struct Applied(pub(crate) Option<Outcome>, pub(crate) Duration);

impl fmt::Debug for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "outcome" } else { "no outcome" })
    }
}

openraft::declare_raft_types!(
    /// The types openraft is instantiated with.
    pub(crate) TypeConfig:
        D = Block,
        R = Applied,
        NodeId = u64,
        Node = Member,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<u64, u64>,
);

pub(crate) type RaftLogId = alias::LogIdOf<TypeConfig>;
pub(crate) type RaftVoteOf = alias::VoteOf<TypeConfig>;
pub(crate) type RaftEntryOf = alias::EntryOf<TypeConfig>;
pub(crate) type RaftStored = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type RaftMembership = openraft::Membership<u64, Member>;

pub(crate) fn to_raft_id(id: LogId) -> RaftLogId {
    RaftLogId::new(id.term.into(), id.index)
}

pub(crate) fn from_raft_id(id: &RaftLogId) -> LogId {
    LogId { term: id.leader_id.term, index: id.index }
}

pub(crate) fn to_raft_vote(vote: Vote) -> RaftVoteOf {
    RaftVoteOf::from_leader_id(
        leader_id_std::LeaderId { term: vote.term, voted_for: vote.node_id },
        vote.committed,
    )
}

pub(crate) fn from_raft_vote(vote: &RaftVoteOf) -> Vote {
    let leader = vote.leader_id();
    Vote { term: leader.term, node_id: leader.voted_for, committed: vote.is_committed() }
}

/// An entry for openraft. Fails when a membership in it does not decode.
pub(crate) fn to_raft_entry(entry: LogEntry) -> Result<RaftEntryOf, Malformed> {
    let payload = match entry.payload {
        Payload::Blank => EntryPayload::Blank,
        Payload::Block(bytes) => EntryPayload::Normal(Block { bytes, taken: None }),
        Payload::Membership(bytes) => {
            EntryPayload::Membership(to_raft_membership(decode_membership(&bytes)?)?)
        }
    };
    Ok(RaftEntryOf::new(to_raft_id(entry.id), payload))
}

pub(crate) fn from_raft_entry(entry: RaftEntryOf) -> LogEntry {
    let id = from_raft_id(&entry.log_id);
    let payload = match entry.payload {
        EntryPayload::Blank => Payload::Blank,
        EntryPayload::Normal(block) => Payload::Block(block.take()),
        EntryPayload::Membership(membership) => {
            Payload::Membership(encode_membership(&from_raft_membership(&membership)))
        }
    };
    LogEntry { id, payload }
}

pub(crate) fn to_raft_membership(membership: Membership) -> Result<RaftMembership, Malformed> {
    if membership == Membership::default() {
        return Ok(RaftMembership::default());
    }
    RaftMembership::new(membership.configs, membership.members)
        .map_err(|error| Malformed(format!("membership: {error}")))
}

pub(crate) fn from_raft_membership(membership: &RaftMembership) -> Membership {
    Membership {
        configs: membership.get_joint_config().clone(),
        members: membership.nodes().map(|(id, member)| (*id, member.clone())).collect(),
    }
}

pub(crate) fn from_raft_stored(stored: &Arc<RaftStored>) -> Membership {
    from_raft_membership(stored.membership())
}

/// The first failure of one of this node's own stores, in its own words. Clones share it.
///
/// openraft gets it as an I/O error and stops; what it reports then wraps our description in its own. Operators see ours.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnFault(Arc<OnceLock<Failure>>);

impl OwnFault {
    /// Keeps the failure, unless there was one before, and makes of it what openraft wants.
    pub(crate) fn of(&self, failure: impl Into<Failure>) -> io::Error {
        let failure = failure.into();
        let error = io::Error::other(failure.clone());
        self.0.get_or_init(|| failure);
        error
    }

    pub(crate) fn get(&self) -> Option<&Failure> {
        self.0.get()
    }

    /// The failure; `other` when none was kept.
    pub(crate) fn or(&self, other: &impl Display) -> Failure {
        self.0.get().cloned().unwrap_or_else(|| Failure::lasting(other))
    }
}
