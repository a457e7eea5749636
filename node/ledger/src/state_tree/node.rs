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

/// The memory of branches that no version has any more, for those of the next one.
///
/// A write replaces ten branches or more, which lie all over the heap. To free them and allocate others has the allocator go
/// through its own tables for each, and in a large tree these are in no cache either.
#[derive(Debug, Default)]
pub(super) struct Spares(Vec<Arc<Node>>);

impl Spares {
    /// Drops a version, and keeps the branches that only it had, until there are `most`.
    pub(super) fn salvage(&mut self, root: Option<Arc<Node>>, most: usize) {
        take_apart(root.into_iter().collect(), |spare| self.0.extend((self.0.len() < most).then_some(spare)));
    }

    /// As [`join`].
    pub(super) fn join(&mut self, d: u16, left: Arc<Node>, right: Arc<Node>) -> Arc<Node> {
        self.branch(d, branch_hash(d, left.hash(), right.hash()), [left, right])
    }

    /// The same where the hash is known.
    #[inline]
    pub(super) fn branch(&mut self, d: u16, hash: Hash, children: [Arc<Node>; 2]) -> Arc<Node> {
        let branch = Node::Branch(Branch { d, hash, children: Some(children) });
        let Some(mut spare) = self.0.pop() else { return Arc::new(branch) };
        *Arc::get_mut(&mut spare).expect("nobody else has a spare") = branch;
        spare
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
            take_apart(children.into(), drop);
        }
    }
}

/// Drops subtrees without recursing: a tree may be thousands of branches deep. `spare` gets branches that nobody else holds,
/// without their children. Each level is loaded first, because changing a count of references waits for its load, and for all
/// before it.
fn take_apart(mut level: Vec<Arc<Node>>, mut spare: impl FnMut(Arc<Node>)) {
    let (mut below, mut stubs) = (Vec::new(), Vec::new());
    while !level.is_empty() {
        level.iter().for_each(Node::touch);
        for mut node in level.drain(..) {
            if Arc::strong_count(&node) == 1
                && let Some(Node::Branch(branch)) = Arc::get_mut(&mut node)
            {
                below.extend(branch.children.take().into_iter().flatten());
                spare(node);
                continue;
            }
            match Arc::into_inner(node) {
                // Its other holder has let go this moment.
                Some(Node::Branch(mut branch)) => below.extend(branch.children.take().into_iter().flatten()),
                Some(Node::Bucket(stub)) => stubs.push(stub),
                None => {}
            }
        }
        stubs.iter_mut().for_each(Stub::touch);
        stubs.clear();
        std::mem::swap(&mut level, &mut below);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_branches_that_nobody_else_has_are_used_again() {
        let stub = || Arc::new(Node::Bucket(Stub::new(Arc::default(), Hash::ZERO, 1)));
        let shared = join(2, join(3, stub(), stub()), stub());
        let version = || Some(join(0, join(1, stub(), Arc::clone(&shared)), stub()));
        let mut spares = Spares::default();
        for expected in [2, 3] {
            spares.salvage(version(), 3);
            assert_eq!((spares.0.len(), Arc::strong_count(&shared)), (expected, 1));
        }
        let place = spares.0.last().map(Arc::as_ptr);
        let again = spares.join(2, join(3, stub(), stub()), stub());
        assert_eq!((Some(Arc::as_ptr(&again)), again.hash()), (place, shared.hash()));
        assert!(shared.first_key().is_empty(), "it is still whole");
    }
}
