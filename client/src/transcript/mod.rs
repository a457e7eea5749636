//! Reads ledgers as of one point each, from responses that can be saved and verified again without a cluster.
//!
//! The same code verifies a response when it is fetched and when it is read from a file. It trusts only the policy: no trust store, no
//! clock and no error of a node. `docs/reference/verdict-file.md` describes the format.

mod format;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod pinned;
mod responses;

pub(crate) use format::{decode, unproven};
#[cfg(feature = "fuzzing")]
pub use fuzz::{fuzz_transcript, transcript_seed};
pub(crate) use pinned::{PinnedLedger, PinnedLedgers, no_shortcut};
pub(crate) use responses::Responses;
