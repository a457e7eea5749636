//! Saves a verdict with its proofs, and evaluates it again without a cluster (`docs/offline-verdicts.md`).
//!
//! The file holds no result. [`verify`] runs a gate's own reads and evaluation on a [`Transcript`](quorate_client::Transcript), and takes
//! the cluster's policy, the gate policy, the ledger and the artifacts from its caller. A fact that the file does not prove is an error.

mod error;
mod file;
mod policy;
mod proof;

pub use error::OfflineError;
pub use policy::WrittenPolicy;
pub use proof::{Expectation, ProvenVerdict, save, verify};
