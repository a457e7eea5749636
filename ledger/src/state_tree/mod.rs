//! The state tree of a ledger as a node keeps it: little memory per key.
//!
//! Contract: the root and every proof are those of the plain tree over the same leaves (`docs/reference/formats.md`, "The state tree";
//! `quorate_core::state_tree`). Buckets do not show in them.
//!
//! The store has the leaves, and the first key, hash and count of each *stored bucket*: a largest complete subtree of at most
//! [`MAX_BUCKET_KEYS`] keys. That division depends only on the set of keys, not on the order of writes or on batches.
//!
//! Memory has *buckets*: complete subtrees whose leaves are read and cached together. At first they are the stored ones. Once all
//! trees together have [`BUCKET_BUDGET`] of them, they are no longer split at that size, and each spans several stored buckets, with
//! up to [`LARGEST_BUCKET_KEYS`] keys.
//!
//! | part | where | how much |
//! |---|---|---|
//! | the branches above the buckets, and each bucket's first key, hash and count | memory | about 160 bytes per bucket: 15 per key up to the budget, and then at most about 1 |
//! | the buckets' leaves, packed, with the larger hashes inside | a cache with a fixed bound | about 55 bytes per key, and what sets the key apart from its neighbours |
//! | the leaves and the stored buckets | the store ([`LeafSource`](crate::view::LeafSource), [`BucketChange`](crate::effects::BucketChange)) | everything |
//!
//! A writer whose every key extends the previous one gets buckets of one key, at the price of ever longer keys.
//!
//! - [`StateTree`] is the newest version. It changes once per block: [`StateTree::update`] takes the block's leaves in key
//!   order and hashes each branch above them once.
//! - [`StateTreeSnapshot`] is one version. It never changes, shares with later versions what they did not change, and must be
//!   read with a [`LeafSource`](crate::view::LeafSource) of the same version.
//! - [`StateTrees`] holds the trees of all ledgers and the cache they share. The leaves in memory hang at their bucket, so they are
//!   right for every version that has the node.
//! - [`LeafReader`] reads buckets that are not in memory.
//!
//! A bucket whose leaves do not have its hash is a fault of the store
//! ([`StateTreeError::Damaged`](crate::error::StateTreeError)), found before any of it is used. A failed update changes
//! nothing.
//!
//! Nested keys can make a tree 9,217 branches deep, so nothing above the buckets recurses.

mod bucket;
mod builder;
mod cache;
mod node;
mod packed;
mod plan;
mod rebuild;
mod snapshot;
mod table;
mod trees;
mod update;
mod version;

pub use bucket::{LeafOperation, MAX_BUCKET_KEYS};
pub use cache::{BUCKET_BUDGET, LARGEST_BUCKET_KEYS};
pub use snapshot::{InMemory, LeafReader, StateTreeSnapshot, StateTreeWalk, WalkNode};
pub use trees::{StateTree, StateTreeStats, StateTrees};
