//! Makes new nodes of a state tree: at once, or as a *draft* whose hashes are [computed together](super::plan).
//!
//! Drafts are for processors that hash faster in [lanes](crate::lanes). Others would only pay for the bookkeeping, which adds up
//! to a quarter to all that an update does besides hashing.
//!
//! Contract: both ways give the same nodes and the same buckets, so that replicas on different processors agree.

use std::sync::Arc;

use quorate_core::hash::Hash;

use super::{
    bucket::{self, KEPT_FROM, split},
    node::{Node, Spares, Stub},
    packed::{Leaf, PackedBucket},
    plan::{Plan, Planned},
};
use crate::lanes::Lanes;

/// Branches above a changed bucket that it shares with no other, in a tree of some millions of keys.
const USUAL_BRANCHES: usize = 12;

pub(super) enum Subtree {
    Built(Arc<Node>),
    /// It is known by its hash, until [`Builder::build`].
    Drafted(Planned),
}

/// A bucket's node, and the leaves that it does not hold yet.
pub(super) type NewBucket = (Arc<Node>, PackedBucket);

pub(super) struct Builder {
    spares: Spares,
    /// Without them, nothing is drafted.
    lanes: Option<Lanes>,
    draft: Draft,
    buckets: Vec<NewBucket>,
}

#[derive(Default)]
struct Draft {
    plan: Plan,
    buckets: Vec<DraftedBucket>,
    /// The hashes that buckets keep and do not have yet: the numbers of the bucket and of the leaf before the joint, and the hash.
    joints: Vec<(usize, usize, Planned)>,
    /// Those above the buckets. Children come before their parents.
    branches: Vec<DraftedBranch>,
}

struct DraftedBucket {
    hash: Planned,
    first_key: Arc<[u8]>,
    count: u32,
    leaves: PackedBucket,
}

struct DraftedBranch {
    hash: Planned,
    d: u16,
    left: Subtree,
    right: Subtree,
}

impl Builder {
    pub(super) fn new(spares: Spares, lanes: Option<Lanes>) -> Self {
        Self { spares, lanes, draft: Draft::default(), buckets: Vec::new() }
    }

    /// Makes room for what is usually drafted if so many buckets change: a draft that has to grow is copied each time.
    pub(super) fn reserve(&mut self, buckets: usize) {
        if self.lanes.is_some() {
            let Draft { plan, buckets: drafted, joints, branches } = &mut self.draft;
            plan.reserve(buckets * KEPT_FROM, buckets * (USUAL_BRANCHES + 2 * KEPT_FROM));
            drafted.reserve(2 * buckets);
            joints.reserve(buckets * KEPT_FROM);
            branches.reserve(buckets * USUAL_BRANCHES);
        }
    }

    /// The branch over two subtrees whose keys differ first at bit `d`.
    #[inline(always)]
    pub(super) fn branch(&mut self, d: u16, left: Subtree, right: Subtree) -> Subtree {
        match (left, right) {
            (Subtree::Built(left), Subtree::Built(right)) if self.lanes.is_none() => {
                Subtree::Built(self.spares.join(d, left, right))
            }
            (left, right) => Subtree::Drafted(self.draft.branch(d, left, right)),
        }
    }

    /// The bucket of these [merged](bucket::merge) leaves, which fit one.
    pub(super) fn bucket(&mut self, first_key: Arc<[u8]>, leaves: &mut [Leaf<'_>]) -> Subtree {
        let count = u32::try_from(leaves.len()).expect("a bucket has few keys");
        if self.lanes.is_some() {
            let hash = self.draft.root(leaves, 0, leaves.len());
            self.draft.buckets.push(DraftedBucket { hash, first_key, count, leaves: pack(leaves) });
            return Subtree::Drafted(hash);
        }
        let stub = Stub::new(first_key, bucket::root(leaves), count);
        Subtree::Built(self.finish_bucket(stub, pack(leaves)))
    }

    fn finish_bucket(&mut self, stub: Stub, leaves: PackedBucket) -> Arc<Node> {
        let node = Arc::new(Node::Bucket(stub));
        self.buckets.push((Arc::clone(&node), leaves));
        node
    }

    /// Builds all that is drafted. The subtrees that have no parent yet are `one`, whose node is returned, and the `others`.
    pub(super) fn build<'s>(
        &mut self,
        one: Subtree,
        others: impl Iterator<Item = &'s mut Subtree>,
    ) -> Arc<Node> {
        let mut built = self.lanes.map(|lanes| self.build_draft(lanes)).unwrap_or_default();
        for other in others {
            if let Subtree::Drafted(hash) = *other {
                *other = Subtree::Built(built.take(Subtree::Drafted(hash)));
            }
        }
        built.take(one)
    }

    fn build_draft(&mut self, lanes: Lanes) -> Built {
        let Draft { plan, mut buckets, joints, branches } = std::mem::take(&mut self.draft);
        let hashes = plan.compute(lanes);
        for (bucket, leaf, hash) in joints {
            buckets[bucket].leaves.set_joint(leaf, &hashes[hash]);
        }
        let mut built = Built(vec![None; hashes.len()]);
        for DraftedBucket { hash, first_key, count, leaves } in buckets {
            built.0[hash.number()] =
                Some(self.finish_bucket(Stub::new(first_key, hashes[hash], count), leaves));
        }
        for DraftedBranch { hash, d, left, right } in branches {
            let children = [built.take(left), built.take(right)];
            built.0[hash.number()] = Some(self.spares.branch(d, hashes[hash], children));
        }
        built
    }

    /// The buckets that were built since the last call.
    pub(super) fn take_buckets(&mut self) -> impl Iterator<Item = NewBucket> {
        self.buckets.drain(..)
    }
}

impl Draft {
    fn branch(&mut self, d: u16, left: Subtree, right: Subtree) -> Planned {
        let [left_hash, right_hash] = [&left, &right].map(|child| match child {
            Subtree::Built(node) => self.plan.known(*node.hash()),
            Subtree::Drafted(hash) => *hash,
        });
        let hash = self.plan.branch(d, left_hash, right_hash);
        self.branches.push(DraftedBranch { hash, d, left, right });
        hash
    }

    /// As [`bucket::root`], for a run that begins at leaf `first` of the next bucket, which has `count` leaves. A hash that is to be
    /// kept only gets its room.
    fn root(&mut self, run: &mut [Leaf<'_>], first: usize, count: usize) -> Planned {
        let Some(at) = split(run) else { return self.plan.leaf(&run[0]) };
        if let Some(kept) = bucket::kept(run, at) {
            return self.plan.known(kept);
        }
        let (left, right) = run.split_at_mut(at + 1);
        let (left, right) = (self.root(left, first, count), self.root(right, first + at + 1, count));
        let hash = self.plan.branch(run[at].d, left, right);
        let is_kept = (KEPT_FROM..count).contains(&run.len());
        run[at].joint = is_kept.then_some(Hash::ZERO);
        if is_kept {
            self.joints.push((self.buckets.len(), first + at, hash));
        }
        hash
    }
}

/// The nodes of a draft that no branch has taken, by the numbers of their hashes.
#[derive(Default)]
struct Built(Vec<Option<Arc<Node>>>);

impl Built {
    fn take(&mut self, subtree: Subtree) -> Arc<Node> {
        match subtree {
            Subtree::Built(node) => node,
            Subtree::Drafted(hash) => self.0[hash.number()].take().expect("a subtree has one parent"),
        }
    }
}

fn pack(leaves: &mut [Leaf<'_>]) -> PackedBucket {
    // The node has the topmost hash, and the joint after the last leaf is no part of this bucket.
    for at in split(leaves).into_iter().chain([leaves.len() - 1]) {
        leaves[at].joint = None;
    }
    PackedBucket::new(leaves)
}
