//! How this node is: the one place that consensus, and who uses it, asks whether it hears enough others, how quick it is,
//! and whether it should lead.

use std::{
    sync::{Arc, OnceLock, atomic::AtomicU64},
    time::Duration,
};

use openraft::{RaftMetrics, ServerState};
use tokio::sync::watch;

use crate::health::Vitals;

use super::{
    candidacy::Candidacy,
    commit_reports::CommitReports,
    contact::{Contact, Isolation},
    delay::LongestDelay,
    deposition::Deposed,
    membership::NodeId,
    openraft_types::TypeConfig,
    settings::ConsensusConfig,
    takeover::Takeovers,
};

/// The condition of this node. Clones share it.
#[derive(Clone)]
pub(crate) struct Condition {
    pub(crate) node: NodeId,
    pub(crate) contact: Contact,
    pub(crate) candidacy: Candidacy,
    pub(crate) deposed: Deposed,
    pub(crate) takeovers: Takeovers,
    pub(crate) commits: CommitReports,
    /// The highest index that a leader expected in this node's log in vain, since this was last taken; 0 if there is none.
    pub(crate) conflict: Arc<AtomicU64>,
    pub(crate) longest_delay: LongestDelay,
    /// What other nodes are told, once it is watched.
    pub(crate) vitals: Arc<OnceLock<Vitals>>,
    /// Why nothing can be agreed on here at the moment, if so. A channel of its own: every call waits for that, and the
    /// state of consensus changes with every block.
    pub(crate) isolation: Arc<watch::Sender<Option<Isolation>>>,
    /// Without contact for this long, a node is isolated.
    pub(crate) isolated_after: Duration,
    /// How long a leader takes writes without an answer from a majority.
    lease: Duration,
}

impl Condition {
    pub(crate) fn new(config: &ConsensusConfig) -> Self {
        Self {
            node: config.node_id,
            contact: Contact::new(),
            candidacy: Candidacy::new(config.last_resort()),
            deposed: Deposed::new(config.last_resort().saturating_mul(2)),
            takeovers: Takeovers::default(),
            commits: CommitReports::default(),
            conflict: Arc::default(),
            longest_delay: LongestDelay::default(),
            vitals: Arc::default(),
            isolation: Arc::new(watch::Sender::new(None)),
            isolated_after: config.isolated_after(),
            lease: Duration::from_millis(config.election_max_ms),
        }
    }

    /// Whether a leader sends heartbeats after so much time without a majority. An isolated one alternates between pausing, so
    /// that the followers that it still reaches can elect another, and trying again.
    ///
    /// openraft's own pause begins as soon as the lease expires, which turns one late heartbeat into an election.
    pub(crate) fn sends_heartbeats(&self, silence: Duration) -> bool {
        (silence.as_millis() / self.isolated_after.as_millis().max(1)).is_multiple_of(2)
    }

    /// Completes when this node is isolated, at once if it is.
    pub(crate) async fn isolated(&self) -> Isolation {
        let mut isolation = self.isolation.subscribe();
        let found = isolation.wait_for(Option::is_some).await.ok().and_then(|found| found.clone());
        match found {
            Some(isolation) => isolation,
            // It holds the sender, so the channel is never closed.
            None => std::future::pending().await,
        }
    }

    /// Time since this node last heard from a leader. On the leader: zero, or the time since a majority last answered it,
    /// if that is too long for it to take writes.
    pub(crate) fn leader_silence(&self, metrics: &RaftMetrics<TypeConfig>) -> Duration {
        let silence = self.contact.silence(metrics);
        let leads = metrics.state == ServerState::Leader && silence < self.lease;
        if leads { Duration::ZERO } else { silence }
    }
}
