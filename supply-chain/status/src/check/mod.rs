//! The formats of a status and the customer's check. Everything here is pure, and depends on no other part of this crate.
//!
//! Only [`verify`] makes a [`Verified`] status. It takes freshness from the times that the publisher signed, and never from a
//! receipt, because any writer of the ledger can commit an old document again.

mod document;
mod file;
mod refusal;
mod trust;
mod verification;

pub use document::{Document, Entry, State};
pub(crate) use document::{NodeChange, Signed};
pub use file::MAX_STATUS_BYTES;
pub(crate) use file::StatusFile;
pub use refusal::Refusal;
pub use trust::{MAX_TRUST_BYTES, Trust};
pub use verification::{Answer, Freshness, Seen, Verified, verify};
pub(crate) use verification::{certified, follow};
