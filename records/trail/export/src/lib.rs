//! Exports everything that a ledger committed between two times, with a proof that an auditor verifies offline.
//!
//! [`export()`] writes two files. The *rows file* has one row for each operation, as CSV or JSON Lines. The *proof file* has
//! the leaves of the range, the leaf on either side of it, and a certified checkpoint (`docs/reference/formats.md` §8).
//!
//! If [`verify()`] succeeds, every cell of every row follows from the certified log, the rows are all the operations of the
//! range in order, and every value that is missing was erased. Both functions stream: their memory depends on the largest
//! transaction or row, and not on the length of the range.
//!
//! The name of a ledger means its whole trail, for both functions. [`export_streams`] limits a range to some streams, and such a range
//! verifies only for a caller of [`verify_scope`] that names the same streams.
#![deny(missing_docs)]

mod erasures;
mod error;
mod export;
mod header;
mod proof_file;
mod row;
mod rows_file;
mod scope;
mod section;
pub mod spreadsheet;
mod streams;
mod summary;
#[cfg(test)]
mod tests;
pub mod text;
mod trail;
mod verify;
mod writer;

pub use error::{ExportError, PROVE_ROTATION, VerifyError};
pub use row::encode;
pub use rows_file::Format;
pub use scope::Scope;
pub use streams::{StreamCount, Streams};
pub use summary::{End, Summary, TrailSummary};
pub use trail::{export, export_streams};
pub use verify::{checkpoints, unknown_signers, verify, verify_scope};
