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
    builder::{Builder, Subtree},
    node::{Node, Stub, bit},
    packed::NewLeaves,
    prefetch::GROUP,
    snapshot::{LeafReader, StateTreeSnapshot},
};
use crate::{
    effects::{BucketChange, BucketSummary},
    error::StateTreeError,
    view::LeafSource,
};

/// Slots that are built together: enough that each level of a draft has many hashes, and few enough for the processor's cache.
const SLOTS: usize = 64;

pub(super) struct Cursor<'a, 's, S: LeafSource> {
    old: &'a StateTreeSnapshot,
    reader: &'a LeafReader<'s, S>,
    builder: Builder,
    /// The branches above the cursor, from the root.
    path: Vec<Step>,
    /// Those of the slot. Its memory serves all slots.
    new_leaves: NewLeaves,
    /// First keys with which no bucket begins any more, since a smaller key has come in.
    gone: Vec<Arc<[u8]>>,
    changes: Vec<BucketChange>,
    /// Of the new version, so far.
    keys: u64,
    buckets: u64,
}

/// A branch above the cursor.
struct Step {
    d: u16,
    /// Whether the cursor is on the right side.
    right: bool,
    /// The subtree on the other side. A right one is always of the old version.
    sibling: Subtree,
}

impl<'a, 's, S: LeafSource> Cursor<'a, 's, S> {
    pub(super) fn new(old: &'a StateTreeSnapshot, reader: &'a LeafReader<'s, S>, builder: Builder) -> Self {
        let (path, new_leaves, gone, changes) = Default::default();
        Self { old, reader, builder, path, new_leaves, gone, changes, keys: old.keys, buckets: old.buckets }
    }

    /// The version with these leaves, which are in ascending order of their keys, and the buckets that differ.
    pub(super) fn run<B: LeafOperation>(
        mut self,
        leaves: &[(LogIndex, B)],
    ) -> Result<(StateTreeSnapshot, Vec<BucketChange>), StateTreeError<S::Error>> {
        self.changes.reserve(leaves.len());
        // The slot that was rewritten last, and its last key.
        let mut done: Option<(Subtree, &[u8])> = None;
        let mut rest = leaves;
        let (mut not_prefetched, mut slots) = (leaves.len(), 0);
        while let Some((_, op)) = rest.first() {
            if rest.len() <= not_prefetched {
                self.old.prefetch(rest.iter().map(|(_, op)| key_of(op.as_ref())));
                not_prefetched = rest.len().saturating_sub(GROUP);
            }
            if slots % SLOTS == 0 {
                self.builder.reserve(rest.len().min(SLOTS));
            }
            let key = key_of(op.as_ref());
            let slot = match done {
                Some((done, previous)) => self.advance(done, previous, key),
                None => self.old.root.clone().and_then(|top| self.descend(top, key)),
            };
            let (here, beyond) = rest.split_at(self.count_inside(key, rest));
            let mut subtree = self.rewrite(slot, here)?;
            slots += 1;
            if slots % SLOTS == 0 {
                subtree = Subtree::Built(self.build(subtree));
            }
            done = here.last().map(|(_, op)| (subtree, key_of(op.as_ref())));
            rest = beyond;
        }
        let Some((mut top, _)) = done else { return Ok((self.old.clone(), Vec::new())) };
        while !self.path.is_empty() {
            top = self.ascend(top);
        }
        let root = Some(self.build(top));
        let new = StateTreeSnapshot { root, keys: self.keys, buckets: self.buckets, ..self.old.clone() };
        Ok((new, self.changes))
    }

    /// Moves from a finished slot, in which `previous` lies, to the slot of `key`, which is further right. Returns the node
    /// there; `None` for a new slot.
    fn advance(&mut self, mut done: Subtree, previous: &[u8], key: &[u8]) -> Option<Arc<Node>> {
        let parting = first_difference(previous, key).expect("the leaves of an update have distinct keys");
        while self.path.last().is_some_and(|step| step.d > parting) {
            done = self.ascend(done);
        }
        match self.path.last_mut() {
            Some(step) if step.d == parting => {
                step.right = true;
                let Subtree::Built(right) = std::mem::replace(&mut step.sibling, done) else {
                    unreachable!("nothing to the right of the cursor is drafted")
                };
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
                let sibling = Subtree::Built(self.walk(&top, key, parting));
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
            let sibling = Subtree::Built(Arc::clone(branch.child(!right)));
            self.path.push(Step { d: branch.d, right, sibling });
            node = branch.child(right);
        }
        Arc::clone(node)
    }

    /// Joins a finished subtree with the other side of the branch above it.
    fn ascend(&mut self, done: Subtree) -> Subtree {
        let step = self.path.pop().expect("the cursor is below a branch");
        let (left, right) = if step.right { (step.sibling, done) } else { (done, step.sibling) };
        self.builder.branch(step.d, left, right)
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
    ) -> Result<Subtree, StateTreeError<S::Error>> {
        let stub = slot.as_deref().map(Node::stub);
        let bucket = slot.as_ref().map(|node| self.old.load(self.reader, node, node.stub())).transpose()?;
        self.new_leaves.clear();
        for (index, op) in leaves {
            let (fixed, key) = op.as_ref().split_first_chunk().expect("a leaf has an operation");
            self.new_leaves.push(*index, op.position(), fixed, key);
        }
        let merged = merge(bucket.as_deref(), &self.new_leaves);
        self.keys += as_u64(merged.len() - stub.map_or(0, Stub::len));
        self.buckets -= u64::from(stub.is_some());
        let mut first_key = stub.map(|stub| Arc::clone(&stub.first_key));
        let subtree = assemble(merged, &mut first_key, &mut self.builder);
        self.gone.extend(first_key);
        Ok(subtree)
    }

    /// Builds `here`, where the cursor is, and all that is drafted to its left. Notes what is to be stored, in key order.
    fn build(&mut self, here: Subtree) -> Arc<Node> {
        let here = self.builder.build(here, self.path.iter_mut().map(|step| &mut step.sibling));
        let from = self.changes.len();
        for (node, leaves) in self.builder.take_buckets() {
            self.buckets += 1;
            let stub = node.stub();
            let bucket = Some(BucketSummary { hash: stub.hash, count: stub.count() });
            self.changes.push(BucketChange { first_key: stub.first_key.to_vec(), bucket });
            self.old.cache.admit(&node, leaves);
        }
        for first_key in self.gone.drain(..) {
            self.changes.push(BucketChange { first_key: first_key.to_vec(), bucket: None });
        }
        self.changes[from..].sort_by(|a, b| a.first_key.cmp(&b.first_key));
        here
    }
}

fn as_u64(count: usize) -> u64 {
    u64::try_from(count).expect("a count of things in memory fits")
}
