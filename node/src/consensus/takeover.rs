//! A follower asks its leader for leadership, on behalf of an administrator who may be unable to reach the leader.
//!
//! The leader cannot verify that an administrator asked, so a node can ask only for itself, and only rarely. Raft already
//! allows a dishonest voter more: it can start an election at any time.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use openraft::{ServerState, async_runtime::watch::WatchReceiver as _};
use quorate_proto::peer::v1 as pb;
use tokio::time::Instant;

use super::{
    membership::NodeId, openraft_state_machine::Raft, openraft_types::from_raft_vote, outbound::Outbound,
    peer_transport::PeerError, refusal::Refusal,
};
use crate::{store::log::LogId, sync::lock};

/// The shortest time between two granted requests, each of which pauses writes.
const MIN_INTERVAL: Duration = Duration::from_secs(10);

/// The most entries that the follower may still have to apply.
const MAX_LAG: u64 = 100;

/// Asks the leader to transfer leadership to this node.
pub(super) async fn request(
    outbound: &Outbound,
    own: NodeId,
    leader: NodeId,
    applied: Option<LogId>,
) -> Result<(), PeerError> {
    let request = pb::TransferLeaderRequest {
        envelope: Some(outbound.envelopes.to(leader)),
        from_leader: outbound.log.bounds().vote.map(Into::into),
        to_node_id: own,
        last_log_id: applied.map(Into::into),
    };
    let response = outbound.transport.transfer_leader(leader, request);
    outbound.ask(leader, outbound.timeouts.transfer, response, |response| response.envelope.as_ref()).await?;
    Ok(())
}

/// When this node last granted a request. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Takeovers(Arc<Mutex<Option<Instant>>>);

impl Takeovers {
    /// Starts the transfer that `peer` asks for.
    pub(super) async fn grant(
        &self,
        raft: &Raft,
        peer: NodeId,
        request: &pb::TransferLeaderRequest,
    ) -> Result<(), Refusal> {
        self.admit(raft, peer, request).map_err(Refusal::Takeover)?;
        tracing::warn!(to = peer, "transferring leadership: that node asked for it");
        raft.trigger().transfer_leader(peer).await.map_err(|_| Refusal::Stopped)
    }

    fn admit(
        &self,
        raft: &Raft,
        peer: NodeId,
        request: &pb::TransferLeaderRequest,
    ) -> Result<(), &'static str> {
        let metrics = raft.metrics().borrow_watched().clone();
        if metrics.state != ServerState::Leader
            || request.from_leader != Some(from_raft_vote(&metrics.vote).into())
        {
            return Err("this node does not lead in that term");
        }
        if request.to_node_id != peer || !metrics.membership_config.voter_ids().any(|voter| voter == peer) {
            return Err("only a voter can ask, and only for itself");
        }
        let matched = metrics.replication.as_ref().and_then(|all| Some(all.get(&peer)?.as_ref()?.index));
        let reached = matched.min(request.last_log_id.map(|applied| applied.index));
        if reached.map(|index| index.saturating_add(MAX_LAG)) < metrics.last_log_index {
            return Err("the node has not caught up");
        }
        let mut granted = lock(&self.0);
        if granted.is_some_and(|at| at.elapsed() < MIN_INTERVAL) {
            return Err("another request was granted a moment ago");
        }
        *granted = Some(Instant::now());
        Ok(())
    }
}
