//! A leader whose process has ended is replaced at once, not after a lease and an election timeout.
//!
//! Its kernel closes its connections and refuses new ones. A follower that sees both ends its *own* lease, so that it would vote
//! for another node, and asks by pre-vote. Those who still hear the leader refuse, so one broken connection unseats nobody.
//! If the leader is heard again, its lease is restored ([`super::lease`]).
//! Safety does not depend on any of this: no lease is trusted for reads (`read_index`). A machine that is silent is left to the
//! timeouts.

use std::time::Duration;

use openraft::{async_runtime::watch::WatchReceiver as _, errors::Fatal, raft::TransferLeaderRequest};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{
    condition::Condition,
    membership::NodeId,
    openraft_state_machine::Raft,
    openraft_types::{RaftVoteOf, TypeConfig, from_raft_vote},
    outbound::Outbound,
    peer_transport::PeerError,
    settings::ConsensusConfig,
};

/// Calls to a leader that may be gone. The first ones can meet a connection or a port that is just being closed.
const PROBES: usize = 3;
/// How often each voter asks. In its first turn the others may not have noticed yet.
const ROUNDS: usize = 2;

struct Failover {
    raft: Raft,
    outbound: Outbound,
    condition: Condition,
    /// Voters notice at the same moment. They ask this long after each other, so that they do not split the vote.
    turn: Duration,
}

/// Looks after the leader whenever an append stream ends. The task ends when consensus does.
pub(crate) fn start(
    config: &ConsensusConfig,
    raft: &Raft,
    outbound: &Outbound,
    condition: &Condition,
) -> JoinHandle<()> {
    let turn = Duration::from_millis(config.heartbeat_ms) / 2;
    let this =
        Failover { raft: raft.clone(), outbound: outbound.clone(), condition: condition.clone(), turn };
    tokio::spawn(async move {
        loop {
            this.condition.contact.stream_ended().await;
            if this.replace_if_gone().await.is_err() {
                return;
            }
        }
    })
}

impl Failover {
    async fn replace_if_gone(&self) -> Result<(), Fatal<TypeConfig>> {
        let (vote, own) = (self.vote(), self.condition.node);
        let leader = from_raft_vote(&vote).node_id;
        let probed = Instant::now();
        if !vote.committed || leader == own || !self.is_gone(leader).await {
            return Ok(());
        }
        tracing::info!(leader, "the leader is deposed, or has closed its connections and takes no new ones");
        // A refused connection takes a round trip. Distant voters need that long to hear of each other's candidacy.
        let turn = self.turn.max(probed.elapsed());
        // To openraft, a transfer to any other node means just this: the lease has ended, if the vote is still the same.
        let end_lease = || {
            self.outbound.lease.revoke(from_raft_vote(&vote).term);
            self.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, leader, None))
        };
        end_lease().await?.ok();
        sleep(self.turn / 5).await;
        let heard = self.condition.contact.last_heard();
        for voter in self.voters_but(leader).repeat(ROUNDS) {
            if self.vote() != vote || self.condition.contact.last_heard() != heard {
                break;
            }
            // The leader's last message may have been on its way to Raft, and renewed it.
            end_lease().await?.ok();
            if voter == own && self.condition.candidacy.is_willing() {
                self.raft.trigger().elect(true).await?;
            }
            sleep(turn).await;
        }
        Ok(())
    }

    async fn is_gone(&self, leader: NodeId) -> bool {
        if self.condition.deposed.contains(leader) {
            return true;
        }
        for _ in 0..PROBES {
            match self.outbound.ask_room(leader).await {
                Err(PeerError::Unreachable { .. }) => return true,
                Err(PeerError::Failed { .. }) => {}
                Ok(_) | Err(PeerError::Timeout { .. }) => break,
            }
        }
        false
    }

    fn vote(&self) -> RaftVoteOf {
        self.raft.metrics().borrow_watched().vote
    }

    /// In the same order on every node.
    fn voters_but(&self, leader: NodeId) -> Vec<NodeId> {
        let members = self.raft.metrics().borrow_watched().membership_config.clone();
        members.voter_ids().filter(|voter| *voter != leader).collect()
    }
}
