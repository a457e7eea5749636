//! What is in the log: transactions and the ends of blocks.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::answer::{AnswerError, IncludedTransaction, Proven};
use quorate_core::entry::{CommitLeaf, OpKind, Operation};
use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_core::position::{LogIndex, Micros, Revision};
use quorate_core::receipt::TransactionMeta;

use super::Value;

/// Identifies a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionId {
    /// By its log index.
    Index(LogIndex),
    /// By the request that it was committed with.
    Request {
        /// Who made the request; `None` means this client.
        author: Option<String>,
        /// The idempotency key of the request.
        idempotency_key: Vec<u8>,
    },
}

impl From<LogIndex> for TransactionId {
    fn from(index: LogIndex) -> Self {
        Self::Index(index)
    }
}

/// A leaf of the log, decoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogRecord {
    /// A transaction.
    Transaction(TransactionRecord),
    /// The end of a block.
    Commit(CommitRecord),
    /// A leaf of a kind that this version does not know.
    Opaque {
        /// The log index of the leaf.
        index: LogIndex,
        /// The bytes of the leaf.
        leaf: Bytes,
    },
}

impl LogRecord {
    /// The log index of the leaf.
    #[must_use]
    pub const fn index(&self) -> LogIndex {
        match self {
            Self::Transaction(record) => record.index,
            Self::Commit(record) => record.index,
            Self::Opaque { index, .. } => *index,
        }
    }
}

/// The end of a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitRecord {
    /// The log index of the leaf that ends the block.
    pub index: LogIndex,
    /// The decoded leaf: time, first transaction, number of transactions, state root and epoch of the block.
    pub leaf: CommitLeaf,
}

/// A transaction in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionRecord {
    /// The log index of the transaction.
    pub index: LogIndex,
    /// The time of its block.
    pub time: Micros,
    /// Until when the cluster recognises a repetition of the request.
    pub not_after: Micros,
    /// The id of the request: a hash of its author and idempotency key.
    pub request_id: Hash,
    /// Who made the request, according to the leader at that time. `None` if the answer does not include it.
    pub author: Option<String>,
    /// The authority of its puts that have no [mark](Value::mark). `None` if the answer does not include the metadata, which must
    /// never be taken for any authority.
    pub unmarked_authority: Option<Authority>,
    /// The number of operations.
    pub op_count: u32,
    /// The operations in order, without those of a kind that this version does not know.
    pub operations: Vec<OperationRecord>,
}

/// An operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperationRecord {
    /// The position of the operation in the transaction, from 0.
    pub position: u32,
    /// Put, delete or erase.
    pub kind: OpKind,
    /// The key that it changes.
    pub key: Bytes,
    /// The key's revision after this write. For an erase, the revision of the erased write.
    pub revision: Revision,
    /// The log index of the key's previous write. For an erase, that of the erased write.
    pub prev_index: Option<LogIndex>,
    /// When the value expires: from then on the key reads as absent.
    pub expires_at: Option<Micros>,
    /// The length of the value in bytes.
    pub value_len: u32,
    /// The digest of the value, its attributes and its salt.
    pub value_digest: Hash,
    /// The value of a put. `None` if it was not requested, or was erased.
    pub value: Option<Value>,
}

impl OperationRecord {
    pub(crate) fn new(position: u32, operation: Operation, value: Option<Value>) -> Self {
        Self {
            position,
            kind: operation.kind,
            revision: operation.revision,
            prev_index: operation.prev_index,
            expires_at: operation.expires_at,
            value_len: operation.value_len,
            value_digest: operation.value_digest,
            key: operation.key.into(),
            value,
        }
    }
}

/// Returns the transaction at a log index of a verified response.
///
/// # Errors
/// [`AnswerError`] if the response does not include that transaction.
pub fn transaction_record(proven: &Proven, index: LogIndex) -> Result<TransactionRecord, AnswerError> {
    let included = proven.transaction(index)?;
    let leaf = included.leaf();
    let operations = included.operations().iter().map(|shown| {
        let contents = match proven.content(included, shown) {
            Ok(Some(quorate_core::answer::Content::Value(contents))) => Some(contents.clone()),
            _ => None,
        };
        let operation = shown.operation();
        let value = contents.map(|contents| Value::new(index, operation, contents));
        OperationRecord::new(shown.position(), operation.clone(), value)
    });
    Ok(TransactionRecord {
        index,
        time: leaf.time,
        not_after: leaf.not_after,
        request_id: leaf.request_id,
        author: author_of(included),
        unmarked_authority: included.unmarked_authority(),
        op_count: leaf.op_count,
        operations: operations.collect(),
    })
}

/// Who requested a transaction, if the answer includes its metadata.
pub fn author_of(included: &IncludedTransaction) -> Option<String> {
    author_from_meta(included.meta()?)
}

/// Who requested a transaction, from the bytes of its `TransactionMeta` message.
pub fn author_from_meta(meta: &[u8]) -> Option<String> {
    TransactionMeta::decode(meta).ok().map(|meta| meta.author)
}
