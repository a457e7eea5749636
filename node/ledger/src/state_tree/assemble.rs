//! Builds buckets from leaves in key order, and the branches above them where one bucket is not enough.
//!
//! The tree over sorted keys is the Cartesian tree of the first bits at which neighbours differ, so one pass with a
//! stack builds it bottom-up. A branch below which nothing changed keeps its hash.

use std::{ops::Range, sync::Arc};

use super::{
    bucket::{Bucket, MAX_BUCKET_KEYS, Origin},
    node::{Node, Stub, join},
    packed::PackedBucket,
};

/// A branch inside a bucket keeps its hash if it has this many leaves. Most branches have fewer: their hashes would take a third of
/// the cache, and a write needs only one or two of them.
const KEPT_FROM: usize = 4;

/// A subtree.
pub(super) struct Assembled {
    pub(super) node: Arc<Node>,
    /// Its buckets in key order: the nodes, and the leaves that they do not hold yet.
    pub(super) buckets: Vec<(Arc<Node>, PackedBucket)>,
}

/// Builds the subtree over the leaves of a bucket that was written to: at least one leaf, perhaps too many for one bucket.
/// `origins` says what happened to each leaf; with `None` no hash is known yet. `old` is the bucket as it was.
pub(super) fn assemble(bucket: Bucket, origins: Option<&[Origin]>, old: Option<&Stub>) -> Assembled {
    let mut assembly = Assembly { bucket, buckets: Vec::with_capacity(1), old };
    let kept = |at: usize| origins.is_some_and(|origins| origins[at] == Origin::Kept);
    let single = |at: usize| Piece::Inside(Inside { leaves: at..at + 1, kept: kept(at) });
    let mut open: Vec<(usize, Piece)> = Vec::with_capacity(16);
    let mut last = single(0);
    for at in 1..assembly.bucket.len() {
        let d = assembly.bucket.joint(at - 1);
        while let Some((joint, left)) = open.pop_if(|(joint, _)| assembly.bucket.joint(*joint) > d) {
            last = assembly.combine(joint, left, last);
        }
        open.push((at - 1, last));
        last = single(at);
    }
    while let Some((joint, left)) = open.pop() {
        last = assembly.combine(joint, left, last);
    }
    let node = assembly.seal(last);
    let mut buckets = assembly.buckets;
    buckets.sort_unstable_by(|(a, _), (b, _)| a.first_key().cmp(b.first_key()));
    Assembled { node, buckets }
}

/// A subtree under construction.
enum Piece {
    /// Leaves that fit a bucket, perhaps only a part of one.
    Inside(Inside),
    /// More leaves than fit a bucket.
    Upper(Arc<Node>),
}

/// A subtree inside a bucket.
struct Inside {
    leaves: Range<usize>,
    /// Whether all leaves are as they were.
    kept: bool,
}

struct Assembly<'o> {
    old: Option<&'o Stub>,
    bucket: Bucket,
    buckets: Vec<(Arc<Node>, PackedBucket)>,
}

impl Assembly<'_> {
    /// The branch over two pieces, at the joint between them.
    fn combine(&mut self, joint: usize, left: Piece, right: Piece) -> Piece {
        let d = self.bucket.joint(joint);
        match (left, right) {
            (Piece::Inside(left), Piece::Inside(right))
                if left.leaves.len() + right.leaves.len() <= MAX_BUCKET_KEYS =>
            {
                let (leaves, kept) = (left.leaves.start..right.leaves.end, left.kept && right.kept);
                if !kept {
                    self.bucket.set_joint_hash(joint, None);
                }
                if leaves.len() >= KEPT_FROM && self.bucket.joint_hash(joint).is_none() {
                    self.bucket.set_joint_hash(joint, Some(self.bucket.hash(&leaves)));
                }
                Piece::Inside(Inside { leaves, kept })
            }
            (left, right) => {
                let left = self.seal(left);
                Piece::Upper(join(d, left, self.seal(right)))
            }
        }
    }

    /// Closes a piece: what fits a bucket becomes one.
    fn seal(&mut self, piece: Piece) -> Arc<Node> {
        let subtree = match piece {
            Piece::Upper(node) => return node,
            Piece::Inside(subtree) => subtree,
        };
        let hash = self.bucket.hash(&subtree.leaves);
        // The node has the topmost hash, and the joint after the last leaf is no part of this bucket.
        for joint in self.bucket.split(&subtree.leaves).into_iter().chain([subtree.leaves.end - 1]) {
            self.bucket.set_joint_hash(joint, None);
        }
        let count = u32::try_from(subtree.leaves.len()).expect("a bucket has few keys");
        let is_all = subtree.leaves.len() == self.bucket.len();
        let bucket = if is_all { std::mem::take(&mut self.bucket) } else { self.bucket.part(subtree.leaves) };
        let same = self.old.filter(|old| *old.first_key == *bucket.key(0));
        let first_key = same.map_or_else(|| Arc::from(bucket.key(0)), |old| Arc::clone(&old.first_key));
        let node = Arc::new(Node::Bucket(Stub::new(first_key, hash, count)));
        self.buckets.push((Arc::clone(&node), PackedBucket::new(&bucket)));
        node
    }
}
