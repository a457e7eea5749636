//! What a client trusts: the newest checkpoint of every log, and how it moves forward.
//!
//! Contract: the trusted checkpoint of a log only moves forward, and only to one that is proven consistent with it. It
//! is stored by compare-and-swap. A stored checkpoint that cannot be read is an error
//! ([`TrustError`](crate::error::TrustError)), never a reason to start over.
//!
//! [`TrustStore`] is where checkpoints are kept: [`FileTrust`] on disk, shared by all processes of a user,
//! [`MemoryTrust`] for the life of the process, or [`ReadOnlyTrust`], which reads the first and writes to the second. In
//! front of it, [`TrustState`] keeps the checkpoints of one log in memory:
//!
//! - *Linked* checkpoints are proven consistent with the newest one. If one of them comes again, it is only compared.
//! - *Unlinked* checkpoints are proven consistent with what was trusted when their request was sent, but a concurrent
//!   answer has moved the newest checkpoint since. They are linked in the background, by proofs between neighbours. If
//!   that fails, every later call on this ledger fails with the evidence.
//!
//! So sequential callers accept an answer only once its checkpoint is proven consistent with the last trusted one.
//! Concurrent callers learn of a fork between two of their answers one round trip later.
//! [`Client::flush`](crate::Client::flush) waits for that. An answer about the present that is older than an unlinked
//! checkpoint is refused at once.

mod chain;
mod file;
mod fork;
mod lock;
mod read_only;
mod state;
mod store;
#[cfg(test)]
mod tests;

pub(crate) use chain::ChainPosition;
pub use file::FileTrust;
pub use fork::ForkGuard;
pub(crate) use lock::LockWait;
pub use read_only::ReadOnlyTrust;
pub(crate) use state::{Prover, TrustState};
pub use store::{Attempt, MemoryTrust, Swap, TrustStore};
