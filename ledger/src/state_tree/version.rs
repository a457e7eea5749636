//! One version of a tree, and the way down from its root.
//!
//! Contract: while anybody has a version, its nodes do not change. That is checked on the way down: a node that was used again is
//! younger than the version.

use std::sync::Arc;

use quorate_core::state_tree::Bits;

use super::{
    cache::Stub,
    node::{Branch, Link, Node, Nodes},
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
