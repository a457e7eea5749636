//! The results of commits, subscriptions and inclusion proofs.

use std::sync::Arc;

use quorate_core::answer::LeafProof;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, Micros, Revision, TreeSize};
use quorate_core::receipt::Receipt;
use quorate_verifier::{RebuiltCommit, TransactionRecord};

/// The result of a commit: the transaction as it is in the ledger.
#[derive(Debug, Clone)]
pub struct Committed {
    /// The log index of the transaction.
    pub index: LogIndex,
    /// The size of the ledger at [`Committed::checkpoint`]. Without a checkpoint, the smallest size that includes the
    /// transaction.
    pub size: TreeSize,
    /// The time of the block that the transaction is in.
    pub time: Micros,
    /// The new revision of each key, in the order of the writes.
    pub revisions: Vec<Revision>,
    /// The checkpoint that covers the transaction. `None` after [`Wait::Committed`](crate::Wait::Committed): then
    /// nothing here is proven.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// Whether this is the transaction of an earlier request with the same idempotency key.
    pub known: bool,
    /// What was verified, for a receipt.
    pub(crate) proof: Option<Arc<RebuiltCommit>>,
}

impl Committed {
    /// Makes a receipt: a self-contained proof of the transaction, with its values. `None` without a
    /// [checkpoint](Committed::checkpoint).
    #[must_use]
    pub fn receipt(&self) -> Option<Receipt> {
        let (proof, certified) = self.proof.as_ref().zip(self.checkpoint.as_ref())?;
        Some(Receipt::of_transaction(certified.note().clone(), &proof.to_proof()))
    }
}

/// What a subscription delivers.
#[derive(Debug, Clone)]
pub enum Delivery {
    /// A transaction that matches the subscription.
    Transaction(TransactionRecord),
    /// All matching transactions below the log index `next` have been delivered, proven complete.
    UpTo {
        /// Where to subscribe from in order to continue after this.
        next: LogIndex,
        /// The checkpoint that everything so far was proven under.
        checkpoint: Arc<CertifiedCheckpoint>,
    },
}

/// Consecutive leaves of the log, proven. Empty if only the signatures are new.
#[derive(Debug, Clone)]
pub struct Segment {
    /// The leaves in the order of the log, without gaps, also between one segment and the next.
    pub leaves: Vec<LogLeaf>,
    /// The log index after the last leaf.
    pub next: LogIndex,
    /// The checkpoint that the leaves were proven under.
    pub checkpoint: Arc<CertifiedCheckpoint>,
}

/// A leaf of the log, byte for byte.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLeaf {
    /// The log index of the leaf.
    pub index: LogIndex,
    /// The bytes of the leaf, proven.
    pub leaf: Vec<u8>,
    /// The encoded operations of a transaction, in order, as the replica sent them. The reader has to check that they
    /// hash to the `ops_root` in the leaf.
    pub operations: Vec<Vec<u8>>,
}

/// A leaf with the proof that it is in the log.
#[derive(Debug, Clone)]
pub struct ProvenInclusion {
    /// The log index of the leaf.
    pub index: LogIndex,
    /// The leaf and its inclusion path.
    pub proof: LeafProof,
    /// The checkpoint that the path leads to.
    pub checkpoint: Arc<CertifiedCheckpoint>,
}
