//! Verifies the answers of a server: they must prove exactly what was asked.
//!
//! Contract: everything here takes the *question* and the bytes of an untrusted server, under a checkpoint that
//! a policy has certified ([`CertifiedCheckpoint`](crate::policy::CertifiedCheckpoint)). The results are types
//! that only verification makes. An error ([`AnswerError`]) means that the answer must not be trusted, and says
//! why. Nothing is taken from an answer that its proof does not cover.
//!
//! | question | verified by | gives |
//! |---|---|---|
//! | what does this key hold? | [`Proven::get`], [`Proven::get_many`] | [`Reading`]: value, absent, erased |
//! | which keys are in this range? | [`Proven::scan`], [`Scan`] | [`Page`]: all of them, none left out |
//! | what was written to this key? | [`Proven::history`] | [`HistoryPage`]: every write, none left out |
//! | what did it hold as of log index N? | [`Proven::as_of`] | the same, as of then ([`AsOf`]) |
//! | what happened at this index? | [`Proven::transaction`], [`Proven::request`] | [`IncludedTransaction`] |
//! | was my write committed? | [`SentRequest::rebuild`] | [`RebuiltTransaction`], then [`IncludedTransaction`] |
//!
//! An answer arrives as one [`Bundle`]: the commit leaf at size − 1 (which holds the state root), state proofs,
//! transactions with the operations they show, and contents. [`Proven::open`] verifies all of it once.
//!
//! Absence is proven, never assumed: by the state tree for a key that was never written, by its tombstone for a
//! deleted one, by its put for an expired one, and by the erase operation in the log for an erased value. A
//! value that is merely missing is an error.
//!
//! A put reads as expired once its `expires_at` is not after [`CertifiedState::time`], or for an earlier index,
//! not after the time of the leaf there ([`AsOf::time`]).
//!
//! What this cannot see: whether there is a later checkpoint (policy and caller decide how fresh it must be),
//! and rejected requests, which leave nothing in the log.

mod as_of;
mod bundle;
mod commit;
mod contents;
mod error;
mod history;
mod reading;
mod scan;
mod state;
mod transaction;

pub use as_of::AsOf;
pub use bundle::{Bundle, Proven};
pub use commit::{AddedToOperation, CommitAnswer, RebuiltTransaction, SentOperation, SentRequest};
pub use contents::{Content, Contents, TrailErasures};
pub use error::AnswerError;
pub use history::{HistoryCursor, HistoryEntry, HistoryPage};
pub use reading::{Absent, Erased, Reading, Value};
pub use scan::{Direction, KeyRange, Page, Scan};
pub use state::CertifiedState;
pub use transaction::{
    IncludedOperation, IncludedTransaction, LeafProof, Meta, ProvenWrite, RevealedOperation, TransactionProof,
};

pub(crate) use error::key_text;
pub(crate) use transaction::Paths;
