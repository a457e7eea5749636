//! The Raft log on disk: entries, vote, markers and durable records of one node.
//!
//! Contract. A write is readable when the call returns, and durable when its completion runs; one thread syncs for all
//! writers ([`flusher`]). Entries, vote and records share one write-ahead log, so nothing is durable without everything
//! written before it. What was acknowledged is also recorded in a separate file ([`floor`]), and [`LogStore::open`]
//! refuses a store that holds less than that: such a node must not vote, acknowledge or sign again. Every row has a
//! checksum of its own ([`rows`]).
//!
//! Layout of the directory: `IDENTITY` (whose it is), `FLOOR` (what was promised), `db/` (RocksDB).
//!
//! Invariants, by the names the simulation uses: *log index gap-free* (checked on append, read and open) · *purge ≤ flushed*
//! (purging beyond the limit is refused) · a committed entry is never truncated.
//!
//! Caveat: a store that is replaced as a whole by an older copy of itself, floor included, cannot be detected. That is
//! why a node is never restored from a copy under its old id.

mod directory_id;
mod fault;
mod floor;
mod flusher;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod identity;
mod options;
mod records;
mod recover;
mod rewrite;
mod rows;
mod scrub;
mod store;
mod tail;
#[cfg(test)]
mod tests;
mod types;

pub use directory_id::DirectoryId;
pub use fault::LogFault;
pub use identity::{FORMAT_VERSION, Identity};
pub use options::LogConfig;
pub use store::LogStore;
pub use types::{Bounds, LogEntry, LogId, MissingField, Payload, Vote};
pub(crate) use types::{next_index, show};
