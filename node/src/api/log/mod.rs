//! Reads of the log, checkpoints and epochs, and the proofs in all responses.

mod checkpoint;
mod epochs;
mod next_certified;
pub(super) mod proofs;
pub(super) mod recent_proofs;
pub(super) mod subscribe;
pub(super) mod transactions;
mod tree;
