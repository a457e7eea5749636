//! Changing a state tree: one pass over its branches for all the leaves of a block.
//!
//! The changed leaves come in key order. A cursor moves from slot to slot; a slot is where a bucket hangs or will hang. On
//! the way up it rebuilds and hashes each branch once; on the way down it remembers the branches it opened. The old version
//! is never changed, so an error leaves it as it was, and readers may keep it as long as they like.

use std::sync::Arc;

use quorate_core::{position::LogIndex, state_tree::first_difference};

use super::{
    assemble::assemble,
    bucket::{LeafOperation, key_of, merge},
    node::{Node, Spares, Stub, bit},
    packed::NewLeaves,
    prefetch::GROUP,
    snapshot::{LeafReader, StateTreeSnapshot},
};
use crate::{
    effects::{BucketChange, BucketSummary},
    error::StateTreeError,
    view::LeafSource,
};

pub(super) struct Cursor<'a, 's, S: LeafSource> {
    old: &'a StateTreeSnapshot,
    reader: &'a LeafReader<'s, S>,
    spares: &'a mut Spares,
    /// The branches above the cursor, from the root.
    path: Vec<Step>,
    /// Those of the slot. Its memory serves all slots.
    new_leaves: NewLeaves,
    changes: Vec<BucketChange>,
    new_keys: u64,
    new_buckets: u64,
}

/// A branch above the cursor.
struct Step {
    d: u16,
    /// Whether the cursor is on the right side.
    right: bool,
    /// The subtree on the other side.
    sibling: Arc<Node>,
}

impl<'a, 's, S: LeafSource> Cursor<'a, 's, S> {
    pub(super) fn new(
        old: &'a StateTreeSnapshot,
        reader: &'a LeafReader<'s, S>,
        spares: &'a mut Spares,
    ) -> Self {
        let (path, new_leaves, changes) = Default::default();
        Self { old, reader, spares, path, new_leaves, changes, new_keys: 0, new_buckets: 0 }
    }

    /// The version with these leaves, which are in ascending order of their keys, and the buckets that differ.
    pub(super) fn run<B: LeafOperation>(
        mut self,
        leaves: &[(LogIndex, B)],
    ) -> Result<(StateTreeSnapshot, Vec<BucketChange>), StateTreeError<S::Error>> {
        self.changes.reserve(leaves.len());
        let mut node = self.old.root.clone();
        let mut previous = None;
        let mut rest = leaves;
        let mut not_prefetched = leaves.len();
        while let Some((_, op)) = rest.first() {
            if rest.len() <= not_prefetched {
                self.old.prefetch(rest.iter().map(|(_, op)| key_of(op.as_ref())));
                not_prefetched = rest.len().saturating_sub(GROUP);
            }
            let key = key_of(op.as_ref());
            node = match (previous, node) {
                (Some(previous), Some(done)) => self.advance(done, previous, key),
                (_, node) => node.and_then(|top| self.descend(top, key)),
            };
            let (here, beyond) = rest.split_at(self.count_inside(key, rest));
            node = Some(self.rewrite(node, here)?);
            previous = here.last().map(|(_, op)| key_of(op.as_ref()));
            rest = beyond;
        }
        while !self.path.is_empty()
            && let Some(done) = node.take()
        {
            node = Some(self.ascend(done));
        }
        let new = StateTreeSnapshot {
            root: node,
            keys: self.old.keys + self.new_keys,
            buckets: self.old.buckets + self.new_buckets,
            ..self.old.clone()
        };
        Ok((new, self.changes))
    }

    /// Moves from a finished slot, in which `previous` lies, to the slot of `key`, which is further right. Returns the node
    /// there; `None` for a new slot.
    fn advance(&mut self, mut done: Arc<Node>, previous: &[u8], key: &[u8]) -> Option<Arc<Node>> {
        let parting = first_difference(previous, key).expect("the leaves of an update have distinct keys");
        while self.path.last().is_some_and(|step| step.d > parting) {
            done = self.ascend(done);
        }
        match self.path.last_mut() {
            Some(step) if step.d == parting => {
                step.right = true;
                let right = std::mem::replace(&mut step.sibling, done);
                self.descend(right, key)
            }
            _ => {
                self.path.push(Step { d: parting, right: true, sibling: done });
                None
            }
        }
    }

    /// Moves from the top of an unchanged subtree down to the slot of `key` in it; returns `None` for a new slot. `key` and all
    /// keys of the subtree share the bits that lead to it.
    fn descend(&mut self, top: Arc<Node>, key: &[u8]) -> Option<Arc<Node>> {
        let entered = self.path.len();
        let slot = self.walk(&top, key, u16::MAX);
        let parting = first_difference(key, &slot.stub().first_key);
        match (parting, self.path.last()) {
            // The key differs from that bucket, and so from all keys there, further up.
            (Some(parting), Some(above)) if parting < above.d => {
                self.path.truncate(entered);
                let sibling = self.walk(&top, key, parting);
                self.path.push(Step { d: parting, right: bit(key, parting), sibling });
                None
            }
            _ => Some(slot),
        }
    }

    /// Follows the bits of a key from `top` down to a bucket, or to a branch at `limit` or deeper.
    fn walk(&mut self, top: &Arc<Node>, key: &[u8], limit: u16) -> Arc<Node> {
        let mut node = top;
        while let Node::Branch(branch) = &**node
            && branch.d < limit
        {
            let right = bit(key, branch.d);
            let sibling = Arc::clone(branch.child(!right));
            self.path.push(Step { d: branch.d, right, sibling });
            node = branch.child(right);
        }
        Arc::clone(node)
    }

    /// Joins a finished subtree with the other side of the branch above it.
    fn ascend(&mut self, done: Arc<Node>) -> Arc<Node> {
        let step = self.path.pop().expect("the cursor is below a branch");
        let (left, right) = if step.right { (step.sibling, done) } else { (done, step.sibling) };
        self.spares.join(step.d, left, right)
    }

    /// How many of the leaves lie in the slot where the cursor is. The first one, with `key`, does.
    fn count_inside<B: AsRef<[u8]>>(&self, key: &[u8], leaves: &[(LogIndex, B)]) -> usize {
        let Some(above) = self.path.last() else {
            return leaves.len();
        };
        let inside = |op: &[u8]| first_difference(key, key_of(op)).is_none_or(|parting| parting > above.d);
        leaves.iter().take_while(|(_, op)| inside(op.as_ref())).count()
    }

    /// Builds the slot's new subtree: its bucket, if it has one, with these leaves.
    fn rewrite<B: LeafOperation>(
        &mut self,
        slot: Option<Arc<Node>>,
        leaves: &[(LogIndex, B)],
    ) -> Result<Arc<Node>, StateTreeError<S::Error>> {
        let stub = slot.as_deref().map(Node::stub);
        let bucket = slot.as_ref().map(|node| self.old.load(self.reader, node, node.stub())).transpose()?;
        self.new_leaves.clear();
        for (index, op) in leaves {
            let (fixed, key) = op.as_ref().split_first_chunk().expect("a leaf has an operation");
            self.new_leaves.push(*index, op.position(), fixed, key);
        }
        let merged = merge(bucket.as_deref(), &self.new_leaves);
        self.new_keys += as_u64(merged.len() - stub.map_or(0, Stub::len));
        let built = assemble(merged, stub);
        // From here on the cache may evict it.
        drop(bucket);
        self.new_buckets += as_u64(built.buckets.len() - usize::from(stub.is_some()));
        self.record(stub, built.buckets.iter().map(|(node, _)| node.stub()));
        for (node, bucket) in built.buckets {
            self.old.cache.admit(&node, bucket);
        }
        Ok(built.node)
    }

    /// Notes what is to be stored, in key order: the slot's buckets, and the removal of the old one if no bucket begins
    /// with its first key any more. A bucket's first key only ever gets smaller.
    fn record<'b>(&mut self, old: Option<&Stub>, new: impl Iterator<Item = &'b Stub>) {
        let from = self.changes.len();
        let mut gone = old.map(|old| &*old.first_key);
        for stub in new {
            gone = gone.filter(|key| **key != *stub.first_key);
            let bucket = Some(BucketSummary { hash: stub.hash, count: stub.count() });
            self.changes.push(BucketChange { first_key: stub.first_key.to_vec(), bucket });
        }
        if let Some(key) = gone {
            let at = self.changes[from..].partition_point(|change| change.first_key.as_slice() < key);
            self.changes.insert(from + at, BucketChange { first_key: key.to_vec(), bucket: None });
        }
    }
}

fn as_u64(count: usize) -> u64 {
    u64::try_from(count).expect("a count of things in memory fits")
}
