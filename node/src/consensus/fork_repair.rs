//! Discards an uncommitted block that differs from the current leader's block for the same entry.
//!
//! Raft assumes that two entries with the same term and index are equal. A leader that equivocates breaks this assumption, and
//! its successor would commit a different block on each follower. So a follower compares the uncommitted entries of earlier terms
//! with those of its leader, which also states the hash of the last block before the entries that it sends.
//!
//! The leader has every committed entry. An entry that differs from the leader's is therefore not committed, and neither is any
//! later one. Among honest nodes there is never a difference.

use openraft::raft::{AppendEntriesRequest, AppendError};
use quorate_proto::peer::v1 as pb;

use super::{
    block_guard::BlockGuard,
    codec::CheckedAppend,
    openraft_state_machine::Raft,
    openraft_types::{to_raft_id, to_raft_vote},
    refusal::Refusal,
};
use crate::store::log::{LogEntry, LogId, LogStore, Payload, Vote, next_index};

/// On the leader: states the last block before the entries of a request, if they follow an entry of an earlier term.
pub(super) fn add_block_hash(request: &mut pb::AppendRequest, guard: &dyn BlockGuard) {
    let term = request.vote.map_or(0, |vote| vote.term);
    let prev = request.prev_log_id.filter(|prev| prev.term < term);
    if let Some(hash) = prev.and_then(|prev| guard.last_block(prev.into())) {
        request.prev_block_hash = hash.as_bytes().to_vec().into();
    }
}

/// On a follower: returns the first entry after `committed` at which its log provably differs from the leader's.
pub(super) fn first_fork(
    request: &CheckedAppend,
    prev_block_hash: &[u8],
    committed: Option<LogId>,
    log: &LogStore,
    guard: &dyn BlockGuard,
) -> Result<Option<LogId>, Refusal> {
    let is_replaceable = |id: &LogId| {
        id.term < request.vote.term && id.index >= next_index(committed) && log.id_at(id.index) == Some(*id)
    };
    if let Some(prev) = request.prev.filter(|prev| !prev_block_hash.is_empty() && is_replaceable(prev))
        && guard.last_block(prev).is_some_and(|own| own.as_bytes() != prev_block_hash)
    {
        return Ok(Some(prev));
    }
    for theirs in request.entries.iter().filter(|entry| is_replaceable(&entry.id)) {
        let own = log.read(theirs.id.index, next_index(Some(theirs.id)), 0);
        let own = own.map_err(|fault| Refusal::Fault(fault.to_string()))?;
        if own.first().is_some_and(|own| own.id == theirs.id && block_of(own) != block_of(theirs)) {
            return Ok(Some(theirs.id));
        }
    }
    Ok(None)
}

/// Other entries are not compared, because each node encodes a membership itself.
fn block_of(entry: &LogEntry) -> Option<&[u8]> {
    match &entry.payload {
        Payload::Block(block) => Some(block),
        Payload::Blank | Payload::Membership(_) => None,
    }
}

/// Truncates the log from `fork` on, in the name of `leader`.
pub(super) async fn discard(raft: &Raft, leader: Vote, fork: LogId) -> Result<(), Refusal> {
    tracing::warn!(entry = %fork, "discarding an uncommitted block that differs from the leader's");
    // Raft truncates its log at a conflict, and an entry of the leader's term at this index is one.
    let conflicting = AppendEntriesRequest {
        vote: to_raft_vote(leader),
        prev_log_id: Some(to_raft_id(LogId { term: leader.term, index: fork.index })),
        entries: Vec::new(),
        leader_commit: None,
    };
    match raft.append_entries(conflicting).await.map_err(|_| Refusal::Stopped)? {
        // After a higher vote, Raft rejects the leader's request too.
        Err(AppendError::Conflict { .. } | AppendError::HigherVote(_)) => Ok(()),
        Ok(_) => Err(Refusal::Block(format!("entry {fork} differs here, and is committed").into())),
    }
}
