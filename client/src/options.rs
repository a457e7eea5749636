//! What callers can choose: for one read or checkpoint, and for the client as a whole.

use std::time::Duration;

use quorate_core::position::{LogIndex, TreeSize};
use quorate_proto::v1;

use crate::evidence_dir::EvidenceDir;

/// How fresh the answer to a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// At least as new as every write that was acknowledged before the read began.
    ///
    /// The client checks that the answer is not older than anything it has seen itself. That no other client has seen
    /// anything newer is not proven.
    Linearizable,
    /// From any replica whose checkpoint was cosigned at most this long ago. The client compares the times of the
    /// cosignatures with this machine's clock.
    MaxStaleness(Duration),
}

/// Options for a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[must_use]
pub struct ReadOptions {
    pub(crate) consistency: Option<Consistency>,
    pub(crate) at: Option<LogIndex>,
    pub(crate) unverified: bool,
    pub(crate) timeout: Option<Duration>,
    pub(crate) min_cosigners: Option<u32>,
    pub(crate) max_bytes: u32,
}

impl ReadOptions {
    /// The defaults: a verified read of the present, with the client's own consistency and timeout.
    pub const fn new() -> Self {
        Self {
            consistency: None,
            at: None,
            unverified: false,
            timeout: None,
            min_cosigners: None,
            max_bytes: 0,
        }
    }

    /// Reads with [`Consistency::Linearizable`].
    pub const fn linearizable(mut self) -> Self {
        self.consistency = Some(Consistency::Linearizable);
        self
    }

    /// Reads with [`Consistency::MaxStaleness`].
    pub const fn max_staleness(mut self, bound: Duration) -> Self {
        self.consistency = Some(Consistency::MaxStaleness(bound));
        self
    }

    /// Reads the ledger as of this log index: everything up to and including the leaf there.
    pub const fn at(mut self, index: LogIndex) -> Self {
        self.at = Some(index);
        self
    }

    /// Reads without proofs: the answer is whatever one replica says.
    pub const fn unverified(mut self) -> Self {
        self.unverified = true;
        self
    }

    /// Sets how long the call may take.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Requires the checkpoint to be cosigned by this many replicas, if the policy does not require more anyway.
    pub const fn min_cosigners(mut self, count: u32) -> Self {
        self.min_cosigners = Some(count);
        self
    }

    /// Asks the replica to fail with an error that [is too large](crate::Error::is_too_large) instead of sending a longer response.
    /// It does not apply to a read of one key, and replicas of release 0.3.0 ignore it.
    pub const fn max_bytes(mut self, bytes: u32) -> Self {
        self.max_bytes = bytes;
        self
    }

    pub(crate) fn to_wire(
        self,
        consistency: Consistency,
        trusted: Option<TreeSize>,
        min_cosigners: u32,
        (witnesses, min_witnesses): (Vec<u32>, u32),
    ) -> v1::ReadOptions {
        use v1::read_options::Consistency as Wire;
        let consistency = match consistency {
            Consistency::Linearizable => Wire::Linearizable(true),
            Consistency::MaxStaleness(bound) => {
                Wire::MaxStalenessMs(u64::try_from(bound.as_millis()).unwrap_or(u64::MAX))
            }
        };
        v1::ReadOptions {
            consistency: Some(consistency),
            at: self.at.map(LogIndex::get),
            prove: !self.unverified,
            trusted_size: trusted.map_or(0, TreeSize::get),
            min_cosigners,
            witnesses,
            min_witnesses,
            max_bytes: self.max_bytes,
            ..v1::ReadOptions::default()
        }
    }
}

/// Which checkpoint to ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[must_use]
pub struct CheckpointOptions {
    pub(crate) size: Option<TreeSize>,
    pub(crate) min_cosigners: Option<u32>,
    pub(crate) wait: Duration,
}

impl CheckpointOptions {
    /// The latest checkpoint.
    pub const fn latest() -> Self {
        Self { size: None, min_cosigners: None, wait: Duration::ZERO }
    }

    /// The checkpoint at this size, which must be the end of a block.
    pub const fn at_size(size: TreeSize) -> Self {
        Self { size: Some(size), min_cosigners: None, wait: Duration::ZERO }
    }

    /// Requires it to be cosigned by this many replicas, if the policy does not require more anyway.
    pub const fn min_cosigners(mut self, count: u32) -> Self {
        self.min_cosigners = Some(count);
        self
    }

    /// Sets how long to wait until the ledger has reached the size and the cosignatures are there: a minute at most.
    pub const fn wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }
}

/// How the replicas are cross-checked: how often their checkpoints are compared, and how many must agree.
///
/// The client checks the signatures of a quorum on every answer anyway. The cross-check can catch what they do not
/// show: a quorum that signs one history for this client and a different one for others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub struct Agreement {
    pub(crate) at_least: Option<usize>,
    pub(crate) every: Duration,
    pub(crate) is_required: bool,
}

impl Default for Agreement {
    fn default() -> Self {
        Self::majority()
    }
}

impl Agreement {
    const DEFAULT_INTERVAL: Duration = Duration::from_secs(10);

    /// More than half of the replicas in the policy must agree. They are compared every ten seconds in the background.
    pub const fn majority() -> Self {
        Self { at_least: None, every: Self::DEFAULT_INTERVAL, is_required: false }
    }

    /// At least this many replicas must agree. They are compared every ten seconds in the background.
    pub const fn at_least(count: usize) -> Self {
        Self { at_least: Some(count), every: Self::DEFAULT_INTERVAL, is_required: false }
    }

    /// Sets how often they are compared.
    pub const fn every(mut self, every: Duration) -> Self {
        self.every = every;
        self
    }

    /// Makes calls fail with [`Error::NotAgreed`](crate::Error::NotAgreed) unless enough replicas agreed in the last
    /// comparison, and that is no longer ago than [`Agreement::every`]. Without this, only signed contradictions make
    /// calls fail.
    pub const fn required(mut self) -> Self {
        self.is_required = true;
        self
    }
}

/// What a [`Ledger`](crate::Ledger) handle requires of all reads through it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct ReadLimits {
    pub(crate) max_age: Option<Duration>,
    /// Replaces the client's default.
    pub(crate) consistency: Option<Consistency>,
    /// Whether `max_age` also replaces the client's limit for all reads.
    pub(crate) ignores_freshness: bool,
    /// Whether the reads prove a change that the cluster has made, so that they must not fail because of the trust store.
    pub(crate) follows_change: bool,
    /// Whether the caller stores the checkpoint later, by flushing the client.
    pub(crate) defers_store: bool,
}

/// The settings of a client that its calls use.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) timeout: Duration,
    pub(crate) idempotency_window: Duration,
    pub(crate) consistency: Consistency,
    pub(crate) freshness: Option<Duration>,
    /// The age limit for verdicts, if the user has set one.
    pub(crate) max_age: Option<Duration>,
    pub(crate) author: Option<String>,
    pub(crate) act_as: Option<String>,
    pub(crate) agreement: Option<Agreement>,
    pub(crate) evidence: Option<EvidenceDir>,
    pub(crate) known_only: bool,
    pub(crate) stream_commits: bool,
    pub(crate) share_gets: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(10),
            idempotency_window: Duration::ZERO,
            consistency: Consistency::Linearizable,
            freshness: None,
            max_age: None,
            author: None,
            act_as: None,
            agreement: None,
            evidence: None,
            known_only: false,
            stream_commits: true,
            share_gets: true,
        }
    }
}
