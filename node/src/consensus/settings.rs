//! Timings and bounds of consensus, and openraft's configuration made from them.

use std::{sync::Arc, time::Duration};

use openraft::{Config, ConfigError, SnapshotPolicy};

use crate::throttle::Rates;

use super::membership::NodeId;

/// Settings of one node's consensus. The same on all nodes of a cluster, ids aside.
#[derive(Clone, Debug)]
pub struct ConsensusConfig {
    pub cluster_id: [u8; 16],
    pub node_id: NodeId,
    /// Time between heartbeats of a leader, in milliseconds.
    pub heartbeat_ms: u64,
    /// The shortest election timeout in milliseconds; well above the heartbeat.
    pub election_min_ms: u64,
    /// The longest election timeout in milliseconds. A follower that heard a leader refuses to elect another
    /// one for this long, so it sets the failover time when a leader falls silent.
    pub election_max_ms: u64,
    /// How long a request that only says what is committed waits for a block, and how long blocks repeat what was said last: enough
    /// for a client in the same data centre to write several times, and for the next block of a crowd to come. A follower then applies
    /// one block while it syncs the next.
    pub commit_notice_wait: Duration,
    /// Entries in one append request, at most.
    pub max_append_entries: u64,
    /// Bytes of entries in one append request, at most, except that one entry is always sent.
    pub max_append_bytes: usize,
    /// Entries applied since the last flush that trigger the next one (and a purge).
    pub flush_after_entries: u64,
    /// Bytes appended since the last flush that trigger the next one (and a purge).
    pub flush_after_bytes: u64,
    /// Entries kept behind the flushed position, so that a follower slightly behind needs no snapshot.
    pub keep_entries: u64,
    /// Bytes of entries, counted from the end of the log, beyond which they are not kept for that.
    pub keep_bytes: u64,
    /// How long a slow follower may delay a purge that erasure waits for.
    pub purge_grace: Duration,
    /// Bytes of one piece of a snapshot file that is sent.
    pub snapshot_chunk_bytes: usize,
    /// How snapshots are sent.
    pub snapshot: SnapshotSettings,
}

/// How snapshots are sent.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotSettings {
    /// How fast files are read for it.
    pub rates: Rates,
    /// Whether the rate may exceed the busy one while the commit latency allows it.
    pub adaptive: bool,
    /// How long a snapshot is kept after its last piece was sent, so that a transfer that was cut can be resumed.
    pub kept: Duration,
    /// Bytes of the log that are kept behind such a snapshot, or while none is certified, at most.
    pub held_log_bytes: u64,
}

impl ConsensusConfig {
    /// The defaults for a node.
    #[must_use]
    pub fn new(cluster_id: [u8; 16], node_id: NodeId) -> Self {
        Self {
            cluster_id,
            node_id,
            heartbeat_ms: 100,
            election_min_ms: 400,
            election_max_ms: 800,
            commit_notice_wait: Duration::from_millis(25),
            max_append_entries: 1024,
            max_append_bytes: 2 << 20,
            flush_after_entries: 20_000,
            flush_after_bytes: 256 << 20,
            keep_entries: 4096,
            keep_bytes: 512 << 20,
            purge_grace: Duration::from_secs(30),
            snapshot_chunk_bytes: 1 << 20,
            snapshot: SnapshotSettings {
                rates: Rates { idle: 0, busy: 0 },
                adaptive: false,
                kept: Duration::from_secs(60),
                held_log_bytes: 4 << 30,
            },
        }
    }

    /// Openraft's configuration. What is not named keeps openraft's default.
    ///
    /// Off on purpose: log reversion (a member that lost its log must not be welcomed back), restoring
    /// leadership after a restart without a vote, and snapshots and purges by its own policy (see `maintenance` and
    /// `retention`).
    pub(crate) fn raft(&self) -> Result<Arc<Config>, ConfigError> {
        let config = Config {
            cluster_name: hex::encode(self.cluster_id),
            heartbeat_interval: self.heartbeat_ms,
            election_timeout_min: self.election_min_ms,
            election_timeout_max: self.election_max_ms,
            // See `Condition::sends_heartbeats`.
            quorum_loss_probe_interval: None,
            enable_pre_vote: Some(true),
            max_payload_entries: self.max_append_entries,
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // A peer that is back should not wait long. The transport has its own backoff for connecting.
            backoff: Some("50ms".to_owned()),
            allow_log_reversion: Some(false),
            enable_leader_restore: Some(false),
            broadcast_submitted_on_append: Some(true),
            ..Config::default()
        };
        config.validate().map(Arc::new)
    }

    /// Time without contact after which a node counts as isolated. An ordinary election is over by then.
    pub(crate) fn isolated_after(&self) -> Duration {
        Duration::from_millis(self.election_max_ms.saturating_mul(2))
    }

    /// Time without a leader after which a node stands for election although others should lead.
    pub(crate) fn last_resort(&self) -> Duration {
        self.isolated_after().saturating_mul(2)
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        let election = Duration::from_millis(self.election_max_ms);
        Timeouts {
            vote: election,
            heartbeat: election.saturating_mul(2),
            append: election.saturating_mul(8),
            // The leader may first have to finish a round of heartbeats, and then needs one for this read.
            read: election.saturating_mul(2),
            transfer: election,
            snapshot_idle: Duration::from_secs(30).max(election),
            snapshot_install: Duration::from_secs(600),
        }
    }
}

/// How long an answer of a peer is waited for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) vote: Duration,
    pub(crate) heartbeat: Duration,
    /// Without progress, while entries are in flight. It covers the follower's sync of the largest entry.
    pub(crate) append: Duration,
    pub(crate) read: Duration,
    pub(crate) transfer: Duration,
    /// Between two pieces of a snapshot, at the receiver.
    pub(crate) snapshot_idle: Duration,
    /// For a receiver to check and install a snapshot, besides what its bytes take.
    pub(crate) snapshot_install: Duration,
}
