//! Calls to other nodes: each has its time limit, and an answer counts only if it comes from the node that was asked.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use openraft::errors::{NetworkError, RPCError, Unreachable};
use quorate_proto::peer::v1 as pb;

use crate::{background::activity::Transfers, store::log::LogId, sync::lock};

use super::{
    commit_notice::CommitNotices,
    confirmations::Confirmations,
    envelope::Envelopes,
    membership::NodeId,
    openraft_types::TypeConfig,
    peer_transport::{PeerAnswer, PeerError, PeerTransport, checked_answer},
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
    pub(crate) applied: PeersApplied,
    pub(crate) confirmations: Confirmations,
    pub(crate) notices: CommitNotices,
}

/// Index of the last entry that each peer has applied, as it last reported. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeersApplied(Arc<Mutex<BTreeMap<NodeId, u64>>>);

impl PeersApplied {
    /// Notes what an answer reports; older versions report nothing.
    pub(crate) fn told(&self, node: NodeId, index: Option<u64>) {
        let mut peers = lock(&self.0);
        match index {
            Some(index) => drop(peers.insert(node, index)),
            None => drop(peers.remove(&node)),
        }
    }

    /// What `node` last reported.
    pub(crate) fn of(&self, node: NodeId) -> Option<u64> {
        lock(&self.0).get(&node).copied()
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

    /// Asks `node` for a read position.
    pub(crate) async fn read_index(&self, node: NodeId) -> Result<pb::ReadIndexResponse, PeerError> {
        let request = pb::ReadIndexRequest { envelope: Some(self.envelopes.to(node)) };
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
            has_room: answer.has_room,
            last: answer.last_log_id.map(Into::into),
            delay: answer.delay_ms.map(|millis| Duration::from_millis(millis.into())),
            clock_us: answer.clock_us,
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
