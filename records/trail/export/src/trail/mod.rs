//! Ranges of a trail (`docs/reference/formats.md` §8.4).
//!
//! The proof has one section, as for a single ledger, for each ledger that was current during the range. Receipts of `_system` around
//! the sections prove which ledgers those are, and their log keys.

mod coverage;
mod export;
mod records;
mod rotations;
mod verify;

pub use export::{export, export_streams};
pub(crate) use verify::system_signers;
pub(crate) use verify::{verify, verify_ledger};
