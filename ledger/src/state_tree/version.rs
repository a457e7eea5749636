//! One version of a tree, and the way down from its root.
//!
//! Contract: while anybody has a version, its nodes do not change. That is checked on the way down: a node that was used again is
//! younger than the version.
//!
//! [`prefetch`] finds the buckets of some keys, and brings what they will need into the processor's caches, all at once.
//!
//! Most of a large tree is in none of them. A walk from the root then waits for memory at each node, because only that node says
//! where the next one is. But a processor can wait for many loads at a time. So a group of keys goes down together, level by level:
//! one loop loads all their next nodes and decides nothing by them, and the next loop finds them there. The loads are ordinary ones,
//! since a prefetch instruction would need unsafe code.
//!
//! A prefetch changes nothing, and nothing is read from the store.

use std::{hint::black_box, sync::Arc};

use quorate_core::state_tree::{Bits, first_difference};

use super::{
    cache::Stub,
    node::{Branch, Link, Loads, Node, Nodes},
};

const LOST: &str = "a node is not used again while a version has it";

#[derive(Debug)]
pub(super) struct Version {
    pub(super) nodes: Arc<Nodes>,
    /// Counts the updates since the tree was opened.
    pub(super) number: u64,
    pub(super) root: Option<Link>,
}

/// A node on the way down from the root.
#[derive(Clone, Copy)]
pub(super) struct Place<'v> {
    pub(super) node: Node,
    above: Option<Branch<'v>>,
}

impl<'v> Place<'v> {
    pub(super) fn top(node: Node) -> Self {
        Self { node, above: None }
    }

    /// The child on this side (`true`: right).
    #[inline(always)]
    pub(super) fn below(branch: Branch<'v>, right: bool) -> Self {
        Self { node: branch.child(right), above: Some(branch) }
    }
}

impl Version {
    /// `None` for a bucket.
    #[inline(always)]
    pub(super) fn branch(&self, node: Node) -> Option<Branch<'_>> {
        self.nodes.branch(node).inspect(|branch| assert!(branch.born <= self.number, "{LOST}"))
    }

    /// The node at a place that was reached from the root, with its hash.
    pub(super) fn link(&self, place: Place<'_>) -> Link {
        let link = place.above.map(|above| above.link(above.child(true) == place.node));
        link.or(self.root).expect("a tree with a place has a root")
    }

    /// What is in memory of a bucket.
    pub(super) fn stub(&self, bucket: Node) -> Stub {
        self.nodes.buckets.get(bucket.number()).filter(|stub| stub.born <= self.number).expect(LOST)
    }

    /// Follows the bits of a key down to a bucket, or to a branch at `limit` or deeper.
    pub(super) fn toward<'v>(&'v self, mut place: Place<'v>, key: &[u8], limit: u16) -> Place<'v> {
        while let Some(branch) = self.branch(place.node).filter(|branch| branch.d < limit) {
            place = Place::below(branch, bit(key, branch.d));
        }
        place
    }

    /// The first key of the bucket below `node` to which the bits of `key` lead: the first of all for an empty one.
    pub(super) fn key_toward(&self, node: Node, key: &[u8]) -> Vec<u8> {
        self.stub(self.toward(Place::top(node), key, u16::MAX).node).first_key()
    }

    /// The bucket that a key belongs to; `None` if the key would get a bucket of its own.
    pub(super) fn bucket_of(&self, key: &[u8]) -> Option<(Place<'_>, Stub)> {
        let place = self.toward(Place::top(self.root?.node), key, u16::MAX);
        Some((place, self.bucket_at(place, key)?))
    }

    /// The same, where the bits of `key` have led to this bucket.
    pub(super) fn bucket_at(&self, place: Place<'_>, key: &[u8]) -> Option<Stub> {
        Some(self.stub(place.node)).filter(|stub| match (stub.first_difference(key), place.above) {
            (Some(difference), Some(above)) => difference > above.d,
            _ => true,
        })
    }
}

/// On which side of a branch at depth `d` a key belongs (`true`: right).
#[inline]
pub(super) fn bit(key: &[u8], d: u16) -> bool {
    Bits::of_key(key).bit(usize::from(d)) == Some(true)
}

/// Keys that go down together: more than a processor has loads in flight, and few enough that all they need stays in its cache.
pub(super) const GROUP: usize = 32;

/// Loads the paths of these keys, which ascend, and the buckets at their ends that are in memory. Returns where each path ends; nothing
/// in an empty tree.
pub(super) fn prefetch<'v>(version: &'v Version, keys: &[&[u8]]) -> Vec<Place<'v>> {
    let (Some(root), Some(first), Some(last)) = (version.root, keys.first(), keys.last()) else {
        return Vec::new();
    };
    // The keys are in order, but lie all over their block.
    black_box(keys.iter().filter_map(|key| key.first()).fold(0, |sum, byte| sum ^ byte));
    // What the first key has in common with the last, it has with all.
    let parting = first_difference(first, last).unwrap_or(u16::MAX);
    let mut places = vec![version.toward(Place::top(root.node), first, parting); keys.len()];
    let mut level = Loads::new(&version.nodes, keys.len());
    loop {
        for (place, key) in places.iter_mut().zip(keys) {
            if let Some(branch) = version.branch(place.node) {
                *place = Place::below(branch, bit(key, branch.d));
                level.add(place.node);
            }
        }
        if !level.run() {
            break;
        }
    }
    version.nodes.buckets.touch(places.iter().map(|place| place.node.number()));
    places
}
