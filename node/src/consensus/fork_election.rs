//! After a leader has equivocated, elects a node that has the committed block.
//!
//! Raft compares logs by their last ids, so a node with a forked block could win, commit that block and diverge. Vote messages
//! therefore state the sender's last committed entry and the hash of the last block up to it:
//!
//! * A candidate does not count the vote of a node that has committed a different block. To Raft, that is a lost message.
//! * A voter disregards the end of its log if the candidate has committed a different block there, and the equivocating leader
//!   sent all of it. Otherwise a longer forked log would prevent every election. [`super::fork_repair`] then replaces it.
//!
//! Among honest nodes, equal ids mean equal blocks, and neither rule applies. The statements need no proof, because a liar can
//! already withhold its vote, or claim a longer log.

use std::sync::Arc;

use quorate_proto::peer::v1 as pb;

use super::{block_guard::BlockGuard, commit_reports::CommitReports};
use crate::store::log::{LogId, LogStore, Payload, next_index};

/// Compares this node's blocks with those that others have committed. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ForkElection {
    pub(super) log: LogStore,
    pub(super) guard: Arc<dyn BlockGuard>,
    pub(super) commits: CommitReports,
}

impl ForkElection {
    /// What this node states in its vote messages.
    pub(super) fn committed_block(&self) -> Option<pb::CommittedBlock> {
        let block_at = |id: LogId| {
            let hash = self.guard.last_block(id)?.as_bytes().to_vec().into();
            Some(pb::CommittedBlock { log_id: Some(id.into()), hash })
        };
        // An entry that was passed to Raft may not be in the log yet.
        self.committed().and_then(block_at).or_else(|| self.log.bounds().known_committed().and_then(block_at))
    }

    /// Returns the entry that a peer has committed, if this node has it with a different block.
    pub(super) fn find_fork(&self, theirs: Option<&pb::CommittedBlock>) -> Option<LogId> {
        let theirs = theirs?;
        let id = LogId::from(theirs.log_id?);
        if self.guard.last_block(id)?.as_bytes().as_slice() == theirs.hash {
            return None;
        }
        self.guard.suspect_fork();
        Some(id)
    }

    /// On a voter: returns its last entry, if a candidate that has committed `theirs` need not have it.
    pub(super) fn disregarded_end(&self, theirs: Option<&pb::CommittedBlock>) -> Option<LogId> {
        let fork = self.find_fork(theirs)?;
        // A later term may have had an honest leader, which may have committed its entries with this node's acknowledgement.
        let last = self.log.bounds().last.filter(|last| last.term == fork.term)?;
        self.has_uncommitted_block(fork).then_some(last)
    }

    /// Whether an uncommitted block of the term of `fork` is at or before it. Only then is the leader of that term at fault: the
    /// blank entry of an honest leader can follow different blocks on different nodes.
    fn has_uncommitted_block(&self, fork: LogId) -> bool {
        (next_index(self.committed())..=fork.index)
            .rev()
            .map_while(|index| self.log.read(index, index.saturating_add(1), 0).ok()?.pop())
            .take_while(|entry| entry.id.term == fork.term)
            .any(|entry| matches!(entry.payload, Payload::Block(_)))
    }

    fn committed(&self) -> Option<LogId> {
        self.log.bounds().known_committed().max(self.commits.passed())
    }
}
