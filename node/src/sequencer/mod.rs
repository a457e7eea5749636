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
//! A request whose caller has given up goes into no block, and neither does one that a node would misread (`features`),
//! or the retry of a large one that is committed (`run`).
//! [`system_records`] makes the transactions in `_system` that a node submits by itself.
//!
//! # What bounds the memory of waiting writes
//!
//! `limits.queued_bytes` (128 MiB) does: a request takes its encoded size from that budget in `Sequencer::sequence`, and returns it
//! when its block is proposed. A request that exceeds this or another bound of the queue is refused at once.
//!
//! | a write that is | is bounded by | in |
//! |---|---|---|
//! | being received | four times `limits.queued_bytes` for all requests, and `limits.message_bytes` for one | `api::limits::intake` |
//! | in a call | `limits.calls` (8,192); a commit stream also by 1,024 requests and 16 MiB | `api::interface`, `api::writes::commit_stream` |
//! | waiting for a block | `limits.queued_bytes`; `limits.queued_requests` (8,192), plus those of the open block | `run` |
//! | | `limits.write_wait_ms` (500) of expected wait, except for the first 256 requests and for `_system` and `_audit` | `admission` |
//! | proposed, not yet applied | `limits.blocks_in_flight` (2) blocks, or four more if the other nodes are far away | `run`, `pace` |
//! | | `limits.block_requests` (4,096) and `limits.block_bytes` (8 MiB) for each block; a larger request has a block of its own | `gather` |

mod admission;
mod contention;
mod crowd;
mod features;
mod gather;
mod pace;
mod run;
pub(crate) mod system_records;
#[cfg(test)]
mod tests;

pub(crate) use contention::Contention;
pub use crowd::Strain;
pub use gather::SubmitError;
pub use run::Sequencer;
