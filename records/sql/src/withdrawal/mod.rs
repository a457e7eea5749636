//! What an untrust stops, and whether it is about to be written to the right ledger.
//!
//! Contract: every search that runs beside a write has a time limit, and leaves no copy of a ledger behind that the user has not asked
//! for. The state of another ledger can delay a withdrawal by a few seconds, but never prevent it: only a finding does.

mod destination;
mod effect;

pub use destination::Destination;
pub use effect::{Choice, Withdrawal};
