//! The nodes of the tree above the leaves of the buckets: shared between versions, never changed.

use std::{
    hint::black_box,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use quorate_core::{
    hash::Hash,
    state_tree::{Bits, branch_hash, first_difference},
};

use super::cache::{self, Holder};

/// Nodes that are taken apart together: more than a processor has loads in flight, and few enough to stay in its nearest cache.
const TOGETHER: usize = 32;

pub(super) type BucketCache = cache::BucketCache<Node>;
pub(super) type HeldBucket = cache::HeldBucket<Node>;

/// A subtree. Versions share the subtrees that they have in common.
#[derive(Debug)]
pub(super) enum Node {
    /// A subtree with more keys than a bucket may have.
    Branch(Branch),
    Bucket(Stub),
}

/// What is known of a bucket without reading its leaves, and the leaves while they are in memory.
#[derive(Debug)]
pub(super) struct Stub {
    pub(super) first_key: Arc<[u8]>,
    /// The root of its subtree.
    pub(super) hash: Hash,
    /// How many keys it has.
    count: u32,
    /// Whether the leaves were used since the cache looked last.
    used: AtomicBool,
    leaves: Mutex<Option<HeldBucket>>,
}

impl Stub {
    pub(super) fn new(first_key: Arc<[u8]>, hash: Hash, count: u32) -> Self {
        Self { first_key, hash, count, used: AtomicBool::new(false), leaves: Mutex::new(None) }
    }

    pub(super) fn count(&self) -> u32 {
        self.count
    }

    pub(super) fn len(&self) -> usize {
        usize::try_from(self.count).expect("a bucket has few keys")
    }

    /// The leaves, if they are in memory. Counts as a use.
    pub(super) fn held(&self) -> Option<HeldBucket> {
        let held = self.leaves().clone();
        if held.is_some() {
            self.used.store(true, Ordering::Relaxed);
        }
        held
    }

    /// The place of the leaves, unless somebody is there. Does not count as a use.
    pub(super) fn try_leaves(&self) -> Option<MutexGuard<'_, Option<HeldBucket>>> {
        self.leaves.try_lock().ok()
    }

    /// Loads the counts of references that dropping it changes.
    fn touch(&mut self) {
        let held = self.leaves.get_mut().ok().and_then(|held| held.as_ref());
        black_box((Arc::strong_count(&self.first_key), held.map(|bucket| bucket.memory_bytes())));
    }

    /// After a panic under the lock the leaves are here or not: both are right.
    fn leaves(&self) -> MutexGuard<'_, Option<HeldBucket>> {
        self.leaves.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
pub(super) struct Branch {
    /// The first bit position at which the keys below it differ.
    pub(super) d: u16,
    hash: Hash,
    /// Left and right; `None` only once the branch is taken apart.
    children: Option<[Arc<Node>; 2]>,
}

impl Node {
    /// The root of the subtree.
    pub(super) fn hash(&self) -> &Hash {
        match self {
            Self::Branch(branch) => &branch.hash,
            Self::Bucket(stub) => &stub.hash,
        }
    }

    /// Loads the node and its count of references, which may lie in two cache lines.
    #[inline]
    pub(super) fn touch(self: &Arc<Self>) {
        let small = match &**self {
            Self::Branch(branch) => branch.d.into(),
            Self::Bucket(stub) => stub.count,
        };
        black_box((Arc::strong_count(self), self.hash().as_bytes()[Hash::LEN - 1], small));
    }

    /// The first key of the subtree: a walk to its first bucket.
    pub(super) fn first_key(self: &Arc<Self>) -> &Arc<[u8]> {
        self.key_toward(&[])
    }

    /// The first key of the bucket to which the bits of `key` lead.
    pub(super) fn key_toward<'n>(self: &'n Arc<Self>, key: &[u8]) -> &'n Arc<[u8]> {
        &Place::top(self).toward(key, u16::MAX).node.stub().first_key
    }

    /// # Panics
    /// If this is a branch.
    pub(super) fn stub(&self) -> &Stub {
        match self {
            Self::Bucket(stub) => stub,
            Self::Branch(branch) => unreachable!("a bucket was expected, not a branch at bit {}", branch.d),
        }
    }

    /// The bucket that a key belongs to; `None` if the key would get a bucket of its own.
    pub(super) fn bucket_of<'n>(self: &'n Arc<Self>, key: &[u8]) -> Option<(&'n Arc<Self>, &'n Stub)> {
        Place::top(self).toward(key, u16::MAX).bucket_of(key)
    }
}

/// A node on the way down from the root.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place<'n> {
    pub(super) node: &'n Arc<Node>,
    /// The depth of the branch above it.
    above: Option<u16>,
}

impl<'n> Place<'n> {
    pub(super) fn top(root: &'n Arc<Node>) -> Self {
        Self { node: root, above: None }
    }

    /// The child to which the bits of `key` lead.
    #[inline]
    pub(super) fn below(branch: &'n Branch, key: &[u8]) -> Self {
        Self { node: branch.child(bit(key, branch.d)), above: Some(branch.d) }
    }

    /// Follows the bits of a key down to a bucket, or to a branch at `limit` or deeper.
    pub(super) fn toward(mut self, key: &[u8], limit: u16) -> Self {
        while let Node::Branch(branch) = &**self.node
            && branch.d < limit
        {
            self = Self::below(branch, key);
        }
        self
    }

    /// As [`Node::bucket_of`], where the bits of `key` have led to this bucket.
    pub(super) fn bucket_of(self, key: &[u8]) -> Option<(&'n Arc<Node>, &'n Stub)> {
        let stub = self.node.stub();
        let inside = match (first_difference(key, &stub.first_key), self.above) {
            (Some(difference), Some(above)) => difference > above,
            _ => true,
        };
        inside.then_some((self.node, stub))
    }
}

impl Holder for Node {
    fn keep(&self, bucket: HeldBucket) {
        self.stub().used.store(true, Ordering::Relaxed);
        *self.stub().leaves() = Some(bucket);
    }

    fn was_used(&self) -> bool {
        self.stub().used.swap(false, Ordering::Relaxed)
    }

    fn evict(&self) {
        *self.stub().leaves() = None;
    }
}

impl Branch {
    /// The child on this side (`true`: right).
    #[inline]
    pub(super) fn child(&self, right: bool) -> &Arc<Node> {
        &self.children()[usize::from(right)]
    }

    #[inline]
    pub(super) fn children(&self) -> &[Arc<Node>; 2] {
        self.children.as_ref().expect("a branch has children until it is dropped")
    }
}

/// The branch over two subtrees whose keys differ first at bit `d`.
pub(super) fn join(d: u16, left: Arc<Node>, right: Arc<Node>) -> Arc<Node> {
    Spares::default().join(d, left, right)
}

/// An old version, which is taken apart as the next one needs memory. Its branches are used again.
///
/// A write replaces a bucket and several branches, which lie all over the heap. Were those of a whole block freed first, they
/// would have left the processor's cache again before their memory is used, and the allocator would go through its tables for each.
#[derive(Debug, Default)]
pub(super) struct Spares {
    subtrees: Vec<Arc<Node>>,
    /// Without children. Nobody else has them.
    branches: Vec<Arc<Node>>,
}

impl Spares {
    /// What other versions share with this one stays whole.
    pub(super) fn of(root: Option<Arc<Node>>) -> Self {
        Self { subtrees: root.into_iter().collect(), branches: Vec::new() }
    }

    /// As [`join`].
    pub(super) fn join(&mut self, d: u16, left: Arc<Node>, right: Arc<Node>) -> Arc<Node> {
        self.branch(d, branch_hash(d, left.hash(), right.hash()), [left, right])
    }

    /// The same where the hash is known.
    #[inline]
    pub(super) fn branch(&mut self, d: u16, hash: Hash, children: [Arc<Node>; 2]) -> Arc<Node> {
        let branch = Node::Branch(Branch { d, hash, children: Some(children) });
        while self.branches.is_empty() && !self.subtrees.is_empty() {
            take_some_apart(&mut self.subtrees, |spare| self.branches.push(spare));
        }
        let Some(mut spare) = self.branches.pop() else { return Arc::new(branch) };
        *Arc::get_mut(&mut spare).expect("nobody else has a spare") = branch;
        spare
    }
}

impl Drop for Spares {
    fn drop(&mut self) {
        take_apart(&mut self.subtrees);
    }
}

/// On which side of a branch at depth `d` a key belongs (`true`: right).
#[inline]
pub(super) fn bit(key: &[u8], d: u16) -> bool {
    Bits::of_key(key).bit(usize::from(d)) == Some(true)
}

impl Drop for Branch {
    fn drop(&mut self) {
        if let Some(children) = self.children.take() {
            take_apart(&mut children.into());
        }
    }
}

/// Drops subtrees without recursing: a tree may be thousands of branches deep.
fn take_apart(subtrees: &mut Vec<Arc<Node>>) {
    while !subtrees.is_empty() {
        take_some_apart(subtrees, drop);
    }
}

/// Lets go of the last few subtrees. Of a branch that nobody else holds, the children take its place and `spare` gets the rest.
/// All are loaded first, because changing a count of references waits for its load, and for all before it.
fn take_some_apart(subtrees: &mut Vec<Arc<Node>>, mut spare: impl FnMut(Arc<Node>)) {
    let last = subtrees.split_off(subtrees.len().saturating_sub(TOGETHER));
    let mut stubs = Vec::new();
    last.iter().for_each(Node::touch);
    for mut node in last {
        if Arc::strong_count(&node) == 1
            && let Some(Node::Branch(branch)) = Arc::get_mut(&mut node)
        {
            subtrees.extend(branch.children.take().into_iter().flatten());
            spare(node);
            continue;
        }
        match Arc::into_inner(node) {
            // Its other holder has let go this moment.
            Some(Node::Branch(mut branch)) => subtrees.extend(branch.children.take().into_iter().flatten()),
            Some(Node::Bucket(stub)) => stubs.push(stub),
            None => {}
        }
    }
    stubs.iter_mut().for_each(Stub::touch);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stub() -> Arc<Node> {
        Arc::new(Node::Bucket(Stub::new(Arc::default(), Hash::ZERO, 1)))
    }

    #[test]
    fn only_branches_that_nobody_else_has_are_used_again() {
        let shared = join(2, join(3, stub(), stub()), stub());
        let lower = join(1, stub(), Arc::clone(&shared));
        let lower_place = Arc::as_ptr(&lower);
        let root = join(0, lower, stub());
        let places = [Arc::as_ptr(&root), lower_place];
        let mut spares = Spares::of(Some(root));
        let first = spares.join(3, stub(), stub());
        let second = spares.join(2, Arc::clone(&first), stub());
        assert_eq!(([&first, &second].map(Arc::as_ptr), second.hash()), (places, shared.hash()));
        spares.join(0, stub(), stub());
        assert_eq!(Arc::strong_count(&shared), 1);
        assert!(shared.first_key().is_empty(), "it is still whole");
    }

    #[test]
    fn buckets_are_freed_in_step_with_the_branches_that_are_made_and_the_rest_at_the_end() {
        let mut level: Vec<_> = (0..4_096).map(|_| stub()).collect();
        let buckets: Vec<_> = level.iter().map(Arc::downgrade).collect();
        let freed = || buckets.iter().filter(|bucket| bucket.strong_count() == 0).count();
        while level.len() > 1 {
            level = level.chunks(2).map(|pair| join(0, Arc::clone(&pair[0]), Arc::clone(&pair[1]))).collect();
        }
        let mut spares = Spares::of(level.pop());
        for made in 1..=2_000_usize {
            spares.join(0, stub(), stub());
            assert!(freed().abs_diff(made) <= 8 * TOGETHER, "{} are freed after {made} branches", freed());
        }
        drop(spares);
        assert_eq!(freed(), buckets.len());
    }
}
