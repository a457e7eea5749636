//! The Raft log on disk: entries, vote, markers and durable records of one node.
//!
//! Contract. A write is readable when the call returns, and durable when its completion runs; one thread syncs for all
//! writers ([`flusher`]). Each write is a [`change`], appended once to the newest [`segment`], and the store is the longest
//! unbroken run of them: nothing counts without everything written before it. What was acknowledged is also recorded in
//! a separate file ([`floor`]), and [`LogStore::open`] refuses a store that holds less than that: such a node must not vote,
//! acknowledge or sign again.
//!
//! Layout of the directory: `IDENTITY` (whose it is), `FLOOR` (what was promised, and the last small writes), `segments/`, and
//! `indexes/` (derived from them: [`index`]). A store of [`format_1`] has `db/` in place of those, until it is first opened.
//!
//! Invariants, by the names the simulation uses: *log index gap-free* (checked on append and open) · *purge ≤ flushed*
//! (purging beyond the limit is refused) · a committed entry is never truncated.
//!
//! Caveat: a store that is replaced as a whole by an older copy of itself, floor included, cannot be detected. That is
//! why a node is never restored from a copy under its old id.

mod change;
mod checksum;
mod contents;
mod directory;
mod directory_id;
mod fault;
mod floor;
mod flusher;
mod format_1;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod identity;
mod index;
mod journal;
mod records;
mod recover;
mod scrub;
mod segment;
mod store;
mod tail;
#[cfg(test)]
mod tests;
mod types;

pub use directory_id::DirectoryId;
pub use fault::LogFault;
pub use flusher::Completion;
pub use identity::{FORMAT_VERSION, Identity};
pub use store::{LogConfig, LogStore, Sealed};
pub use types::{Bounds, LogEntry, LogId, MissingField, Payload, Vote, next_index, show};
