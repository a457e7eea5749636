//! What a block carries: the body of a Raft entry. The Protocol Buffers messages are written by hand, so that this crate needs
//! no generator and no network code.
//!
//! The block hash covers the body's bytes (`docs/reference/formats.md`, "Block"): the proposer encodes them once, and they are carried
//! verbatim. Values decode without a copy when the input is [`Bytes`].

use prost::bytes::Bytes;
use quorate_core::{
    position::{LogIndex, Revision},
    precondition::Precondition as Parsed,
};

pub const MAX_PRECONDITIONS: usize = 4_096;

/// Longest attributes of a value, bytes.
pub const MAX_ATTRIBUTES: usize = 64 << 10;

#[derive(Clone, PartialEq, prost::Message)]
pub struct Block {
    /// The proposer's clock when it closed the block, microseconds since the Unix epoch.
    #[prost(uint64, tag = "1")]
    pub time: u64,
    /// The requests, in the order they are applied.
    #[prost(message, repeated, tag = "2")]
    pub requests: Vec<Request>,
    /// Only in the first block of a cluster, which has no requests: founds the ledger `_system`.
    #[prost(message, optional, tag = "3")]
    pub genesis: Option<Genesis>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Genesis {
    /// The cluster id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub cluster_id: Bytes,
    /// The cluster's name, the first part of every origin.
    #[prost(string, tag = "2")]
    pub cluster_name: String,
}

/// A request for one transaction in one ledger.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Request {
    #[prost(string, tag = "1")]
    pub ledger: String,
    /// The authenticated principal, or `anonymous`.
    #[prost(string, tag = "2")]
    pub author: String,
    /// 1 to 64 bytes chosen by the client.
    #[prost(bytes = "bytes", tag = "3")]
    pub idempotency_key: Bytes,
    /// Microseconds since the Unix epoch: rejected in a block whose time is later.
    #[prost(uint64, tag = "4")]
    pub not_after: u64,
    /// The bytes of a `TransactionMeta` message, verbatim.
    #[prost(bytes = "bytes", tag = "5")]
    pub meta: Bytes,
    /// 16 bytes, drawn by the proposer. For a client's transaction, they end with a [stamp](crate::marks).
    #[prost(bytes = "bytes", tag = "6")]
    pub meta_salt: Bytes,
    /// All must hold. In the client's order.
    #[prost(message, repeated, tag = "7")]
    pub preconditions: Vec<Precondition>,
    /// In the client's order.
    #[prost(message, repeated, tag = "8")]
    pub writes: Vec<Write>,
    /// The [id](quorate_core::system::access::credential_id) of the key by which the author is known, 32 bytes; empty without one.
    #[prost(bytes = "bytes", tag = "9")]
    pub credential: Bytes,
}

/// One operation on a key: a put, a delete (neither `put` nor `erase`), or an erase.
///
/// **A new kind of operation** needs a new byte in `OpKind` (`core/src/entry/op.rs`), which is hashed and therefore
/// frozen once it is released. Most places that must know it are matches on `OpKind`, and the compiler finds them;
/// these it does not find:
/// - how a client asks for it: `Write` in `proto/proto/quorate/v1/ledger.proto`, `Write` in
///   `client/src/transaction.rs`, a command in `cli/src/commands/`;
/// - how it gets here: `node/src/api/validation/commit.rs`, this type, `check_write` and `write_operation` in
///   `ledger/src/judge.rs`;
/// - whoever computes the ledger again: `core/src/checker/block.rs`, `ledger/src/replay.rs`, and the
///   independent model in `ledger/tests/ledger/support/model.rs`;
/// - what is stored of it: `node/store/src/state/batch.rs`, `node/store/src/state/scrub.rs`;
/// - how a client verifies the answer: `core/src/answer/commit.rs`;
/// - what an author signs: `ledger/src/signatures.rs`;
/// - `docs/reference/formats.md`.
///
/// It is also a new [feature](crate::features), and so is a new field of any message here: older replicas would read it as
/// missing.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Write {
    /// The key, 1 to 1,024 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// Absent for a delete and an erase.
    #[prost(message, optional, tag = "2")]
    pub put: Option<Put>,
    /// The revision of the key whose value an erase destroys. Not together with `put`.
    #[prost(uint64, optional, tag = "3")]
    pub erase: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct Put {
    /// 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub salt: Bytes,
    /// The bytes of a `ValueAttributes` message, verbatim.
    #[prost(bytes = "bytes", tag = "2")]
    pub attributes: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub value: Bytes,
    /// Microseconds since the Unix epoch; 0 = never.
    #[prost(uint64, tag = "4")]
    pub expires_at: u64,
}

/// The encoding of a [precondition](quorate_core::precondition) in a block. A faulty proposer can send a malformed one.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Precondition {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(oneof = "Condition", tags = "2, 3, 4, 5")]
    pub condition: Option<Condition>,
}

/// What a precondition asks of its key.
///
/// [`quorate_core::precondition`] lists all places that a new condition touches.
#[derive(Clone, Copy, PartialEq, Eq, prost::Oneof)]
pub enum Condition {
    /// The key exists: written, not deleted, not expired at the block's time.
    #[prost(bool, tag = "2")]
    MustExist(bool),
    /// The key does not exist.
    #[prost(bool, tag = "3")]
    MustNotExist(bool),
    /// The newest write has this revision; 0 = never written.
    #[prost(uint64, tag = "4")]
    RevisionEquals(u64),
    /// The newest write, if any, has at most this log index.
    #[prost(uint64, tag = "5")]
    NotModifiedAfter(u64),
}

impl Precondition {
    /// Returns `None` if the condition is missing or malformed.
    pub(crate) fn parse(&self) -> Option<Parsed> {
        let key = self.key.clone();
        match self.condition? {
            Condition::MustExist(true) => Some(Parsed::Exists(key)),
            Condition::MustNotExist(true) => Some(Parsed::Absent(key)),
            Condition::MustExist(false) | Condition::MustNotExist(false) => None,
            Condition::RevisionEquals(revision) => Some(Parsed::at_revision(key, revision)),
            Condition::NotModifiedAfter(index) => Some(Parsed::NotModifiedAfter(key, LogIndex::new(index))),
        }
    }
}

impl From<Parsed> for Precondition {
    fn from(precondition: Parsed) -> Self {
        let (key, condition) = match precondition {
            Parsed::Exists(key) => (key, Condition::MustExist(true)),
            Parsed::Absent(key) => (key, Condition::MustNotExist(true)),
            Parsed::RevisionEquals(key, revision) => {
                (key, Condition::RevisionEquals(revision.map_or(0, Revision::get)))
            }
            Parsed::NotModifiedAfter(key, index) => (key, Condition::NotModifiedAfter(index.get())),
        };
        Self { key, condition: Some(condition) }
    }
}
