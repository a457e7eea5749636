//! [`Consensus`]: the handle by which the rest of the node uses consensus, and how it is started.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    async_runtime::watch::WatchReceiver as _,
    errors::{ClientWriteError, ForwardReason, ForwardToLeader, InitializeError, RaftError},
    impls::ProgressResponder,
};
use tokio::{
    sync::{oneshot, watch},
    task::AbortHandle,
};

use super::{
    block_guard::BlockGuard,
    commit_notice::CommitNotices,
    condition::Condition,
    contact::Isolation,
    envelope::Envelopes,
    failover,
    fork_election::ForkElection,
    inbound::Inbound,
    lease::Lease,
    maintenance,
    membership::{Member, NodeId},
    openraft_log::RaftLog,
    openraft_state_machine::{Raft, RaftMachine},
    openraft_types::{Applied, Block, OwnFault, TypeConfig},
    outbound::{Follower, Followers, Outbound},
    peer_transport::{PeerError, PeerTransport, RaftHandler},
    probe::{self, Probe},
    read_index::{Preview, ReadError, ReadRounds},
    replicated_state::{Outcome, ReplicatedState},
    retention::Retention,
    settings::ConsensusConfig,
    snapshot_current::CurrentSnapshot,
    snapshot_receive::SnapshotReceiver,
    status::{self, Status},
    takeover,
};
use crate::{
    activity::Transfers,
    headroom::CommitTimes,
    health::Vitals,
    store::{
        faults::StoreFault,
        log::{LogFault, LogId, LogStore, next_index},
    },
    throttle::Load,
};

/// Why consensus does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("consensus settings: {0}")]
    Settings(String),
    /// The state store failed.
    #[error(transparent)]
    Store(#[from] StoreFault),
    /// The log failed.
    #[error(transparent)]
    Log(#[from] LogFault),
    /// The log and the state do not fit together, or could not be read.
    #[error("recovery failed: {0}")]
    Recovery(super::Failure),
}

/// Why a block was not committed by this call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// It was not put into the log, and never will be by this call.
    #[error("this node does not lead in that term")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// It is in some log; whether it will be committed is not known.
    #[error("the outcome is unknown: leadership changed while the block was on its way")]
    OutcomeUnknown,
    /// Consensus has stopped before it took the block.
    #[error("consensus has stopped")]
    Stopped,
}

/// Why a membership was not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error("this node is already part of a cluster")]
    AlreadyInitialized,
    #[error("the membership cannot be changed like that now: {0}")]
    Refused(String),
    #[error("this node does not lead")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    #[error("consensus has stopped")]
    Stopped,
}

/// A submitted block whose outcome is not known yet.
#[derive(Debug)]
pub struct Proposal {
    result: oneshot::Receiver<openraft::raft::ClientWriteResult<TypeConfig>>,
    submitted: tokio::time::Instant,
    commit_times: CommitTimes,
}

impl Proposal {
    /// Waits until the block is committed and applied here, or can no longer be by this leader. There is no
    /// time limit: a leader cut off from its peers keeps its blocks. Giving up means "unknown".
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn outcome(self) -> Result<Outcome, ProposeError> {
        self.timed_outcome().await.map(|(outcome, _)| outcome)
    }

    /// The same, and how much of the time went into applying the block.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn timed_outcome(self) -> Result<(Outcome, Duration), ProposeError> {
        match self.result.await {
            Ok(Ok(done)) => {
                let Applied(outcome, took) = done.data;
                self.commit_times.record(self.submitted.elapsed());
                Ok((outcome.ok_or(ProposeError::OutcomeUnknown)?, took))
            }
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                Err(ProposeError::NotLeader { leader: forward.leader_id })
            }
            // Discarded, or the answer was lost with the core: it may be in another log.
            Ok(Err(_)) | Err(_) => Err(ProposeError::OutcomeUnknown),
        }
    }
}

struct Inner {
    raft: Raft,
    /// Pause before a block is offered again to a log that takes nothing at the moment.
    offer_again: Duration,
    log: LogStore,
    inbound: Inbound,
    outbound: Outbound,
    member_reads: ReadRounds,
    commit_times: CommitTimes,
    status: watch::Receiver<Status>,
    applied: watch::Receiver<Option<LogId>>,
    tasks: Vec<AbortHandle>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}

/// The running consensus of one node. Clones share it; [`Consensus::shutdown`] ends it.
#[derive(Clone)]
pub struct Consensus {
    inner: Arc<Inner>,
}

impl std::fmt::Debug for Consensus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consensus").field("status", &*self.inner.status.borrow()).finish_non_exhaustive()
    }
}

impl Consensus {
    /// Starts consensus on an opened log and state. The log was checked against its floor by `open`; here the
    /// committed entries that the state lacks are applied before anything else happens.
    ///
    /// # Errors
    /// See [`StartError`]; nothing runs then.
    pub async fn start(
        config: &ConsensusConfig,
        log: LogStore,
        state: Arc<dyn ReplicatedState>,
        transport: Arc<dyn PeerTransport>,
        guard: Arc<dyn BlockGuard>,
    ) -> Result<Self, StartError> {
        let raft_config = config.raft().map_err(|e| StartError::Settings(e.to_string()))?;
        let durable = state.applied()?;
        log.limit_purge(next_index(durable.last));
        let (applied_sender, applied) = watch::channel(durable.last);
        let fault = OwnFault::default();
        let snapshot = current_snapshot(config, &log, &state);
        let machine = RaftMachine::new(
            Arc::clone(&state),
            snapshot.clone(),
            log.clone(),
            Arc::new(applied_sender),
            fault.clone(),
        );
        let machine = machine.map_err(|e| StartError::Recovery(e.into()))?;
        let condition = Condition::new(config);
        let outbound = outbound(config, transport, &log, &state, &guard, &condition);
        let raft_log = RaftLog::new(log.clone(), config.max_append_bytes, fault.clone());
        let appends = raft_log.appends.clone();
        let raft = Raft::new(config.node_id, raft_config, outbound.clone(), raft_log, machine).await;
        let raft = raft.map_err(|e| StartError::Recovery(fault.or(&e)))?;
        let (status, stopped, follow) = status::follow(&raft, &log, fault, condition.clone(), appends);
        let failover = failover::start(config, &raft, &outbound, &condition);
        let (leader_reads, lead) = ReadRounds::of_leader(&raft);
        let (member_reads, read) = ReadRounds::of_member(config.node_id, &raft, &leader_reads, &outbound);
        let snapshots = SnapshotReceiver {
            raft: raft.clone(),
            log: log.clone(),
            state,
            envelopes: outbound.envelopes.clone(),
            idle: outbound.timeouts.snapshot_idle,
            transfers: outbound.transfers.clone(),
            incoming: Arc::default(),
        };
        let (commit_times, receiver) = (snapshot.commit_times(), snapshots.clone());
        let maintain =
            maintenance::start(config, raft.clone(), log.clone(), applied.clone(), snapshot, receiver);
        let purge =
            maintenance::start_purging(config.clone(), raft.clone(), log.clone(), outbound.retention.clone());
        let inbound = Inbound {
            raft: raft.clone(),
            log: log.clone(),
            guard,
            forks: outbound.forks.clone(),
            envelopes: outbound.envelopes.clone(),
            leader_reads,
            snapshots,
            applied: applied.clone(),
            stopped,
            condition,
            lease: outbound.lease.clone(),
            refused_term: Arc::default(),
        };
        let tasks =
            [follow, failover, maintain, purge, lead, read].iter().map(|task| task.abort_handle()).collect();
        let offer_again = Duration::from_millis((config.heartbeat_ms / 4).max(1));
        let inner = Inner {
            raft,
            offer_again,
            log,
            inbound,
            outbound,
            member_reads,
            commit_times,
            status,
            applied,
            tasks,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(super) fn follower(&self, node: NodeId) -> Follower {
        self.inner.outbound.followers.get(node)
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.inner.raft
    }

    /// Makes a new cluster of these voters. Called once, on one member or on all with the same members.
    ///
    /// # Errors
    /// [`MembershipError::AlreadyInitialized`] when this node has a log or voted.
    pub async fn initialize(&self, members: BTreeMap<NodeId, Member>) -> Result<(), MembershipError> {
        match self.inner.raft.initialize(members).await {
            Ok(()) => Ok(()),
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {
                Err(MembershipError::AlreadyInitialized)
            }
            Err(RaftError::APIError(error)) => Err(MembershipError::Refused(error.to_string())),
            Err(RaftError::Fatal(_)) => Err(MembershipError::Stopped),
        }
    }

    /// Puts a block into the log of this node, if it leads in `term` (the term its proposer signed). Returns
    /// when the log has taken it, so that a block that builds on it can be submitted; several may be in flight
    /// at once.
    ///
    /// A leader that has not heard from a majority for a while accepts nothing. The block is then offered again
    /// for as long as this node leads in that term; there is no time limit.
    ///
    /// # Errors
    /// [`ProposeError::NotLeader`]: it is not in the log, and never will be by this call. The others as they say.
    pub async fn submit(&self, term: u64, block: Bytes) -> Result<Proposal, ProposeError> {
        loop {
            let submitted = tokio::time::Instant::now();
            let (responder, result) = ProgressResponder::complete_only();
            let (taken, waiting) = oneshot::channel();
            let block = Block { bytes: block.clone(), taken: Some(taken) };
            let write = self.inner.raft.write(block).responder(responder).with_leader(term);
            write.await.map_err(|_| ProposeError::Stopped)?;
            if waiting.await.is_ok() {
                return Ok(Proposal { result, submitted, commit_times: self.inner.commit_times.clone() });
            }
            // Refused, or the core has stopped: then the answer never comes.
            match result.await {
                Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                    if forward.reason != ForwardReason::LeaseExpired {
                        return Err(ProposeError::NotLeader { leader: forward.leader_id });
                    }
                }
                _ => return Err(ProposeError::OutcomeUnknown),
            }
            tokio::time::sleep(self.inner.offer_again).await;
        }
    }

    /// [`Consensus::submit`] and [`Proposal::outcome`] in one.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn propose(&self, term: u64, block: Bytes) -> Result<Outcome, ProposeError> {
        self.submit(term, block).await?.outcome().await
    }

    /// The state of consensus; a new value at each change.
    #[must_use]
    pub fn status(&self) -> watch::Receiver<Status> {
        self.inner.status.clone()
    }

    /// The last entry applied by this process; updated before its proposer gets the outcome.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Option<LogId>> {
        self.inner.applied.clone()
    }

    /// The log store, for durable records and status.
    #[must_use]
    pub fn log(&self) -> &LogStore {
        &self.inner.log
    }

    /// Waits until a read of the local state sees everything acknowledged, by any node, before this call.
    /// Gives the position that was waited for. Works on every member; has no time limit of its own once the
    /// position is known, but ends when this node is isolated.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read_barrier(&self) -> Result<LogId, ReadError> {
        self.read_barrier_with(None).await
    }

    /// The same, for a read that prepares its response meanwhile.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read_barrier_with(&self, preview: Option<Preview<'_>>) -> Result<LogId, ReadError> {
        tokio::select! {
            biased;
            isolation = self.isolated() => Err(isolation.into()),
            reached = self.inner.member_reads.barrier(self.applied(), preview) => reached,
        }
    }

    /// On the leader, tells the followers now what is committed, in case a commit notice is being held back.
    pub fn announce_commit(&self) {
        let raft = self.inner.raft.clone();
        // It fails only if consensus has stopped.
        tokio::spawn(async move { raft.trigger().heartbeat().await.ok() });
    }

    /// Completes when this node is isolated, at once if it is: then nothing can be agreed on here.
    pub async fn isolated(&self) -> Isolation {
        self.condition().isolated().await
    }

    /// Tells other nodes this node's condition, when they ask. Before this is called it has no room to lead.
    pub fn watch_condition(&self, vitals: Vitals) {
        self.condition().vitals.get_or_init(|| vitals);
    }

    /// The longest time for which this node held up a write since this was last asked.
    #[must_use]
    pub fn take_longest_delay(&self) -> Duration {
        self.condition().longest_delay.take()
    }

    /// The highest index that a leader expected in this node's log in vain, since this was last asked.
    pub(crate) fn take_conflict(&self) -> Option<u64> {
        Some(self.condition().conflict.swap(0, Ordering::Relaxed)).filter(|index| *index > 0)
    }

    /// Asks the leader to transfer leadership to this node, and returns when it has agreed.
    pub(crate) async fn request_leadership(&self, leader: NodeId) -> Result<(), PeerError> {
        let applied = *self.inner.applied.borrow();
        takeover::request(&self.inner.outbound, self.condition().node, leader, applied).await
    }

    /// The voters other than this node.
    pub(crate) fn other_voters(&self) -> Vec<NodeId> {
        let membership = &self.inner.status.borrow().membership;
        let others = membership.members.keys().copied().filter(|node| *node != self.condition().node);
        others.filter(|node| membership.is_voter(*node)).collect()
    }

    /// Asks the other voters for their condition, and returns the responses that arrive in time.
    pub async fn ask_voters(&self) -> Vec<Probe> {
        probe::all(&self.inner.outbound, self.other_voters()).await
    }

    /// Flushes the state and purges the log, now rather than when it is due.
    ///
    /// # Errors
    /// [`MembershipError::Stopped`].
    pub async fn flush(&self) -> Result<(), MembershipError> {
        self.inner.raft.trigger().snapshot().await.map_err(|_| MembershipError::Stopped)
    }

    /// Has a new snapshot take the place of the current one, and removes what is left of received ones. It does not if
    /// somebody uses them, or if no majority signs the new one.
    ///
    /// # Errors
    /// [`MembershipError::Stopped`].
    pub async fn renew_snapshot(&self) -> Result<(), MembershipError> {
        self.flush().await?;
        self.inner.inbound.snapshots.discard().await;
        Ok(())
    }

    /// Purges the log up to the entry `index`, also what is kept for followers that are slightly behind, as far as the
    /// current snapshot allows. A follower that is receiving those entries gets a grace period. Does not wait for the purge.
    pub fn purge(&self, index: u64) {
        self.inner.outbound.retention.demand(index.saturating_add(1));
    }

    /// Ends consensus in good order: nothing is proposed, acknowledged or applied afterwards.
    pub async fn shutdown(&self) {
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::error!(%error, "consensus did not end in good order");
        }
        // Otherwise the status of a former leader could go on saying that it leads.
        self.inner.inbound.stopped.clone().wait().await;
        self.inner.tasks.iter().for_each(AbortHandle::abort);
    }

    /// Waits until consensus has stopped; gives the fault, or `None` after a shutdown.
    pub async fn stopped(&self) -> Option<String> {
        self.inner.inbound.stopped.clone().wait().await;
        self.inner.status.borrow().fault.clone()
    }

    pub(super) fn condition(&self) -> &Condition {
        &self.inner.inbound.condition
    }

    /// Answers the Raft messages of other nodes.
    #[must_use]
    pub fn inbound(&self) -> &dyn RaftHandler {
        &self.inner.inbound
    }

    /// Time since this node last heard from a leader. On the leader: zero, or the time since a majority last answered
    /// it, if that is too long for it to take writes.
    #[must_use]
    pub fn leader_silence(&self) -> Duration {
        let metrics = self.inner.raft.metrics();
        self.condition().leader_silence(&metrics.borrow_watched())
    }

    /// The snapshots in flight, from and to this node.
    #[must_use]
    pub fn transfers(&self) -> Transfers {
        self.inner.outbound.transfers.clone()
    }
}

fn outbound(
    config: &ConsensusConfig,
    transport: Arc<dyn PeerTransport>,
    log: &LogStore,
    state: &Arc<dyn ReplicatedState>,
    guard: &Arc<dyn BlockGuard>,
    condition: &Condition,
) -> Outbound {
    Outbound {
        transport,
        envelopes: Envelopes::new(config.cluster_id, config.node_id),
        timeouts: config.timeouts(),
        snapshot_chunk_bytes: config.snapshot_chunk_bytes.max(1),
        transfers: Transfers::default(),
        followers: Followers::default(),
        log: log.clone(),
        guard: Arc::clone(guard),
        forks: ForkElection {
            log: log.clone(),
            guard: Arc::clone(guard),
            commits: condition.commits.clone(),
        },
        retention: Retention::default(),
        deposed: condition.deposed.clone(),
        lease: Lease::new(condition.contact.clone(), Duration::from_millis(config.election_max_ms)),
        notices: CommitNotices::new(config.commit_notice_wait, Arc::clone(state)),
    }
}

fn current_snapshot(
    config: &ConsensusConfig,
    log: &LogStore,
    state: &Arc<dyn ReplicatedState>,
) -> CurrentSnapshot {
    let written = log.clone();
    let load = Load::new(move || written.appended_bytes());
    CurrentSnapshot::new(Arc::clone(state), config.snapshot, load, |index| log.weight_from(index))
}

pub(super) fn membership_result<T>(
    result: Result<T, RaftError<TypeConfig, ClientWriteError<TypeConfig>>>,
) -> Result<(), MembershipError> {
    match result {
        Ok(_) => Ok(()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(ForwardToLeader {
            leader_id, ..
        }))) => Err(MembershipError::NotLeader { leader: leader_id }),
        Err(RaftError::APIError(error)) => Err(MembershipError::Refused(error.to_string())),
        Err(RaftError::Fatal(_)) => Err(MembershipError::Stopped),
    }
}
