//! Lets the next block tell a follower what is committed.
//!
//! After each commit, openraft sends every follower a request without entries that says so: a *notice*. For blocks that come one at
//! a time, notices and their answers are half of all messages of Raft, and are sent just when the leader should answer its client.
//! The next request says the same. So a notice waits a moment for one, and is dropped if one comes.
//!
//! A follower then applies a block up to that moment later. No client waits for that: a linearizable read has heartbeats sent, which
//! say what is committed, and no notice waits while somebody needs the followers' signatures.

use std::{sync::Arc, time::Duration};

use futures::{Stream, StreamExt as _, stream::Fuse};
use openraft::raft::AppendEntriesRequest;

use super::{openraft_types::TypeConfig, replicated_state::ReplicatedState};

type Request = AppendEntriesRequest<TypeConfig>;

/// Decides how long a notice waits. Cheap to clone.
#[derive(Clone)]
pub(crate) struct CommitNotices {
    pub(crate) wait: Duration,
    pub(crate) state: Arc<dyn ReplicatedState>,
}

impl CommitNotices {
    /// The next request of a session that is to be sent. Heartbeats and probes have no entries either, but do not wait: their
    /// session has no further request.
    pub(crate) async fn next(
        &self,
        session: &mut Fuse<impl Stream<Item = Request> + Unpin>,
    ) -> Option<Request> {
        let request = session.next().await?;
        if !request.entries.is_empty() || self.state.is_awaited() {
            return Some(request);
        }
        let later = tokio::time::timeout(self.wait, session.next()).await;
        Some(later.ok().flatten().unwrap_or(request))
    }
}
