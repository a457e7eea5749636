//! The fields of immudb's gRPC messages (`immudb.schema`) that an import needs. Nothing here is checked.

use bytes::Bytes;

/// An entry is sent without its value.
pub(super) const ONLY_DIGEST: EntryTypeSpec = EntryTypeSpec { action: 1 };
/// An entry is sent with its value as it is stored and hashed.
pub(super) const RAW_VALUE: EntryTypeSpec = EntryTypeSpec { action: 2 };

#[derive(Clone, prost::Message)]
pub(super) struct OpenSessionRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) username: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) password: Bytes,
    #[prost(string, tag = "3")]
    pub(super) database: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct OpenSessionResponse {
    #[prost(string, tag = "1")]
    pub(super) session: String,
}

/// The newest transaction of a database, and its accumulated hash.
#[derive(Clone, prost::Message)]
pub(super) struct State {
    #[prost(string, tag = "1")]
    pub(super) database: String,
    #[prost(uint64, tag = "2")]
    pub(super) tx: u64,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) hash: Bytes,
    #[prost(message, optional, tag = "4")]
    pub(super) signature: Option<Signature>,
}

#[derive(Clone, prost::Message)]
pub(super) struct Signature {
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) signature: Bytes,
}

/// Without `entries`, the answer has every entry and no value.
#[derive(Clone, prost::Message)]
pub(super) struct TxScanRequest {
    #[prost(uint64, tag = "1")]
    pub(super) first: u64,
    #[prost(uint32, tag = "2")]
    pub(super) limit: u32,
    #[prost(message, optional, tag = "4")]
    pub(super) entries: Option<EntriesSpec>,
}

/// What to send of each kind of entry. Of a kind that is not named, nothing is sent.
#[derive(Clone, prost::Message)]
pub(super) struct EntriesSpec {
    #[prost(message, optional, tag = "1")]
    pub(super) keys: Option<EntryTypeSpec>,
    #[prost(message, optional, tag = "2")]
    pub(super) sorted_sets: Option<EntryTypeSpec>,
    #[prost(message, optional, tag = "3")]
    pub(super) sql: Option<EntryTypeSpec>,
}

#[derive(Clone, prost::Message)]
pub(super) struct EntryTypeSpec {
    #[prost(int32, tag = "1")]
    pub(super) action: i32,
}

#[derive(Clone, prost::Message)]
pub(super) struct TxList {
    #[prost(message, repeated, tag = "1")]
    pub(super) txs: Vec<Tx>,
}

#[derive(Clone, prost::Message)]
pub(super) struct Tx {
    #[prost(message, required, tag = "1")]
    pub(super) header: TxHeader,
    #[prost(message, repeated, tag = "2")]
    pub(super) entries: Vec<TxEntry>,
}

#[derive(Clone, prost::Message)]
pub(super) struct TxHeader {
    #[prost(uint64, tag = "1")]
    pub(super) id: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) previous_hash: Bytes,
    #[prost(int64, tag = "3")]
    pub(super) time_s: i64,
    #[prost(uint32, tag = "4")]
    pub(super) entries: u32,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) entries_root: Bytes,
    #[prost(uint64, tag = "6")]
    pub(super) tree_size: u64,
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) tree_root: Bytes,
    #[prost(uint32, tag = "8")]
    pub(super) version: u32,
    #[prost(message, required, tag = "9")]
    pub(super) metadata: TxMetadata,
}

#[derive(Clone, prost::Message)]
pub(super) struct TxMetadata {
    #[prost(uint64, tag = "1")]
    pub(super) truncated_tx: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) extra: Bytes,
}

#[derive(Clone, prost::Message)]
pub(super) struct TxEntry {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) value_hash: Bytes,
    #[prost(message, required, tag = "4")]
    pub(super) metadata: KvMetadata,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) value: Bytes,
}

#[derive(Clone, prost::Message)]
pub(super) struct KvMetadata {
    #[prost(bool, tag = "1")]
    pub(super) deleted: bool,
    #[prost(message, optional, tag = "2")]
    pub(super) expiration: Option<Expiration>,
    #[prost(bool, tag = "3")]
    pub(super) non_indexable: bool,
}

#[derive(Clone, prost::Message)]
pub(super) struct Expiration {
    #[prost(int64, tag = "1")]
    pub(super) time_s: i64,
}

#[derive(Clone, prost::Message)]
pub(super) struct VerifiableTxRequest {
    #[prost(uint64, tag = "1")]
    pub(super) tx: u64,
    #[prost(uint64, tag = "2")]
    pub(super) prove_since: u64,
    #[prost(message, optional, tag = "3")]
    pub(super) entries: Option<EntriesSpec>,
}

#[derive(Clone, prost::Message)]
pub(super) struct VerifiableTx {
    #[prost(message, required, tag = "2")]
    pub(super) proof: DualProof,
}

#[derive(Clone, prost::Message)]
pub(super) struct DualProof {
    #[prost(message, required, tag = "2")]
    pub(super) target: TxHeader,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(super) inclusion: Vec<Bytes>,
    #[prost(message, required, tag = "7")]
    pub(super) linear: LinearProof,
}

#[derive(Clone, prost::Message)]
pub(super) struct LinearProof {
    #[prost(bytes = "bytes", repeated, tag = "3")]
    pub(super) terms: Vec<Bytes>,
}
