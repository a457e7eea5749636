//! The state tree: the present state as one hash, with proofs of presence, of absence and of completeness.
//!
//! Contract: an ordered Merkle crit-bit tree over the keys themselves (`docs/reference/formats.md`, "The state tree").
//! Its root depends only on the set of leaves, never on the order of writes, on batches, caches or layout. A
//! key is read as a bit string ([`Bits`]): for each byte a 1 and its 8 bits, then a final 0. So no string is a
//! prefix of another, and the strings sort like the keys.
//!
//! | keys | hash |
//! |---|---|
//! | none | 32 zero bytes |
//! | one | [`leaf_hash`]: `H(0x02 ‖ index ‖ H(0x00 ‖ op))` |
//! | several | [`branch_hash`]: `H(0x03 ‖ d ‖ left ‖ right)`, `d` the first bit at which they do not all agree |
//!
//! A proof ([`prove()`]) is the tree without the subtrees that cannot hold an answer to a [`Query`]: only their
//! hashes are left. [`verify()`] gives the *complete* answer, or refuses. No leaf can be left out, because a
//! pruned subtree is accepted only if the bits that all its keys begin with lie outside the query.
//!
//! | part | for whom |
//! |---|---|
//! | [`verify()`], [`VerifiedAnswer`] | everyone who verifies |
//! | [`Walk`], [`prove()`] | stores, whatever their layout |
//! | [`SortedBuilder`], [`root_of_sorted`] | one pass over sorted keys: rebuilding, scrubbing, oracles |
//! | [`CritTree`] | a tree in memory with its hashes; its tips are leaves, or whole subtrees that are stored elsewhere |
//!
//! Someone who writes keys that each extend the last can make the tree 9,217 levels deep, so nothing here
//! recurses.

mod bits;
mod crit_tree;
mod encoding;
mod leaf;
mod prove;
mod query;
mod sorted;
mod verify;

pub use bits::{BitPrefix, Bits, first_difference};
pub use crit_tree::{CritTree, Edit, Located, NodeRef, OpenedRef, StateTip, Tip};
pub use leaf::{StateLeaf, StateLeafError, StateTreeError, branch_hash, leaf_hash};
pub use prove::{Opened, Walk, prove};
pub use query::{KeyRange, Query, QueryBits};
pub use sorted::{SortedBuilder, build_sorted, root_of_sorted};
pub use verify::{OutsideQuery, StateProofError, VerifiedAnswer, VerifiedStateLeaf, verify};

pub(crate) use encoding::revealed_leaves;
