//! What a block changes, as data: the store writes it as one batch.

use prost::bytes::Bytes;
use quorate_core::{hash::Hash, position::LogIndex};

use crate::{
    outcome::BlockOutcome,
    view::{ClusterState, KnownRequest, LedgerHead, LedgerId},
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Effects {
    /// The state of the cluster after the block.
    pub cluster: ClusterState,
    /// Those that grew or were born, by ascending id.
    pub ledgers: Vec<LedgerEffects>,
    pub outcome: BlockOutcome,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerEffects {
    /// The ledger after the block.
    pub head: LedgerHead,
    /// Whether the block created it.
    pub born: bool,
    /// Log index of the first new leaf.
    pub first_index: LogIndex,
    /// In log order from `first_index`.
    pub transactions: Vec<TransactionRecord>,
    /// The last new leaf.
    pub commit_leaf: Vec<u8>,
    /// RFC 6962 hashes of the new leaves, the commit leaf's last.
    pub leaf_hashes: Vec<Hash>,
    /// The nodes of the log tree that these complete: for one leaf after the other those that end with it, from the lowest up.
    pub node_hashes: Vec<Hash>,
    /// Keys whose newest write this block made, in key order.
    pub state_leaves: Vec<(LogIndex, PlacedOperation)>,
    /// In key order.
    pub buckets: Vec<BucketChange>,
    /// What the block erases of earlier blocks. (What it both wrote and erased is already missing in `transactions`.)
    pub erased: Vec<Erasure>,
    pub requests: Vec<NewRequest>,
}

/// An encoded operation (which ends with the key), and its position in its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacedOperation {
    pub bytes: Bytes,
    pub position: u16,
}

impl AsRef<[u8]> for PlacedOperation {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// A request that a transaction of the block answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewRequest {
    pub id: Hash,
    pub known: KnownRequest,
    /// Whether an earlier block committed a request with this id, whose `not_after` has passed since.
    pub again: bool,
}

impl LedgerEffects {
    pub fn id(&self) -> LedgerId {
        self.head.id
    }
}

/// A stored bucket of the state tree that changed. It is stored under its first key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketChange {
    pub first_key: Vec<u8>,
    /// `None`: no bucket begins with this key any more.
    pub bucket: Option<BucketSummary>,
}

/// What is stored of a bucket, apart from its leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BucketSummary {
    /// The root of its subtree.
    pub hash: Hash,
    /// Number of keys.
    pub count: u32,
}

/// A committed transaction with everything that is stored of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionRecord {
    /// 118 bytes.
    pub leaf: Vec<u8>,
    /// Encoded; they share one allocation.
    pub operations: Vec<Bytes>,
    /// The bytes of its `TransactionMeta`: stored apart from the log, erasable.
    pub meta: Bytes,
    /// The salt of `meta`, 16 bytes.
    pub meta_salt: Bytes,
    /// What each operation wrote, `None` unless it is a put: stored apart from the log, erasable.
    pub contents: Vec<Option<Content>>,
}

/// Salt, attributes and value of an earlier write are to be destroyed, if the write was a put and they are still there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Erasure {
    /// Log index of the transaction that wrote them.
    pub index: LogIndex,
    pub key: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// 16 bytes.
    pub salt: Bytes,
    /// The bytes of a `ValueAttributes`.
    pub attributes: Bytes,
    pub value: Bytes,
}
