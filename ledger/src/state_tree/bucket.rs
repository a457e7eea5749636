//! The tree inside a bucket, and merging new leaves into it.
//!
//! Its subtrees are runs of leaves. The branch over a run belongs to the joint whose neighbours differ first. Hashes of the larger
//! branches are kept, the others computed on demand.

use quorate_core::{
    entry::Operation,
    hash::Hash,
    state_tree::{branch_hash, leaf_hash},
};

use super::packed::{Leaf, NewLeaves, PackedBucket};
use crate::effects::PlacedOperation;

/// The most keys in a stored bucket.
pub const MAX_BUCKET_KEYS: usize = 16;

/// A branch inside a bucket keeps its hash if it has this many leaves. Most branches have fewer: their hashes would take a third of
/// the cache, and a write needs only one or two of them.
pub(super) const KEPT_FROM: usize = 4;

/// The encoded operation of a new leaf.
pub trait LeafOperation: AsRef<[u8]> {
    /// Its position in its transaction, by which the store finds the value. The tree keeps it for readers; no hash covers it.
    fn position(&self) -> Option<u16> {
        None
    }
}

impl LeafOperation for &[u8] {}

impl LeafOperation for Vec<u8> {}

impl LeafOperation for PlacedOperation {
    fn position(&self) -> Option<u16> {
        Some(self.position)
    }
}

/// The key of an encoded operation.
pub(super) fn key_of(op: &[u8]) -> &[u8] {
    op.get(Operation::FIXED_LEN..).unwrap_or_default()
}

/// The `count` leaves of a bucket together with new ones, which are in key order and replace those with their keys. The depths of all
/// joints are right afterwards; the hashes above new leaves are not, until [`root`] has computed them.
pub(super) fn merge<'b>(old: Option<(&'b PackedBucket, u32)>, new: &'b NewLeaves) -> Vec<Leaf<'b>> {
    let mut leaves = Vec::with_capacity(old.map_or(0, |(_, count)| count as usize) + new.len());
    if let Some((old, _)) = old {
        leaves.extend(old.leaves());
        each_stored(&mut leaves, &mut |_, part| {
            part[0].stored = u8::try_from(part.len()).expect("a stored bucket has few keys");
        });
    }
    let mut from = 0;
    for mut leaf in new.iter() {
        let key = leaf.suffix();
        let place = leaves[from..].binary_search_by(|other| other.compare(key));
        let at = from + place.unwrap_or_else(|next| next);
        if place.is_ok() {
            (leaf.d, leaf.stored) = (leaves[at].d, leaves[at].stored);
            leaves[at] = leaf;
        } else {
            let joint = |other: &Leaf<'_>| other.first_difference(key).expect("a bucket has distinct keys");
            if let Some(before) = leaves[..at].last_mut() {
                before.d = joint(before);
            }
            leaf.d = leaves.get(at).map_or(0, joint);
            leaves.insert(at, leaf);
        }
        from = at + 1;
    }
    leaves
}

/// Calls `each` with the stored buckets that a bucket consists of, in key order: the number of the first leaf, and the leaves.
pub(super) fn each_stored<'b>(leaves: &mut [Leaf<'b>], each: &mut impl FnMut(usize, &mut [Leaf<'b>])) {
    fn divide<'b>(first: usize, run: &mut [Leaf<'b>], each: &mut impl FnMut(usize, &mut [Leaf<'b>])) {
        let Some(at) = (run.len() > MAX_BUCKET_KEYS).then(|| split(run)).flatten() else {
            return each(first, run);
        };
        let (left, right) = run.split_at_mut(at + 1);
        divide(first, left, each);
        divide(first + at + 1, right, each);
    }
    divide(0, leaves, each);
}

pub(super) fn count(leaves: &[Leaf<'_>]) -> u32 {
    u32::try_from(leaves.len()).expect("a bucket has few keys")
}

/// The leaf after which the topmost branch over a run splits it; `None` for a single leaf.
pub(super) fn split(leaves: &[Leaf<'_>]) -> Option<usize> {
    (0..leaves.len().checked_sub(1)?).min_by_key(|at| leaves[*at].d)
}

/// The root of a run that is [`split`] after leaf `at`, if it was kept and still holds.
pub(super) fn kept(leaves: &[Leaf<'_>], at: usize) -> Option<Hash> {
    leaves[at].joint.filter(|_| !leaves.iter().any(|leaf| leaf.is_new))
}

/// The root of a subtree within a bucket. Renews the kept hashes that are missing, or above a new leaf.
pub(super) fn root(leaves: &mut [Leaf<'_>]) -> Hash {
    let Some(at) = split(leaves) else {
        let write = leaves[0].write();
        return leaf_hash(write.index, &write.operation);
    };
    if let Some(kept) = kept(leaves, at) {
        return kept;
    }
    let (left, right) = leaves.split_at_mut(at + 1);
    let hash = branch_hash(left[at].d, &root(left), &root(right));
    leaves[at].joint = (leaves.len() >= KEPT_FROM).then_some(hash);
    hash
}
