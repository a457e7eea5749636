//! The chain of cosigner sets: from the replicas that a policy names to the present ones.
//!
//! Contract: a cluster's cosigner set is the document under the key `cosigners` of its ledger `_system`
//! (`docs/reference/formats.md`). Each change of it counts the epoch up by one. An [`EpochChain`] begins with a policy
//! and moves from one set to the next by an [`EpochLink`]: a checkpoint of `_system` whose state holds the next
//! document, signed by a quorum of the old set *and* by a quorum of the new one. So whoever trusts the old set
//! can trust the new one, and nobody outside of both can make a link.
//!
//! A link is refused if it skips an epoch or goes back, if only one of the two sets signed it, or if its
//! document contradicts itself or is not the one that the state proof shows. So is a set that uses a key or a
//! node id which an earlier set gave up: a node that left a cluster does not come back as another one.
//!
//! The client's own policy says how many of how many must sign, and which witnesses besides. This rule is
//! applied to each new set ([`Policy::with_replicas`](crate::policy::Policy::with_replicas)).
//!
//! The policy in force tolerates as many liars as the first one, unless an administrator approved a removal
//! ([`removal_subject`]). A set that would need fewer signatures is refused. For one that would only be easier to fork, the
//! threshold is raised.
//!
//! What this cannot see: whether there is a later set. And whoever holds enough keys of an old set can write
//! another history for a client that stopped there, so the keys of nodes that left must be destroyed.

mod chain;
mod document;
mod error;

pub use chain::{EpochChain, EpochLink, membership_file_name, removal_subject};
pub use document::{COSIGNERS_KEY, Cosigner, CosignerSet, Member};
pub use error::EpochError;
