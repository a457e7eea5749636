//! Makes new nodes of a state tree: with their hashes at once, or as a *draft* whose hashes are [computed together](super::plan).
//!
//! Drafts are for processors that hash faster in [lanes](crate::lanes). Others would only pay for the bookkeeping, which adds up
//! to a quarter to all that an update does besides hashing.
//!
//! Contract: both ways give the same nodes and the same buckets, so that replicas on different processors agree.
//!
//! # Spares
//!
//! Nodes that no version has any more are used again.
//!
//! A node is in all versions from its birth until an update replaces it. It then goes on the list of the last of them. Once nobody
//! has that version, each node on its list passes to the newest older one that is still read, or is spare if it was born after that.
//! ZFS frees the blocks of snapshots in the same way.
//!
//! Contract: a version that is read for long keeps its own nodes, and none that came later. The work of an update is bounded by what
//! it changes, however much was let go of before.

use std::{ops::Range, sync::Arc};

use quorate_core::{hash::Hash, state_tree::branch_hash};

use super::{
    bucket::{self, KEPT_FROM, each_stored, split},
    node::{Kind, Link, Loads, Node, Nodes},
    packed::{Leaf, PackedBucket},
    plan::{Hashes, Plan, Planned},
    version::Version,
};
use crate::{
    effects::{BucketChange, BucketSummary},
    lanes::Lanes,
};

/// Branches above a changed bucket that it shares with no other, in a tree of some millions of keys.
pub(super) const USUAL_BRANCHES: usize = 12;

#[derive(Debug, Clone, Copy)]
pub(super) struct Subtree {
    pub(super) link: Link,
    /// Stands for the hash of the link, until [`Builder::build`] has computed that.
    planned: Option<Planned>,
}

impl From<Link> for Subtree {
    fn from(link: Link) -> Self {
        Self { link, planned: None }
    }
}

impl Subtree {
    fn drafted(node: Node, hash: Planned) -> Self {
        Self { link: Link { node, hash: Hash::ZERO }, planned: Some(hash) }
    }

    fn complete(&mut self, hashes: &Hashes) {
        if let Some(planned) = self.planned.take() {
            self.link.hash = hashes[planned];
        }
    }
}

/// A bucket whose node is still empty.
pub(super) struct NewBucket {
    pub(super) subtree: Subtree,
    pub(super) count: u32,
    pub(super) leaves: PackedBucket,
}

impl NewBucket {
    /// What is stored of the subtree over these of its leaves. All its hashes must have been computed.
    fn summary(&self, range: Range<usize>) -> BucketSummary {
        if range.len() == self.count as usize {
            return BucketSummary { hash: self.subtree.link.hash, count: self.count };
        }
        let mut leaves = Vec::with_capacity(range.len());
        leaves.extend(self.leaves.leaves().take(range.end).skip(range.start));
        BucketSummary { hash: bucket::root(&mut leaves), count: bucket::count(&leaves) }
    }
}

/// A stored bucket that changes.
struct Changed {
    first_key: Vec<u8>,
    /// The number of the new bucket that has its leaves, and which they are. `None` if no stored bucket begins with this key any more.
    leaves: Option<(usize, Range<usize>)>,
}

pub(super) struct Builder<'t> {
    nodes: &'t Nodes,
    spares: &'t mut Spares,
    /// The number of the version that is being built.
    pub(super) born: u64,
    /// All its nodes so far.
    taken: Vec<Node>,
    /// Without them, nothing is drafted.
    lanes: Option<Lanes>,
    draft: Draft,
    buckets: Vec<NewBucket>,
    changed: Vec<Changed>,
}

#[derive(Default)]
struct Draft {
    plan: Plan,
    /// Those above the buckets.
    branches: Vec<DraftedBranch>,
    /// The hashes that buckets keep and do not have yet: the numbers of the bucket and of the leaf before the joint, and the hash.
    joints: Vec<(usize, usize, Planned)>,
}

struct DraftedBranch {
    node: Node,
    d: u16,
    children: [(Node, Planned); 2],
}

impl<'t> Builder<'t> {
    pub(super) fn new(nodes: &'t Nodes, spares: &'t mut Spares, born: u64, lanes: Option<Lanes>) -> Self {
        let (taken, draft, buckets, changed) = Default::default();
        Self { nodes, spares, born, taken, lanes, draft, buckets, changed }
    }

    /// Makes room for what is usually made if so many buckets change: a list that has to grow is copied each time.
    pub(super) fn reserve(&mut self, buckets: usize) {
        self.taken.reserve(buckets * USUAL_BRANCHES);
        self.buckets.reserve(2 * buckets);
        self.changed.reserve(2 * buckets);
        if self.lanes.is_some() {
            let Draft { plan, branches, joints } = &mut self.draft;
            plan.reserve(buckets * KEPT_FROM, buckets * (USUAL_BRANCHES + 2 * KEPT_FROM));
            branches.reserve(buckets * USUAL_BRANCHES);
            joints.reserve(buckets * KEPT_FROM);
        }
    }

    /// The branch over two subtrees whose keys differ first at bit `d`.
    #[inline(always)]
    pub(super) fn branch(&mut self, d: u16, left: Subtree, right: Subtree) -> Subtree {
        let node = self.take(Kind::Branch);
        if self.lanes.is_some() {
            return Subtree::drafted(node, self.draft.branch(node, d, [left, right]));
        }
        self.nodes.set_branch(node, self.born, d, [left.link, right.link]);
        Link { node, hash: branch_hash(d, &left.link.hash, &right.link.hash) }.into()
    }

    /// The bucket of these [merged](bucket::merge) leaves, which fit one.
    pub(super) fn bucket(&mut self, leaves: &mut [Leaf<'_>]) -> Subtree {
        self.note_changes(leaves);
        let node = self.take(Kind::Bucket);
        let subtree = if self.lanes.is_some() {
            Subtree::drafted(node, self.draft.root(self.buckets.len(), leaves, 0, leaves.len()))
        } else {
            Link { node, hash: bucket::root(leaves) }.into()
        };
        self.buckets.push(NewBucket { subtree, count: bucket::count(leaves), leaves: pack(leaves) });
        subtree
    }

    /// Compares the stored buckets of the next bucket with those that its leaves had before the merge.
    fn note_changes(&mut self, leaves: &mut [Leaf<'_>]) {
        let (number, changed) = (self.buckets.len(), &mut self.changed);
        each_stored(leaves, &mut |first, part| {
            if usize::from(part[0].stored) != part.len() || part.iter().any(|leaf| leaf.is_new) {
                let leaves = Some((number, first..first + part.len()));
                changed.push(Changed { first_key: part[0].key(), leaves });
                let gone = part[1..].iter().filter(|leaf| leaf.stored > 0);
                changed.extend(gone.map(|leaf| Changed { first_key: leaf.key(), leaves: None }));
            }
        });
    }

    #[inline]
    fn take(&mut self, kind: Kind) -> Node {
        let node = self.spares.take(kind);
        self.taken.push(node);
        node
    }

    /// Computes all hashes that are drafted, and returns the buckets since the last call. `open` are the subtrees without a parent.
    /// Appends what is to be stored to `changes`, in key order.
    pub(super) fn build<'s>(
        &mut self,
        open: impl Iterator<Item = &'s mut Subtree>,
        changes: &mut Vec<BucketChange>,
    ) -> std::vec::Drain<'_, NewBucket> {
        if let Some(lanes) = self.lanes {
            let Draft { plan, branches, joints } = std::mem::take(&mut self.draft);
            let hashes = plan.compute(lanes);
            for DraftedBranch { node, d, children } in branches {
                let children = children.map(|(node, hash)| Link { node, hash: hashes[hash] });
                self.nodes.set_branch(node, self.born, d, children);
            }
            for (bucket, leaf, hash) in joints {
                self.buckets[bucket].leaves.set_joint(leaf, &hashes[hash]);
            }
            self.buckets.iter_mut().for_each(|bucket| bucket.subtree.complete(&hashes));
            open.for_each(|subtree| subtree.complete(&hashes));
        }
        self.changed.sort_by(|a, b| a.first_key.cmp(&b.first_key));
        changes.extend(self.changed.drain(..).map(|Changed { first_key, leaves }| BucketChange {
            first_key,
            bucket: leaves.map(|(number, range)| self.buckets[number].summary(range)),
        }));
        self.buckets.drain(..)
    }

    /// There will be no such version.
    pub(super) fn give_up(self) {
        self.spares.give_back(self.born, self.taken);
    }
}

impl Draft {
    fn branch(&mut self, node: Node, d: u16, children: [Subtree; 2]) -> Planned {
        let planned =
            |Subtree { link, planned }| (link.node, planned.unwrap_or_else(|| self.plan.known(link.hash)));
        let children @ [(_, left), (_, right)] = children.map(planned);
        self.branches.push(DraftedBranch { node, d, children });
        self.plan.branch(d, left, right)
    }

    /// As [`bucket::root`], for a run that begins at leaf `first` of the bucket with this number, which has `count` leaves. A hash that
    /// is to be kept only gets its room.
    fn root(&mut self, number: usize, run: &mut [Leaf<'_>], first: usize, count: usize) -> Planned {
        let Some(at) = split(run) else { return self.plan.leaf(&run[0]) };
        if let Some(kept) = bucket::kept(run, at) {
            return self.plan.known(kept);
        }
        let (left, right) = run.split_at_mut(at + 1);
        let left = self.root(number, left, first, count);
        let right = self.root(number, right, first + at + 1, count);
        let hash = self.plan.branch(run[at].d, left, right);
        let is_kept = (KEPT_FROM..count).contains(&run.len());
        run[at].joint = is_kept.then_some(Hash::ZERO);
        if is_kept {
            self.joints.push((number, first + at, hash));
        }
        hash
    }
}

/// As [`Builder::bucket`], for a bucket that has its node already: its root, and the leaves for the cache.
pub(super) fn bucket_alone(lanes: Option<Lanes>, leaves: &mut [Leaf<'_>]) -> (Hash, PackedBucket) {
    let Some(lanes) = lanes else { return (bucket::root(leaves), pack(leaves)) };
    let mut draft = Draft::default();
    draft.plan.reserve(leaves.len(), leaves.len());
    draft.joints.reserve(leaves.len() / 2);
    let root = draft.root(0, leaves, 0, leaves.len());
    let (hashes, mut packed) = (draft.plan.compute(lanes), pack(leaves));
    for (_, leaf, hash) in draft.joints {
        packed.set_joint(leaf, &hashes[hash]);
    }
    (hashes[root], packed)
}

fn pack(leaves: &mut [Leaf<'_>]) -> PackedBucket {
    // The node has the topmost hash, and the joint after the last leaf is no part of this bucket.
    for at in split(leaves).into_iter().chain([leaves.len() - 1]) {
        leaves[at].joint = None;
    }
    PackedBucket::new(leaves)
}

/// Nodes that are looked at together: more than a processor has loads in flight, and few enough to stay in its nearest cache until
/// they are used.
const TOGETHER: usize = 32;

/// The most nodes that an update looks at after it has taken its own.
const MOST_BESIDES: usize = 1 << 14;

#[derive(Debug, Clone, Copy)]
pub(super) struct Replaced {
    pub(super) node: Node,
    /// The first version that has it.
    pub(super) born: u64,
}

#[derive(Debug)]
pub(super) struct Spares {
    nodes: Arc<Nodes>,
    /// Old versions that may have readers, the oldest first, with their lists.
    read: Vec<(Arc<Version>, Vec<Replaced>)>,
    /// The numbers of versions that have none, with what is left of their lists.
    released: Vec<(u64, Vec<Replaced>)>,
    /// For each kind, those that no version has.
    free: [Vec<Node>; 2],
    /// For each kind, how many nodes were ever needed at once.
    made: [u32; 2],
    /// How many of the last in `free` were freed for this update, and are in the processor's cache.
    fresh: usize,
}

impl Spares {
    /// Of the `nodes`, so many branches and buckets are in use: the first ones.
    pub(super) fn new(nodes: &Arc<Nodes>, made: [u32; 2]) -> Self {
        Self {
            nodes: Arc::clone(nodes),
            read: Vec::new(),
            released: Vec::new(),
            free: Default::default(),
            made,
            fresh: 0,
        }
    }

    /// A node that no version has. Old ones are freed in step with the need, so that their memory is still in the processor's cache
    /// when it is used again.
    #[inline]
    pub(super) fn take(&mut self, kind: Kind) -> Node {
        if self.fresh == 0 || self.free[kind as usize].is_empty() {
            self.free_some();
        }
        self.fresh = self.fresh.saturating_sub(1);
        self.free[kind as usize].pop().unwrap_or_else(|| {
            self.made[kind as usize] += 1;
            self.nodes.buckets.count_new_node();
            Node::new(kind, self.made[kind as usize] - 1)
        })
    }

    /// Before an update: finds the versions whose readers have let go.
    pub(super) fn release(&mut self) {
        self.fresh = 0;
        let released = self.read.extract_if(.., |(version, _)| Arc::get_mut(version).is_some());
        self.released.extend(released.map(|(version, list)| (version.number, list)));
    }

    /// After an update, which has `replaced` these nodes of the `old` version.
    pub(super) fn retire(&mut self, old: Arc<Version>, replaced: Vec<Replaced>) {
        self.read.push((old, replaced));
        self.free_rest();
    }

    /// After an update that gave no version, and would have given the one with the number `born`.
    pub(super) fn give_back(&mut self, born: u64, taken: Vec<Node>) {
        self.released.push((born, taken.into_iter().map(|node| Replaced { node, born }).collect()));
        self.free_rest();
    }

    fn free_rest(&mut self) {
        for _ in 0..MOST_BESIDES / TOGETHER {
            if self.released.is_empty() {
                return;
            }
            self.free_some();
        }
    }

    /// Takes a few nodes off the list of a released version, and frees them or passes them on.
    fn free_some(&mut self) {
        let Some((number, list)) = self.released.last_mut() else { return };
        let older = self.read.partition_point(|(version, _)| version.number < *number);
        let mut heir = self.read[..older].last_mut();
        let (mut loads, mut buckets) = (Loads::new(&self.nodes, TOGETHER), Vec::with_capacity(TOGETHER));
        for replaced @ Replaced { node, born } in list.drain(list.len().saturating_sub(TOGETHER)..) {
            if let Some((_, list)) = heir.as_mut().filter(|(version, _)| born <= version.number) {
                list.push(replaced);
                continue;
            }
            loads.add(node);
            self.fresh += 1;
            self.free[node.kind() as usize].push(node);
            buckets.extend((node.kind() == Kind::Bucket).then(|| node.number()));
        }
        self.released.pop_if(|(_, list)| list.is_empty());
        loads.run();
        self.nodes.buckets.clear(buckets);
    }
}
