//! What a node stores. No other crate uses RocksDB.
//!
//! There are two stores, because their durability differs. [`log`] has the Raft log, the vote and what this node
//! signed: append-only files, group commit, nothing is ever lost silently. [`state`] has the result of applying the
//! log: RocksDB without a write-ahead log, flushed now and then as a whole. After a crash it is as of the last flush, and applying
//! the Raft log from there brings it up to date; the log is purged only below what is flushed.
//!
//! A failed or contradictory read is a [`StoreFault`](faults::StoreFault), which stops the node; it never looks like a
//! missing row or a rejection. What can be wrong with a directory before it is used is an
//! [`OpenError`](faults::OpenError).
//!
//! [`removal`] and [`uncached`] delete and read large files, such as those of a snapshot, without slowing down either store.

pub mod faults;
pub mod log;
pub mod removal;
mod space;
pub mod state;
pub mod uncached;

pub use space::free_bytes;
