//! The sequencer: puts requests into blocks, on the leader.
//!
//! A block closes at once when no other is in flight. Otherwise it needs a free slot (at most
//! `blocks_in_flight` blocks may be unapplied), and must be as large as the one before it, or at a limit.
//! Under light load a block is one request and leaves at once; under heavy load blocks grow by themselves,
//! because requests gather while earlier blocks are in flight. Only on a leader that is strained does a block
//! wait longer, for callers who are about to come back (`crowd`). When the other nodes are far away, a block
//! waits for at most a quarter of a round trip while a slot is free (`pace`).
//!
//! A (term, height) is used once: after a proposal of a term fails, this node proposes nothing more in that
//! term, and consensus refuses a proposal made for a term other than its own. *Crash between signing and
//! appending:* a restarted node never leads again in the same term, so the signed block stays the only one.
//!
//! The queue is bounded in requests, bytes and time (`admission`); what exceeds a bound is refused at once. A
//! request whose caller has given up goes into no block, and neither does one that a node would misread (`features`),
//! or the retry of a large one that is committed (`retries`).
//! [`documents`] makes the transactions in `_system` that a node submits by itself.

mod admission;
mod block_time;
mod contention;
mod crowd;
mod features;
mod gather;
mod pace;
mod retries;
mod run;
pub(crate) mod system_records;
#[cfg(test)]
mod tests;

pub(crate) use contention::Contention;
pub use crowd::Strain;
pub use gather::SubmitError;
pub use run::Sequencer;
