//! Calls to other nodes: each has its time limit, and an answer counts only if it comes from the node that was asked.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use openraft::errors::{NetworkError, RPCError, Unreachable};
use quorate_proto::peer::v1 as pb;

use crate::{
    activity::Transfers,
    store::log::{LogId, LogStore},
    sync::lock,
};

use super::{
    block_guard::BlockGuard,
    commit_notice::CommitNotices,
    deposition::Deposed,
    envelope::Envelopes,
    fork_election::ForkElection,
    lease::Lease,
    membership::NodeId,
    openraft_types::TypeConfig,
    peer_transport::{PeerAnswer, PeerError, PeerTransport, checked_answer},
    retention::Retention,
    settings::Timeouts,
};

/// What calls to other nodes need. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Outbound {
    pub(crate) transport: Arc<dyn PeerTransport>,
    pub(crate) envelopes: Envelopes,
    pub(crate) timeouts: Timeouts,
    pub(crate) snapshot_chunk_bytes: usize,
    /// Where snapshots in flight are shown.
    pub(crate) transfers: Transfers,
    pub(crate) followers: Followers,
    pub(crate) log: LogStore,
    pub(crate) guard: Arc<dyn BlockGuard>,
    pub(crate) forks: ForkElection,
    pub(crate) retention: Retention,
    pub(crate) lease: Lease,
    pub(crate) deposed: Deposed,
    pub(crate) notices: CommitNotices,
}

/// What the append streams have learned about each follower. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Followers(Arc<Mutex<BTreeMap<NodeId, Follower>>>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Follower {
    /// Index of the last entry that it has applied, as it last reported.
    pub(crate) applied: Option<u64>,
    pub(crate) received_bytes: u64,
    /// Transfers that reached it and then failed, since it last accepted entries.
    pub(crate) failed_transfers: u32,
    /// Requests for its term that are in flight.
    pub(crate) term_requests: u32,
}

impl Followers {
    pub(crate) fn update(&self, node: NodeId, change: impl FnOnce(&mut Follower)) {
        change(lock(&self.0).entry(node).or_default());
    }

    pub(crate) fn get(&self, node: NodeId) -> Follower {
        lock(&self.0).get(&node).copied().unwrap_or_default()
    }
}

/// What a voter says of its condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterState {
    /// Whether it would take writes if it led, and is willing to.
    pub has_room: bool,
    /// Its last entry.
    pub last: Option<LogId>,
    /// For how long it held up writes lately, at worst. `None`: its version does not tell.
    pub delay: Option<Duration>,
    /// Its clock when it answered, microseconds since the Unix epoch. `None`: as above.
    pub clock_us: Option<u64>,
    /// The time within which it reaches a majority without the leader. `None`: it reaches none, or as above.
    pub quorum_round_trip: Option<Duration>,
    /// Whether it reports that its certified sizes keep up with what it applies.
    pub is_certifying: bool,
}

impl Outbound {
    /// The answer of `node`, if it comes within `limit` and from there.
    pub(crate) async fn ask<T>(
        &self,
        node: NodeId,
        limit: Duration,
        answer: PeerAnswer<T>,
        envelope: impl FnOnce(&T) -> Option<&pb::Envelope>,
    ) -> Result<T, PeerError> {
        checked_answer(&self.envelopes, node, limit, answer, envelope).await
    }

    /// Asks `node` for a read position. With `sender_confirms`, it need not ask a quorum first.
    pub(crate) async fn read_index(
        &self,
        node: NodeId,
        sender_confirms: bool,
    ) -> Result<pb::ReadIndexResponse, PeerError> {
        let committed = self.log.bounds().committed.map(Into::into);
        let request =
            pb::ReadIndexRequest { envelope: Some(self.envelopes.to(node)), sender_confirms, committed };
        let answer = self.transport.read_index(node, request);
        self.ask(node, self.timeouts.read, answer, |answer| answer.envelope.as_ref()).await
    }

    /// Asks `node` for its condition.
    pub(crate) async fn ask_room(&self, node: NodeId) -> Result<VoterState, PeerError> {
        let request = pb::RoomRequest { envelope: Some(self.envelopes.to(node)) };
        let answer = self.transport.ask_room(node, request);
        let answer =
            self.ask(node, self.timeouts.transfer, answer, |answer| answer.envelope.as_ref()).await?;
        Ok(VoterState {
            has_room: answer.has_room && !self.deposed.contains(node),
            last: answer.last_log_id.map(Into::into),
            delay: answer.delay_ms.map(|millis| Duration::from_millis(millis.into())),
            clock_us: answer.clock_us,
            quorum_round_trip: answer.quorum_round_trip_ms.map(|millis| Duration::from_millis(millis.into())),
            is_certifying: answer.is_certifying,
        })
    }
}

impl From<PeerError> for RPCError<TypeConfig> {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::Unreachable { .. } => Self::Unreachable(Unreachable::new(&error)),
            PeerError::Failed { .. } | PeerError::Timeout { .. } => Self::Network(NetworkError::new(&error)),
        }
    }
}
