//! The formats of a status and the customer's check. This crate is pure, so that browsers run the same check.
//!
//! Only [`verify`] makes a [`Verified`] status. It takes freshness from the times that the publisher signed, and never from a
//! receipt, because any writer of the ledger can commit an old document again.
#![deny(missing_docs)]

mod document;
mod file;
mod refusal;
mod trust;
mod verification;

pub use document::{Document, Entry, NodeChange, Signed, State};
pub use file::{MAX_STATUS_BYTES, StatusFile};
pub use refusal::Refusal;
pub use trust::{MAX_TRUST_BYTES, Trust};
pub use verification::{Answer, Freshness, Seen, Verified, certified, follow, verify};
