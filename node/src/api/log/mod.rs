//! Reads of the log, checkpoints and epochs, and the proofs in all responses.

mod checkpoint;
mod epochs;
pub(super) mod proofs;
pub(super) mod subscribe;
pub(super) mod transactions;
mod tree;
