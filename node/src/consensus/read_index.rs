//! Linearizable reads by Raft's ReadIndex: a round with a quorum gives a position, and any node that has applied it may
//! answer.
//!
//! A round that starts after a read arrived serves that read, and a thousand that arrived with it: callers
//! wait in a queue, one round runs at a time, and each round takes everybody who is waiting. A quorum
//! [confirms the leader](super::read_quorum) in every round; a lease is never trusted (clocks may jump, and
//! fast failover revokes leases early).

use futures::future::BoxFuture;
use openraft::{
    LinearizerOption, ReadPolicy,
    errors::{LinearizableReadError, RaftError},
};
use quorate_proto::peer::v1 as pb;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinHandle,
};

use crate::store::log::LogId;

use super::{
    contact::Isolation, membership::NodeId, openraft_state_machine::Raft, openraft_types::from_raft_id,
    outbound::Outbound, peer_transport::PeerError, read_quorum,
};

/// Reads that wait for a round, at most; more wait to be queued.
const QUEUE: usize = 4096;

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

/// A queue of reads, served in rounds.
#[derive(Clone, Debug)]
pub(crate) struct ReadRounds {
    queue: mpsc::Sender<oneshot::Sender<Answer>>,
}

impl ReadRounds {
    /// The reads that this node serves as the leader.
    pub(crate) fn of_leader(raft: &Raft) -> (Self, JoinHandle<()>) {
        let raft = raft.clone();
        Self::start(move || Box::pin(leader_round(raft.clone())))
    }

    /// The reads of this node's clients, whoever leads.
    pub(crate) fn of_member(
        own: NodeId,
        raft: &Raft,
        local: &Self,
        outbound: &Outbound,
    ) -> (Self, JoinHandle<()>) {
        let (raft, local, outbound) = (raft.clone(), local.clone(), outbound.clone());
        Self::start(move || Box::pin(member_round(own, raft.clone(), local.clone(), outbound.clone())))
    }

    /// Serves reads with `round`; the task ends when all handles are dropped.
    fn start(round: impl Fn() -> BoxFuture<'static, Answer> + Send + 'static) -> (Self, JoinHandle<()>) {
        let (queue, mut waiting) = mpsc::channel::<oneshot::Sender<Answer>>(QUEUE);
        let task = tokio::spawn(async move {
            let mut readers = Vec::new();
            while waiting.recv_many(&mut readers, QUEUE).await > 0 {
                let answer = round().await;
                for reader in readers.drain(..) {
                    // The reader may have given up.
                    reader.send(answer.clone()).ok();
                }
            }
        });
        (Self { queue }, task)
    }

    /// A position that everything acknowledged before this call is at or below.
    pub(crate) async fn ask(&self) -> Answer {
        let (reader, answer) = oneshot::channel();
        self.queue.send(reader).await.map_err(|_| ReadError::Stopped)?;
        answer.await.map_err(|_| ReadError::Stopped)?
    }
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
async fn own_round(own: NodeId, raft: &Raft, local: &ReadRounds, outbound: &Outbound) -> Answer {
    match read_quorum::on_leader(own, raft, outbound).await.map_err(|_| ReadError::NoQuorum)? {
        Some(position) => Ok(position),
        None => local.ask().await,
    }
}

/// One round of any node: its own if it leads, the leader's otherwise.
async fn member_round(own: NodeId, raft: Raft, local: ReadRounds, outbound: Outbound) -> Answer {
    let leader = match raft.current_leader().await {
        Some(leader) if leader != own => leader,
        _ => match own_round(own, &raft, &local, &outbound).await {
            Err(ReadError::NotLeader { leader: Some(leader) }) if leader != own => leader,
            other => return other,
        },
    };
    match read_quorum::on_follower(own, leader, &raft, &outbound).await? {
        Some(pb::read_index_response::Result::ReadLogId(position)) => Ok(position.into()),
        Some(pb::read_index_response::Result::NotLeader(other)) => {
            Err(ReadError::NotLeader { leader: (other.leader != 0).then_some(other.leader) })
        }
        Some(pb::read_index_response::Result::Unconfirmed(_)) | None => {
            Err(PeerError::failed(leader, "a response without a confirmed position").into())
        }
    }
}
