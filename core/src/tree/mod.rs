//! The log tree of RFC 6962 §2.1: the history of a ledger. Builds its roots and proofs.
//!
//! A tree of n leaves has the root `MTH`: `H("")` without leaves, the leaf's hash for one, and otherwise
//! `H(0x01 ‖ MTH(first k) ‖ MTH(the rest))`, k the largest power of two smaller than n. A *node*
//! `(level, index)` is the complete subtree over 2^level leaves, beginning with leaf index × 2^level. A complete
//! node never changes again and is the same in every larger tree, so proofs for any past size can be made from
//! the present nodes.
//!
//! - [`Frontier`] holds the at most 64 nodes that the next root depends on, which is enough to append.
//! - [`NodeReader`] is all that the provers below need from a store. They only ask for complete nodes, at most
//!   128 for a proof, and never walk the leaves.
//! - [`root_at`], [`inclusion_path`], [`consistency_path`] build roots and proofs for any size up to the present
//!   one. The verifiers are in [`crate::proof`] and share nothing with them but the hash.
//! - [`tile`] lays nodes out in tiles of 256 (c2sp.org/tlog-tiles), for stores and for readers over HTTP.
//! - [`MemoryTree`] keeps every node in memory, for small trees, tests and oracles.

pub mod tile;

mod frontier;
mod memory;
mod path;

pub use frontier::{Frontier, FrontierError};
pub use memory::{MemoryTree, MissingNode};
pub use path::{NodeReader, TreeError, consistency_path, inclusion_path, root_at};
