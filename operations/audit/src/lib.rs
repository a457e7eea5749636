//! The auditor: recomputes a ledger from its entries alone, and compares the result with what its replicas
//! signed.
//!
//! Contract: an [`Auditor`] gets the leaves of a log with their operations, in order, and trusts only what it
//! computed itself. Every block must pass [`quorate_core::checker`], and the leaves must hash to the root of each
//! checkpoint that is compared.
//!
//! Anything that does not follow is a [`Finding`], and the first one ends the audit. A problem with the
//! auditor's own files is another kind of error, never a finding.
//!
//! Each ledger has one database file with the position and the state needed to go on. It holds each block as a
//! whole or not at all, so after a crash the audit continues where the file ends. Memory is bounded: the
//! branches of the state tree (about 15 bytes per key), and two caches of a given size.
//!
//! [`follow()`] feeds an auditor from a cluster. The entries come from any replica, each under a certified
//! root, and the checkpoints from *every* replica over its own connection.
//!
//! [`LogWitness`] is for other logs: it only vouches that they grow. Submissions of the audited ledger are
//! answered by the audit itself ([`Submissions`]), which alone remembers what it signed.
//!
//! [`check_values`] reads the values too, and accepts that one is missing only with the proof that it was erased.
//! [`SignatureCheck`] verifies that authors signed what is written in their names, and that each change in a hardened cluster had the
//! authority that it needs.
//!
//! A [`Service`] runs all of these for several ledgers, as `quorate audit` does. After a restore, it [carries its state over](carry_over)
//! to the new cluster.
//!
//! What an [`Auditor`] cannot see: values (it reads only digests), rejections, and whether an erase names exactly
//! the right write (it only sees that the key has such a revision).

mod auditor;
mod authored;
mod authority;
mod finding;
mod follow;
pub mod http;
mod log_witness;
mod overview;
mod progress;
mod service;
mod signatures;
mod signing_keys;
mod sigstore;
mod store;
mod submission;
mod succession;
mod transactions;
mod witness;
mod witness_server;

pub use auditor::{AuditError, Auditor, Bounds};
pub use finding::Finding;
pub use follow::{FollowError, Followed, Options, Submissions, Submitted, follow};
pub use log_witness::LogWitness;
pub use overview::{Listed, Overview};
pub use progress::{Progress, Snapshot};
pub use service::{
    AuditedLedger, Event, Service, ServiceConfig, ServiceError, WitnessConfig, all_ledgers, trail_ledgers,
};
pub use signatures::SignatureCheck;
pub use sigstore::{GatewayError, SigstoreConfig};
pub use store::StoreError;
pub use submission::{Answer, MAX_BODY, Recorded, Refusal, Submission};
pub use succession::{Succession, SuccessionError, carry_over};
pub use transactions::check_values;
pub use witness::{Witness, WitnessKeyError, ensure_witness_key};
