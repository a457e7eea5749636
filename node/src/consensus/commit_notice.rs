//! Tells a follower what is committed once in a while, not after every block.
//!
//! After each commit, openraft sends every follower a request without entries that says so: a *notice*. For blocks that come one at
//! a time, notices and their answers are half of all messages of Raft, and are sent just when the leader should answer its client.
//! So a notice waits a moment for the next block, and is dropped if one comes. Within such a moment, blocks only repeat what was
//! said last. A follower then applies several in one go, which takes it less time than to wake up for each.
//!
//! Contract: a follower learns of a commit at most two such moments late. No write or linearizable read waits for that: the read
//! has heartbeats sent, which say what is committed, and nothing is held back while somebody needs the followers' signatures.

use std::{sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, stream::Fuse};
use openraft::{EntryPayload, raft::AppendEntriesRequest};
use tokio::time::{Instant, timeout};

use super::{
    openraft_types::{RaftLogId, TypeConfig},
    replicated_state::ReplicatedState,
};

type Request = AppendEntriesRequest<TypeConfig>;

/// Decides when a follower is told what is committed. Each session has a clone.
#[derive(Clone)]
pub(crate) struct CommitNotices {
    wait: Duration,
    state: Arc<dyn ReplicatedState>,
    /// What the session said last, and since when.
    told: Option<(Option<RaftLogId>, Instant)>,
}

impl CommitNotices {
    pub(crate) fn new(wait: Duration, state: Arc<dyn ReplicatedState>) -> Self {
        Self { wait, state, told: None }
    }

    /// The next request of a session that is to be sent. Heartbeats and probes have no entries either, but do not wait: their
    /// session has no further request.
    pub(crate) async fn next(
        &mut self,
        session: &mut Fuse<impl Stream<Item = Request> + Unpin>,
    ) -> Option<Request> {
        let mut request = session.next().await?;
        if request.entries.is_empty() && !self.state.is_awaited() {
            request = timeout(self.wait, session.next()).await.ok().flatten().unwrap_or(request);
        }
        match self.told {
            Some((told, since)) if since.elapsed() < self.wait && self.may_repeat(&request) => {
                request.leader_commit = told;
            }
            _ => self.told = Some((request.leader_commit, Instant::now())),
        }
        Some(request)
    }

    /// openraft takes what a request says for said, so one may say less only if another follows: when its last entry is committed.
    fn may_repeat(&self, request: &Request) -> bool {
        let last = request.entries.last().map(|entry| entry.log_id);
        // A follower of a hardened cluster checks a configuration against the records that it has applied.
        let has_membership =
            request.entries.iter().any(|entry| matches!(entry.payload, EntryPayload::Membership(_)));
        last > request.leader_commit && !has_membership && !self.state.is_awaited()
    }
}
