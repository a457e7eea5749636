//! The chain of signed blocks in the Raft log.
//!
//! * [`CarriedBlock`]: one block as a Raft entry carries it, and the check of its signature
//! * [`Chain`]: what the last block is, and whether the next ones follow it
//! * [`DecodedBlocks`]: blocks that are already decoded, for the thread that applies them
//! * `authority`, `snapshot_metadata`: what a follower of a hardened cluster also checks of entries and snapshots

mod authority;
mod block;
mod chain;
pub(crate) mod first_transaction;
pub(crate) mod snapshot_metadata;
mod voters;

pub(crate) use authority::EntryAuthority;
pub use block::{CarriedBlock, CarriedBlockError, DecodedBlock, DecodedBlocks, Link, seal};
pub use chain::Chain;
