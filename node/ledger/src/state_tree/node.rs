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

use super::bucket::HeldBucket;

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
    pub(super) fn new(first_key: Arc<[u8]>, hash: Hash, count: u32, leaves: Option<HeldBucket>) -> Self {
        Self { first_key, hash, count, used: AtomicBool::new(false), leaves: Mutex::new(leaves) }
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

    pub(super) fn keep(&self, leaves: HeldBucket) {
        *self.leaves() = Some(leaves);
    }

    /// Takes the leaves out.
    pub(super) fn take(&self) -> Option<HeldBucket> {
        self.leaves().take()
    }

    /// The place of the leaves, unless somebody is there. Does not count as a use.
    pub(super) fn try_leaves(&self) -> Option<MutexGuard<'_, Option<HeldBucket>>> {
        self.leaves.try_lock().ok()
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
    /// Left and right; `None` only while the branch is being dropped.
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
        black_box((Arc::strong_count(self), self.hash().as_bytes()[Hash::LEN - 1]));
    }

    /// The first key of the subtree: a walk to its first bucket.
    pub(super) fn first_key(&self) -> &Arc<[u8]> {
        self.key_toward(&[])
    }

    /// The first key of the bucket to which the bits of `key` lead.
    pub(super) fn key_toward(&self, key: &[u8]) -> &Arc<[u8]> {
        let mut node = self;
        loop {
            match node {
                Self::Branch(branch) => node = branch.child(bit(key, branch.d)),
                Self::Bucket(stub) => return &stub.first_key,
            }
        }
    }

    /// Whether this is a bucket whose leaves are in memory.
    pub(super) fn holds(&self) -> bool {
        matches!(self, Self::Bucket(stub) if stub.leaves().is_some())
    }

    /// The leaves of this bucket, if it is one and they are in memory.
    pub(super) fn held(&self) -> Option<HeldBucket> {
        match self {
            Self::Bucket(stub) => stub.held(),
            Self::Branch(_) => None,
        }
    }

    /// Drops the leaves, unless they were used since the last call; returns whether they are gone.
    pub(super) fn evict(&self) -> bool {
        let Self::Bucket(stub) = self else { return true };
        let spared = stub.used.swap(false, Ordering::Relaxed) && stub.leaves().is_some();
        if !spared {
            drop(stub.take());
        }
        !spared
    }

    /// The bucket that a key belongs to; `None` if the key would get a bucket of its own.
    pub(super) fn bucket_of<'n>(self: &'n Arc<Self>, key: &[u8]) -> Option<(&'n Arc<Self>, &'n Stub)> {
        let (mut node, mut above) = (self, None);
        let stub = loop {
            match &**node {
                Self::Bucket(stub) => break stub,
                Self::Branch(branch) => {
                    above = Some(branch.d);
                    node = branch.child(bit(key, branch.d));
                }
            }
        };
        let inside = match (first_difference(key, &stub.first_key), above) {
            (Some(difference), Some(above)) => difference > above,
            _ => true,
        };
        inside.then_some((node, stub))
    }
}

impl Branch {
    /// The child on this side (`true`: right).
    pub(super) fn child(&self, right: bool) -> &Arc<Node> {
        let [left_child, right_child] = self.children();
        if right { right_child } else { left_child }
    }

    pub(super) fn children(&self) -> &[Arc<Node>; 2] {
        self.children.as_ref().expect("a branch has children until it is dropped")
    }
}

/// The branch over two subtrees whose keys differ first at bit `d`.
pub(super) fn join(d: u16, left: Arc<Node>, right: Arc<Node>) -> Arc<Node> {
    let hash = branch_hash(d, left.hash(), right.hash());
    Arc::new(Node::Branch(Branch { d, hash, children: Some([left, right]) }))
}

/// On which side of a branch at depth `d` a key belongs (`true`: right).
#[inline]
pub(super) fn bit(key: &[u8], d: u16) -> bool {
    Bits::of_key(key).bit(usize::from(d)) == Some(true)
}

impl Drop for Branch {
    /// Takes apart what nobody else holds, without recursing: a tree may be thousands of branches deep. Each level is loaded
    /// first, because changing a count of references waits for its load, and for all before it.
    fn drop(&mut self) {
        let Some(children) = self.children.take() else { return };
        let (mut level, mut below) = (Vec::from(children), Vec::new());
        while !level.is_empty() {
            level.iter().for_each(Node::touch);
            for node in level.drain(..) {
                if let Some(Node::Branch(mut branch)) = Arc::into_inner(node) {
                    below.extend(branch.children.take().into_iter().flatten());
                }
            }
            std::mem::swap(&mut level, &mut below);
        }
    }
}
