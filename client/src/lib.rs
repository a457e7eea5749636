//! The client of Quorate, a replicated ledger database that proves its answers.
//!
//! The client verifies every answer before it returns it: enough replicas have signed the state of the ledger, the
//! answer follows from that state, and the state is consistent with everything the client has seen before. So it does
//! not matter which replica answers, or whether that replica lies.
//!
//! # A first example
//!
//! Start a cluster of three nodes on this machine, and leave it running:
//!
//! ```text
//! quorate dev --dir quorate-dev --base-port 7400
//! ```
//!
//! In the same directory, run this program. It depends on `quorate-client` and `tokio`.
//!
//! ```no_run
//! use std::sync::Arc;
//!
//! use quorate_client::{Client, FileTrust, Policy, ReadOptions, Transaction};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let client = Client::builder()
//!         .endpoints(["https://127.0.0.1:7400", "https://127.0.0.1:7410", "https://127.0.0.1:7420"])
//!         .ca_pem(std::fs::read("quorate-dev/client/authority.crt")?)
//!         .policies([
//!             Policy::parse(std::fs::read("quorate-dev/client/default.policy")?)?,
//!             Policy::parse(std::fs::read("quorate-dev/client/_system.policy")?)?,
//!         ])
//!         .trust(Arc::new(FileTrust::open("quorate-dev/trust")?))
//!         .build()?;
//!     let ledger = client.ledger("default");
//!
//!     let committed = ledger.commit(Transaction::new().put("greeting", "hello")).await?;
//!     println!("written at log index {}", committed.index);
//!     if let Some(receipt) = committed.receipt() {
//!         // Anybody who has the policy file can verify the receipt offline.
//!         std::fs::write("greeting.tlog-proof", receipt.to_string())?;
//!     }
//!
//!     let read = ledger.get("greeting", ReadOptions::new()).await?;
//!     if let Some(value) = read.value {
//!         println!("greeting: {}", String::from_utf8_lossy(&value.value));
//!     }
//!     Ok(())
//! }
//! ```
//!
//! # What is where
//!
//! | To do this | use this |
//! |---|---|
//! | connect to a cluster | [`Client::builder`], [`ClientBuilder`] |
//! | choose a ledger | [`Client::ledger`], [`Client::create_ledger`], [`Client::list_ledgers`] |
//! | convert times | [`to_micros`], [`to_system_time`] |
//! | write | [`Ledger::commit`], [`Transaction`], [`Precondition`] |
//! | append events, which need no keys | [`Ledger::append`], [`EventStream`] |
//! | read keys | [`Ledger::get`], [`Ledger::get_many`], [`Ledger::scan`], [`ReadOptions`] |
//! | read the past | [`ReadOptions::at`], [`Ledger::index_at`], [`Ledger::history`] |
//! | follow the log | [`Ledger::subscribe`], [`Ledger::transaction`], [`Ledger::transactions`] |
//! | prove something to others | [`Committed::receipt`], [`Ledger::receipt_for`], [`Ledger::state_receipt`], [`Receipt`] |
//! | prove a series of reads to others | [`Transcript`] |
//! | verify receipts after nodes were replaced | [`Client::membership_file`], [`Ledger::anchor`], [`Signers`] |
//! | remember what was trusted | [`FileTrust`], [`ReadOnlyTrust`], [`MemoryTrust`], or a [`TrustStore`] of your own |
//! | compare the replicas | [`Ledger::compare_replicas`], [`ClientBuilder::agreement`] |
//! | say who is calling | [`ClientBuilder::api_key`], [`ApiKey`], [`ClientBuilder::identity_pem`] |
//! | follow files that change | [`ClientBuilder::reload_ca_from`], and the other `reload_` methods |
//! | learn that a key expires soon | [`Client::expiring_credentials`], [`ClientBuilder::on_warning`] |
//! | log in with a token of an identity provider | [`Client::login`] |
//! | decide who may do what | [`Client::list_access`], [`Client::change_access`] |
//! | operate the cluster | [`Client::health`], [`Client::status`], [`Client::admin`] |
//! | see retries and timings | [`ClientBuilder::on_diagnostic`] |
//! | handle errors | [`Error`] |
//!
//! # What you can rely on
//!
//! - An answer that fails verification is [`Error::Untrusted`], and is never retried. If signed statements contradict
//!   each other, the error carries them as [`Evidence`].
//! - A write is executed exactly once, however often the client has to send it.
//!
//! These are not proven, and their documentation says so: commits with [`Wait::Committed`], reads with
//! [`ReadOptions::unverified`], [`Client::status`], [`Client::admin`], and rejections. Nor is it proven that there is
//! nothing newer than what a replica returns; see [`Consistency`].
#![deny(missing_docs)]

// From the bottom up: `transport` is the network, `trust` the memory, `quorate_verifier` the proofs; none of them knows
// the others. `routing` finds a replica that answers and `membership` follows them as they are replaced. A `session`
// puts these together for one call, and `calls` has the calls themselves.
mod api_key;
mod archive;
mod batch_signer;
mod builder;
mod calls;
mod changes;
mod client;
mod convictions;
mod credentials;
mod demands;
mod diagnosis;
mod error;
mod evidence_dir;
mod expiry;
pub mod files;
mod ledger;
mod membership;
mod options;
mod policy_files;
mod random;
mod read_set;
pub mod report;
mod rotation_checks;
mod routing;
mod session;
mod shared_gets;
mod transaction;
mod transcript;
mod transport;
mod trust;
mod values;

pub use api_key::{ApiKey, ApiKeyError};
#[cfg(feature = "fuzzing")]
pub use archive::fuzz_archive_index;
pub use archive::{
    ArchiveIndexWriter, ArchiveSource, ArchivedLog, IndexFile, TemporaryFile, check_archive_index,
};
pub use builder::ClientBuilder;
pub use calls::KeyProof;
pub use calls::Login;
pub use calls::Transcript;
pub use calls::{Access, AccessChange, BackupReport, Credential, Grant, Principal, UnnamedCaller};
pub use calls::{Admin, Frozen, InvitationInfo, Invited, MemberInfo, Members, MovedNode, PeerAddress};
pub use calls::{Appended, EventStream};
pub use calls::{ClaimPattern, Issuer, LoginRule};
pub use calls::{ClusterHealth, NodeHealth, NodeState};
pub use calls::{
    Continuation, Deposition, ErasureStatus, Freeze, History, HistoryPage, LedgerInfo, LedgerStatus, Lineage,
    LineageLedger, Member, RefusedPeer, Scan, ScanPage, SnapshotTransfer, Status, Subscription, Trouble,
    WitnessStatus,
};
pub use calls::{Continuity, Loss, Seen};
pub use calls::{Failover, Relay, RelayTarget};
pub use calls::{FreezeChange, Rotation};
pub use changes::Changes;
pub use client::Client;
pub use error::{
    ConfigError, ConnectionFault, Distrust, Error, FailedPrecondition, Outcome, Rejection, TrustError,
};
pub use evidence_dir::EvidenceDir;
pub use expiry::ExpiringCredential;
pub use ledger::Ledger;
pub use options::{Agreement, CheckpointOptions, Consistency, ReadOptions};
pub use quorate_base::time::expiry::CredentialKind;
pub use quorate_base::time::{to_micros, to_system_time};
pub use quorate_core::failure;
pub use quorate_core::precondition::Precondition;
pub use quorate_verifier::author_from_meta;
pub use quorate_verifier::{
    Anchor, Attribution, MembershipFile, MembershipFileError, ReceiptRefusal, Signers, UnknownSigners,
};
pub use read_set::ReadSet;
pub use transaction::{PutOptions, Transaction, Wait};
#[cfg(feature = "fuzzing")]
pub use transcript::{fuzz_transcript, transcript_seed};
pub use trust::{Attempt, FileTrust, ForkGuard, MemoryTrust, ReadOnlyTrust, Swap, TrustStore};
pub use values::{
    CommitRecord, Committed, Comparison, Delivery, Entry, HistoryEntry, KeyState, LogLeaf, LogRecord,
    OperationRecord, ProvenInclusion, Read, ReplicaCheckpoint, Segment, Standing, TransactionId,
    TransactionRecord, Value, Written,
};

/// A leaf of the log in its wire format, and the attributes of a value.
pub use quorate_proto::v1::{LogEntry, ValueAttributes};

/// Types of other libraries that calls take and return.
pub use {bytes::Bytes, futures::stream::BoxStream};

/// Types of the core that calls take and return.
pub use quorate_core::{
    answer::Meta,
    authorship::Signer,
    checkpoint::Checkpoint,
    entry::{CommitLeaf, OpKind},
    evidence::Evidence,
    hash::Hash,
    mark::{Authority, Mark},
    name::ClusterOrigin,
    note::SignedNote,
    policy::{CertifiedCheckpoint, Policy},
    position::{LogIndex, Micros, NodeId, Revision, TreeSize},
    receipt::{Receipt, VerifiedReceipt},
    state_tree::Query,
    system::{dropped::DroppedLedger, restore::RestoreRecord},
};

/// Why an answer, a policy or a file is refused: the causes that [`Distrust`], [`TrustError`] and [`ConfigError`] name.
pub use quorate_core::{
    agreement::AgreementError,
    answer::AnswerError,
    note::NoteError,
    policy::{PolicyError, PolicyFileError},
    proof::ProofError,
    receipt::ReceiptError,
    system::epochs::EpochError,
};
pub use quorate_proto::convert::WireError;

/// Everything else that a verifier needs: the types within those above, proofs and keys.
pub use quorate_core;
