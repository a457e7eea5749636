//! Linearizable reads by Raft's ReadIndex: a round with a quorum gives a position, and any node that has applied it may
//! answer.
//!
//! Reads share [rounds](super::read_rounds). A quorum [confirms the leader](super::read_quorum) in every round; a lease is never
//! trusted (clocks may jump, and fast failover revokes leases early).

use openraft::{
    LinearizerOption, ReadPolicy,
    errors::{LinearizableReadError, RaftError},
};
use quorate_proto::peer::v1 as pb;
use tokio::{sync::watch, task::JoinHandle};

use crate::store::log::{LogId, next_index};

use super::{
    contact::Isolation,
    membership::NodeId,
    openraft_state_machine::Raft,
    openraft_types::from_raft_id,
    outbound::Outbound,
    peer_transport::PeerError,
    read_quorum,
    read_rounds::{self, OVERLAP, Reply},
};

/// Lets a read take a view of the state before its barrier ends. Only the barrier's result says whether that view may be used.
pub type Preview<'a> = &'a mut (dyn FnMut(PreviewStep) + Send);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PreviewStep {
    /// The applied state may include the position that will be confirmed. This is so when the read arrives, and on the leader again
    /// once it has applied its commit position.
    Take,
    /// The state is behind the position. A node may take long to catch up, and its reads should not keep old views in memory meanwhile.
    Discard,
}

/// Why there is no read position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This node does not lead, and the leader, if one is known, was not asked.
    #[error("this node does not lead; the leader is {}", leader.map_or_else(|| "unknown".to_owned(), |l| format!("node {l}")))]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The leader could not confirm that it still leads.
    #[error("leadership could not be confirmed by a quorum")]
    NoQuorum,
    /// This node is cut off, or too many others are down.
    #[error(transparent)]
    Isolated(#[from] Isolation),
    /// The leader could not be asked.
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error("consensus has stopped")]
    Stopped,
}

type Answer = Result<LogId, ReadError>;

type Round = read_rounds::Round<ReadError>;

pub(crate) type ReadRounds = read_rounds::ReadRounds<ReadError>;

impl ReadRounds {
    /// The reads that this node serves as the leader. They do not overlap, because each waits for the heartbeats in flight.
    pub(crate) fn of_leader(raft: &Raft) -> (Self, JoinHandle<()>) {
        let raft = raft.clone();
        Self::start(1, move |_| Box::pin(leader_round(raft.clone())))
    }

    /// The reads of this node's clients, whoever leads.
    pub(crate) fn of_member(
        own: NodeId,
        raft: &Raft,
        local: &Self,
        outbound: &Outbound,
    ) -> (Self, JoinHandle<()>) {
        let (raft, local, outbound) = (raft.clone(), local.clone(), outbound.clone());
        Self::start(OVERLAP, move |round| {
            Box::pin(member_round(own, raft.clone(), local.clone(), outbound.clone(), round))
        })
    }

    /// A position that everything acknowledged before this call is at or below.
    pub(crate) async fn ask(&self) -> Answer {
        confirmed(self.join(None).await.await.ok())
    }

    /// Obtains such a position, and waits until it is applied.
    pub(crate) async fn barrier(
        &self,
        mut applied: watch::Receiver<Option<LogId>>,
        mut preview: Option<Preview<'_>>,
    ) -> Answer {
        let wants_from = preview.is_some().then(|| next_index(*applied.borrow()));
        let mut tell = |step| {
            if let Some(preview) = &mut preview {
                preview(step);
            }
        };
        tell(PreviewStep::Take);
        let mut reply = self.join(wants_from).await.await.ok();
        if let Some(Reply::Unconfirmed(position, next)) = reply {
            tell(PreviewStep::Discard);
            // The position is committed, so it will be applied even if this node no longer leads.
            wait_until_applied(&mut applied, position).await?;
            tell(PreviewStep::Take);
            reply = next.await.ok();
        }
        let confirmed = confirmed(reply)?;
        if next_index(*applied.borrow()) <= confirmed.index {
            tell(PreviewStep::Discard);
            wait_until_applied(&mut applied, confirmed).await?;
        }
        Ok(confirmed)
    }
}

/// The result in the last reply to a read.
fn confirmed(reply: Option<Reply<ReadError>>) -> Answer {
    match reply {
        Some(Reply::Confirmed(position)) => Ok(position),
        Some(Reply::Failed(error)) => Err(error),
        Some(Reply::Unconfirmed(..)) | None => Err(ReadError::Stopped),
    }
}

async fn wait_until_applied(
    applied: &mut watch::Receiver<Option<LogId>>,
    position: LogId,
) -> Result<(), ReadError> {
    let reached = applied.wait_for(|applied| next_index(*applied) > position.index).await;
    reached.map(drop).map_err(|_| ReadError::Stopped)
}

/// One round of heartbeats of a node that believes it leads.
async fn leader_round(raft: Raft) -> Answer {
    let option = LinearizerOption::from(ReadPolicy::ReadIndex);
    match raft.get_read_log_id(option).await {
        Ok((read, _)) => Ok(from_raft_id(read.log_id())),
        Err(RaftError::Fatal(_)) => Err(ReadError::Stopped),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
            Err(ReadError::NotLeader { leader: forward.leader_id })
        }
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(ReadError::NoQuorum),
    }
}

/// One round of a node that leads, or knows no leader.
async fn own_round(
    own: NodeId,
    raft: &Raft,
    local: &ReadRounds,
    outbound: &Outbound,
    round: &mut Round,
) -> Answer {
    match read_quorum::on_leader(own, raft, outbound, round).await.map_err(|_| ReadError::NoQuorum)? {
        Some(position) => Ok(position),
        None => local.ask().await,
    }
}

/// One round of any node: its own if it leads, the leader's otherwise.
async fn member_round(
    own: NodeId,
    raft: Raft,
    local: ReadRounds,
    outbound: Outbound,
    round: &mut Round,
) -> Answer {
    let leader = match raft.current_leader().await {
        Some(leader) if leader != own => leader,
        _ => match own_round(own, &raft, &local, &outbound, round).await {
            Err(ReadError::NotLeader { leader: Some(leader) }) if leader != own => leader,
            other => return other,
        },
    };
    match read_quorum::on_follower(own, leader, &raft, &outbound, round.concurrent).await? {
        Some(pb::read_index_response::Result::ReadLogId(position)) => Ok(position.into()),
        Some(pb::read_index_response::Result::NotLeader(other)) => {
            Err(ReadError::NotLeader { leader: (other.leader != 0).then_some(other.leader) })
        }
        Some(pb::read_index_response::Result::Unconfirmed(_)) | None => {
            Err(PeerError::failed(leader, "a response without a confirmed position").into())
        }
    }
}
