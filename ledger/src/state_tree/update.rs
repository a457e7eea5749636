//! Changing a state tree: one pass over its branches for all the leaves of a block.
//!
//! The changed leaves come in key order. A cursor moves from slot to slot; a slot is where a bucket hangs or will hang. On
//! the way up it rebuilds and hashes each branch once; on the way down it remembers the branches it opened. The old version
//! is never changed, so an error leaves it as it was, and readers may keep it as long as they like.
//!
//! [`assemble`] builds buckets from leaves in key order, and the branches above them where one bucket is not enough.
//! The tree over sorted keys is the Cartesian tree of the first bits at which neighbours differ, so one pass with a
//! stack builds it bottom-up.

use std::ops::Range;

use quorate_core::{position::LogIndex, state_tree::first_difference};

use super::{
    bucket::{LeafOperation, key_of, merge},
    builder::{Builder, NewBucket, Replaced, Subtree, USUAL_BRANCHES},
    cache::{Contents, Stub},
    node::Link,
    packed::{Leaf, NewLeaves},
    snapshot::{LeafReader, StateTreeSnapshot},
    version::{GROUP, bit},
};
use crate::{effects::BucketChange, error::StateTreeError, view::LeafSource};

/// Slots that are built together: enough that each level of a draft has many hashes, and few enough for the processor's cache.
const SLOTS: usize = 64;

pub(super) struct Cursor<'a, 's, S: LeafSource> {
    old: &'a StateTreeSnapshot,
    reader: &'a LeafReader<'s, S>,
    builder: Builder<'a>,
    /// The branches above the cursor, from the root.
    path: Vec<Step>,
    /// Those of the slot. Its memory serves all slots.
    new_leaves: NewLeaves,
    /// The most keys in a new bucket.
    limit: usize,
    update: Update,
}

/// A new version, and how it differs from the old one.
pub(super) struct Update {
    pub(super) root: Option<Link>,
    pub(super) keys: u64,
    pub(super) buckets: u64,
    /// In key order.
    pub(super) changes: Vec<BucketChange>,
    /// The nodes that only the old one has.
    pub(super) replaced: Vec<Replaced>,
}

/// The bucket of the old version that hangs at the cursor; `None` where a new one will hang.
type Slot = Option<(Link, Stub)>;

/// A branch above the cursor.
struct Step {
    d: u16,
    /// Whether the cursor is on the right side.
    right: bool,
    /// The subtree on the other side. A right one is always of the old version.
    sibling: Subtree,
}

impl<'a, 's, S: LeafSource> Cursor<'a, 's, S> {
    pub(super) fn new(
        old: &'a StateTreeSnapshot,
        reader: &'a LeafReader<'s, S>,
        builder: Builder<'a>,
        limit: usize,
    ) -> Self {
        let (path, new_leaves, changes, replaced) = Default::default();
        let update =
            Update { root: old.version.root, keys: old.keys, buckets: old.buckets, changes, replaced };
        Self { old, reader, builder, path, new_leaves, limit, update }
    }

    /// The version with these leaves, which are in ascending order of their keys.
    pub(super) fn run<B: LeafOperation>(
        mut self,
        leaves: &[(LogIndex, B)],
    ) -> Result<Update, StateTreeError<S::Error>> {
        self.update.changes.reserve(leaves.len());
        self.update.replaced.reserve(leaves.len().min(SLOTS) * USUAL_BRANCHES);
        if let Err(error) = self.write(leaves) {
            self.builder.give_up();
            return Err(error);
        }
        Ok(self.update)
    }

    fn write<B: LeafOperation>(&mut self, leaves: &[(LogIndex, B)]) -> Result<(), StateTreeError<S::Error>> {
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
                None => self.old.version.root.and_then(|top| self.descend(top, key)),
            };
            let (here, beyond) = rest.split_at(self.count_inside(key, rest));
            let mut subtree = self.rewrite(slot, here)?;
            slots += 1;
            if slots % SLOTS == 0 {
                self.build(&mut subtree);
            }
            done = here.last().map(|(_, op)| (subtree, key_of(op.as_ref())));
            rest = beyond;
        }
        let Some((done, _)) = done else { return Ok(()) };
        let mut top = self.ascend(done, None);
        self.build(&mut top);
        self.update.root = Some(top.link);
        Ok(())
    }

    /// Moves from a finished slot, in which `previous` lies, to the slot of `key`, which is further right.
    fn advance(&mut self, done: Subtree, previous: &[u8], key: &[u8]) -> Slot {
        let parting = first_difference(previous, key).expect("the leaves of an update have distinct keys");
        let done = self.ascend(done, Some(parting));
        match self.path.last_mut() {
            Some(step) if step.d == parting => {
                step.right = true;
                let right = std::mem::replace(&mut step.sibling, done).link;
                self.descend(right, key)
            }
            _ => {
                self.path.push(Step { d: parting, right: true, sibling: done });
                None
            }
        }
    }

    /// Moves from the top of an unchanged subtree down to the slot of `key` in it. `key` and all keys of the subtree share the bits
    /// that lead to it.
    fn descend(&mut self, top: Link, key: &[u8]) -> Slot {
        let (steps, replaced) = (self.path.len(), self.update.replaced.len());
        let bucket = self.walk(top, key, u16::MAX);
        let stub = self.old.version.stub(bucket.node);
        match (stub.first_difference(key), self.path.last()) {
            // The key differs from that bucket, and so from all keys there, further up.
            (Some(parting), Some(above)) if parting < above.d => {
                self.path.truncate(steps);
                self.update.replaced.truncate(replaced);
                let sibling = self.walk(top, key, parting).into();
                self.path.push(Step { d: parting, right: bit(key, parting), sibling });
                None
            }
            _ => Some((bucket, stub)),
        }
    }

    /// Opens the branches along the bits of a key, from `link` down to a bucket, or to a branch at `limit` or deeper.
    fn walk(&mut self, mut link: Link, key: &[u8], limit: u16) -> Link {
        while let Some(branch) = self.old.version.branch(link.node).filter(|branch| branch.d < limit) {
            let right = bit(key, branch.d);
            self.path.push(Step { d: branch.d, right, sibling: branch.link(!right).into() });
            self.update.replaced.push(Replaced { node: link.node, born: branch.born });
            link = branch.link(right);
        }
        link
    }

    /// Joins a finished subtree with the other sides of the branches above it: all of them, or those deeper than `limit`.
    fn ascend(&mut self, mut done: Subtree, limit: Option<u16>) -> Subtree {
        while let Some(step) = self.path.pop_if(|step| Some(step.d) > limit) {
            let (left, right) = if step.right { (step.sibling, done) } else { (done, step.sibling) };
            done = self.builder.branch(step.d, left, right);
        }
        done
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
        slot: Slot,
        leaves: &[(LogIndex, B)],
    ) -> Result<Subtree, StateTreeError<S::Error>> {
        let mut bucket = None;
        if let Some((link, stub)) = slot {
            self.update.replaced.push(Replaced { node: link.node, born: stub.born });
            self.update.keys -= u64::from(stub.count);
            self.update.buckets -= 1;
            let count = stub.count;
            bucket = Some((self.old.load(self.reader, link, stub)?, count));
        }
        self.new_leaves.clear();
        for (index, op) in leaves {
            let (fixed, key) = op.as_ref().split_first_chunk().expect("a leaf has an operation");
            self.new_leaves.push(*index, op.position(), fixed, key);
        }
        let merged = merge(bucket.as_ref().map(|(bucket, count)| (bucket, *count)), &self.new_leaves);
        Ok(assemble(merged, self.limit, &mut self.builder))
    }

    /// Builds `here`, where the cursor is, and all that is drafted to its left. Notes what is to be stored, in key order.
    fn build(&mut self, here: &mut Subtree) {
        let (nodes, born) = (&self.old.version.nodes, self.builder.born);
        let Update { keys, buckets, changes, .. } = &mut self.update;
        let open = self.path.iter_mut().map(|step| &mut step.sibling).chain([here]);
        for NewBucket { subtree, count, leaves } in self.builder.build(open, changes) {
            *keys += u64::from(count);
            *buckets += 1;
            let stub = Stub { born, count, contents: Contents::Leaves(leaves) };
            nodes.buckets.put(subtree.link.node.number(), stub);
        }
    }
}

/// Builds the subtree over [merged](super::bucket::merge) leaves: at least one, perhaps more than the `limit` of one bucket.
fn assemble(leaves: Vec<Leaf<'_>>, limit: usize, builder: &mut Builder<'_>) -> Subtree {
    let mut assembly = Assembly { leaves, limit, builder };
    let whole = assembly.whole();
    assembly.seal(whole)
}

/// A subtree under construction.
enum Piece {
    /// Leaves that fit a bucket, perhaps only a part of one.
    Inside(Range<usize>),
    /// More leaves than fit a bucket.
    Upper(Subtree),
}

struct Assembly<'a, 't> {
    leaves: Vec<Leaf<'a>>,
    limit: usize,
    builder: &'a mut Builder<'t>,
}

impl Assembly<'_, '_> {
    /// The piece that has all leaves.
    fn whole(&mut self) -> Piece {
        if self.leaves.len() <= self.limit {
            return Piece::Inside(0..self.leaves.len());
        }
        let mut open: Vec<(u16, Piece)> = Vec::new();
        let mut last = Piece::Inside(0..1);
        for at in 1..self.leaves.len() {
            let d = self.leaves[at - 1].d;
            while let Some((deeper, left)) = open.pop_if(|(other, _)| *other > d) {
                last = self.combine(deeper, left, last);
            }
            open.push((d, last));
            last = Piece::Inside(at..at + 1);
        }
        open.into_iter().rfold(last, |right, (d, left)| self.combine(d, left, right))
    }

    /// The branch over two pieces whose keys differ first at bit `d`.
    fn combine(&mut self, d: u16, left: Piece, right: Piece) -> Piece {
        match (left, right) {
            (Piece::Inside(left), Piece::Inside(right)) if left.len() + right.len() <= self.limit => {
                Piece::Inside(left.start..right.end)
            }
            (left, right) => {
                let (left, right) = (self.seal(left), self.seal(right));
                Piece::Upper(self.builder.branch(d, left, right))
            }
        }
    }

    /// Closes a piece: what fits a bucket becomes one.
    fn seal(&mut self, piece: Piece) -> Subtree {
        match piece {
            Piece::Upper(subtree) => subtree,
            Piece::Inside(range) => self.builder.bucket(&mut self.leaves[range]),
        }
    }
}
