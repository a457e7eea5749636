//! Verifies the responses of a Quorate replica. Applications use it through `quorate-client` or the npm package.
//!
//! Each verification function takes the request, the replica's response, and a checkpoint that satisfies the trust
//! policy. It returns what the response proves, or a [`Distrust`]. The crate uses no network, files, clock or randomness,
//! and compiles to WebAssembly. The caller must therefore check that the checkpoint belongs to the right ledger, is
//! recent enough, and is consistent with the checkpoints that it accepted before.
//!
//! Only successful verification produces a [`ProvenLeaf`], or a `CertifiedCheckpoint`, `Proven` or `Reading` of
//! `quorate-core`. Types with public fields, such as [`Entry`], are plain data: holding one proves nothing.
#![deny(missing_docs)]

mod answer;
mod commit;
mod entries;
mod error;
mod get;
mod history;
mod membership_file;
pub mod registry;
mod restore;
mod scan;
mod signers;
#[cfg(test)]
mod tests;
mod values;

pub use answer::{AnswerCheckpoint, AsOfIndex, NoteCache};
pub use commit::{RebuiltCommit, claims_no_author, prove_leaf, rebuild, same_request_as};
pub use entries::{LeafCheck, ProvenLeaf, edge_before};
pub use error::Distrust;
pub use get::{MissingValue, get, get_many, get_transaction, present_writes, transaction_times};
pub use history::{HistoryPosition, history};
pub use membership_file::{Anchor, MembershipFile, MembershipFileError};
pub use restore::{restore, restore_request};
pub use scan::{ScanPosition, scan};
pub use signers::{
    ClusterPolicyError, ReceiptRefusal, Signers, UnknownSigners, cluster_of, follow_epoch, one_policy,
};
pub use values::{
    Attribution, CommitRecord, Entry, HistoryEntry, KeyState, LogRecord, OperationRecord, TransactionId,
    TransactionRecord, Value, Written, author_from_meta, author_of, transaction_record, unverified_entry,
};
