//! Builds buckets from leaves in key order, and the branches above them where one bucket is not enough.
//!
//! The tree over sorted keys is the Cartesian tree of the first bits at which neighbours differ, so one pass with a
//! stack builds it bottom-up.

use std::{ops::Range, sync::Arc};

use super::{
    bucket::{self, MAX_BUCKET_KEYS},
    node::{Node, Stub, join},
    packed::{Leaf, PackedBucket},
};

/// A subtree.
pub(super) struct Assembled {
    pub(super) node: Arc<Node>,
    /// Its buckets in key order: the nodes, and the leaves that they do not hold yet.
    pub(super) buckets: Vec<(Arc<Node>, PackedBucket)>,
}

/// Builds the subtree over [merged](bucket::merge) leaves: at least one, perhaps too many for one bucket. `old` is the bucket as
/// it was.
pub(super) fn assemble(leaves: Vec<Leaf<'_>>, old: Option<&Stub>) -> Assembled {
    let mut assembly = Assembly { leaves, buckets: Vec::with_capacity(1), old };
    let whole = assembly.whole();
    let node = assembly.seal(whole);
    let mut buckets = assembly.buckets;
    buckets.sort_unstable_by(|(a, _), (b, _)| a.first_key().cmp(b.first_key()));
    Assembled { node, buckets }
}

/// A subtree under construction.
enum Piece {
    /// Leaves that fit a bucket, perhaps only a part of one.
    Inside(Range<usize>),
    /// More leaves than fit a bucket.
    Upper(Arc<Node>),
}

struct Assembly<'a> {
    old: Option<&'a Stub>,
    leaves: Vec<Leaf<'a>>,
    buckets: Vec<(Arc<Node>, PackedBucket)>,
}

impl Assembly<'_> {
    /// The piece that has all leaves.
    fn whole(&mut self) -> Piece {
        if self.leaves.len() <= MAX_BUCKET_KEYS {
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
            (Piece::Inside(left), Piece::Inside(right)) if left.len() + right.len() <= MAX_BUCKET_KEYS => {
                Piece::Inside(left.start..right.end)
            }
            (left, right) => {
                let left = self.seal(left);
                Piece::Upper(join(d, left, self.seal(right)))
            }
        }
    }

    /// Closes a piece: what fits a bucket becomes one.
    fn seal(&mut self, piece: Piece) -> Arc<Node> {
        let leaves = match piece {
            Piece::Upper(node) => return node,
            Piece::Inside(range) => &mut self.leaves[range],
        };
        let hash = bucket::root(leaves);
        // The node has the topmost hash, and the joint after the last leaf is no part of this bucket.
        for at in bucket::split(leaves).into_iter().chain([leaves.len() - 1]) {
            leaves[at].joint = None;
        }
        let count = u32::try_from(leaves.len()).expect("a bucket has few keys");
        let same = self.old.filter(|old| leaves[0].compare(&old.first_key).is_eq());
        let first_key = same.map_or_else(|| leaves[0].key().into(), |old| Arc::clone(&old.first_key));
        let node = Arc::new(Node::Bucket(Stub::new(first_key, hash, count)));
        self.buckets.push((Arc::clone(&node), PackedBucket::new(leaves)));
        node
    }
}
