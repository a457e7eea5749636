//! What the interface needs from consensus, the sequencer and the signer.
//!
//! A boundary with two implementations: [`NodeBackend`] over the running parts of a node, and for tests a
//! ledger in a single process.

use std::{pin::pin, sync::Arc, time::Duration};

use quorate_core::{hash::Hash, name::LedgerName, position::TreeSize};
use quorate_ledger::{block::Request, outcome::RequestOutcome};

use crate::{
    consensus::{Consensus, LogId, Preview, ReadError, Role, Status},
    sequencer::{Sequencer, SubmitError},
    signer::{CosignatureError, CosignedNote, CosignedView, Requirement, Signer},
    stages::{Stage, during},
    store::state::LedgerView,
};

#[tonic::async_trait]
pub trait Backend: Send + Sync + 'static {
    /// Puts a request into a block and waits until that block is applied here. Refused at once if this is
    /// expected to take longer than `patience`.
    async fn submit(&self, request: Request, patience: Duration) -> Result<RequestOutcome, SubmitError>;

    /// Waits until the local state includes everything that was acknowledged before the call. Returns the position that a
    /// state must have applied for that.
    async fn read_barrier(&self, preview: Option<Preview<'_>>) -> Result<LogId, ReadError>;

    /// Starts the certification of a checkpoint that is applied here, and that a read is about to wait for.
    fn prepare_certificate(&self, ledger: &LedgerName, size: TreeSize);

    fn consensus(&self) -> Status;

    /// Whether this node leads, but may not have applied everything that earlier leaders committed.
    fn is_taking_over(&self) -> bool;

    /// Time since this node last heard from a leader; zero on the leader itself.
    fn leader_silence(&self) -> Duration;

    /// Waits until this checkpoint, which is applied here, has the required cosignatures.
    async fn certified(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        need: Requirement,
        timeout: Duration,
    ) -> Result<CosignedNote, CosignatureError>;

    /// Waits until the checkpoint of size `least`, which is in `view`, or a larger one has the required
    /// cosignatures.
    async fn reach(
        &self,
        view: Arc<LedgerView>,
        least: TreeSize,
        need: Requirement,
        timeout: Duration,
    ) -> Result<CosignedView, CosignatureError>;

    /// The largest size of a ledger known in memory to have the required cosignatures; zero if there is none.
    fn newest_meeting(&self, ledger: &LedgerName, need: Requirement) -> TreeSize;

    /// Announces that a caller will wait for the certificate of a block that is not made yet: for one second,
    /// checkpoints are signed without batching.
    fn pause_batching(&self);

    /// The largest certified size of a ledger; zero if there is none.
    fn certified_size(&self, ledger: &LedgerName) -> TreeSize;

    /// Has a checkpoint of a view certified if its signatures were deferred. Waits only briefly.
    async fn certify_deferred(&self, view: &LedgerView, size: TreeSize);

    /// Returns once a larger size of the ledger is certified.
    async fn certified_beyond(&self, ledger: &LedgerName, size: TreeSize);

    /// The number of cosignatures that make a majority.
    fn majority(&self) -> usize;

    /// Has the newest checkpoint of a ledger signed again if its signatures are old, and waits briefly for those in `need`.
    async fn refresh(&self, ledger: &LedgerName, need: Requirement);

    /// Waits until the newest checkpoint of a ledger, which has this size, has the required cosignatures from the
    /// second `since` or later. False if the ledger has grown instead; true also once `timeout` is over.
    async fn cosigned_since(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        need: Requirement,
        since: u64,
        timeout: Duration,
    ) -> bool;

    /// The vkey of a ledger's log key.
    fn log_vkey(&self, ledger: &LedgerName) -> String;
}

/// The [`Backend`] of a running node.
#[derive(Clone)]
pub struct NodeBackend {
    consensus: Consensus,
    sequencer: Sequencer,
    signer: Signer,
}

impl NodeBackend {
    #[must_use]
    pub fn new(consensus: Consensus, sequencer: Sequencer, signer: Signer) -> Arc<Self> {
        Arc::new(Self { consensus, sequencer, signer })
    }
}

#[tonic::async_trait]
impl Backend for NodeBackend {
    async fn submit(&self, request: Request, patience: Duration) -> Result<RequestOutcome, SubmitError> {
        during(Stage::Block, pin!(self.sequencer.submit_within(request, patience))).await
    }

    async fn read_barrier(&self, preview: Option<Preview<'_>>) -> Result<LogId, ReadError> {
        during(Stage::Barrier, pin!(self.consensus.read_barrier_with(preview))).await
    }

    fn prepare_certificate(&self, ledger: &LedgerName, size: TreeSize) {
        if self.signer.prepare_certificate(ledger, size) {
            // Followers sign only what they know to be committed.
            self.consensus.announce_commit();
        }
    }

    fn consensus(&self) -> Status {
        self.consensus.status().borrow().clone()
    }

    fn is_taking_over(&self) -> bool {
        let watch = self.consensus.status();
        let status = watch.borrow();
        status.role == Role::Leader && status.applied.is_some_and(|applied| applied.term < status.term)
    }

    fn leader_silence(&self) -> Duration {
        self.consensus.leader_silence()
    }

    async fn certified(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        need: Requirement,
        timeout: Duration,
    ) -> Result<CosignedNote, CosignatureError> {
        let signed = self.signer.wait_for_cosignatures(ledger, size, root, &need, timeout);
        during(Stage::Certify, pin!(signed)).await
    }

    async fn reach(
        &self,
        view: Arc<LedgerView>,
        least: TreeSize,
        need: Requirement,
        timeout: Duration,
    ) -> Result<CosignedView, CosignatureError> {
        during(Stage::Certify, self.signer.wait_for_cosigned_view(view, least, &need, timeout)).await
    }

    fn newest_meeting(&self, ledger: &LedgerName, need: Requirement) -> TreeSize {
        match need.names_witnesses() {
            true => self.signer.newest_meeting(ledger, &need),
            false => self.signer.certified_size(ledger),
        }
    }

    fn pause_batching(&self) {
        self.signer.pause_batching();
    }

    fn certified_size(&self, ledger: &LedgerName) -> TreeSize {
        self.signer.certified_size(ledger)
    }

    async fn certify_deferred(&self, view: &LedgerView, size: TreeSize) {
        during(Stage::Certify, self.signer.certify_deferred(view, size)).await;
    }

    async fn certified_beyond(&self, ledger: &LedgerName, size: TreeSize) {
        self.signer.wait_for_larger_certified(ledger, size).await;
    }

    fn majority(&self) -> usize {
        self.signer.majority()
    }

    async fn refresh(&self, ledger: &LedgerName, need: Requirement) {
        during(Stage::Certify, self.signer.refresh(ledger, &need)).await;
    }

    async fn cosigned_since(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        need: Requirement,
        since: u64,
        timeout: Duration,
    ) -> bool {
        self.signer.wait_for_newer_cosignatures(ledger, size, &need, since, timeout).await
    }

    fn log_vkey(&self, ledger: &LedgerName) -> String {
        self.signer.log_key(ledger).verifier().to_string()
    }
}
