//! One version of a ledger's state tree, and reading its buckets from the store.

use std::{cell::RefCell, sync::Arc};

use quorate_core::{
    entry::Operation,
    hash::Hash,
    position::LogIndex,
    state_tree::{StateLeaf, first_difference},
};

use super::{
    assemble::assemble,
    bucket::merge,
    builder::Builder,
    node::{BucketCache, HeldBucket, Node, Spares, Stub, bit},
    packed::{NewLeaves, PackedBucket, Write},
    prefetch::{GROUP, Purpose, prefetch},
};
use crate::{
    error::StateTreeError,
    lanes::Lanes,
    view::{LeafCursor, LeafSource, LedgerId},
};

/// Keys whose buckets are read ahead together: about 1 MB of them, which even a small cache keeps until they are used.
const READ_AHEAD: usize = 1_024;

/// One version of a ledger's state tree: never changes, cheap to clone. Must be read with a source of the same version.
#[derive(Debug, Clone)]
pub struct StateTreeSnapshot {
    pub(super) ledger: LedgerId,
    pub(super) root: Option<Arc<Node>>,
    pub(super) keys: u64,
    pub(super) buckets: u64,
    pub(super) cache: Arc<BucketCache>,
}

/// What a tree can say of a key without reading from the store.
#[derive(Debug, PartialEq, Eq)]
pub enum InMemory {
    /// Its newest write, with its [position](super::LeafOperation::position).
    Write(StateLeaf, Option<u16>),
    NeverWritten,
    Unknown,
}

impl StateTreeSnapshot {
    /// The root hash: 32 zero bytes without keys.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.root.as_ref().map_or(Hash::ZERO, |node| *node.hash())
    }

    /// How many keys were ever written.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// What the cache holds now, of all trees and versions.
    #[must_use]
    pub fn cache_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// The newest write of a key: its log index and operation. `None`: never written.
    ///
    /// # Errors
    /// [`StateTreeError`] if the key's bucket could not be read.
    pub fn lookup<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        key: &[u8],
    ) -> Result<Option<(LogIndex, Operation)>, StateTreeError<S::Error>> {
        let Some((node, stub)) = self.root.as_ref().and_then(|root| root.bucket_of(key)) else {
            return Ok(None);
        };
        self.find(stub, &self.load(reader, node, stub)?, key)
    }

    /// The same without reading a bucket, which takes longer than to ask the store for one key.
    #[must_use]
    pub fn in_memory(&self, key: &[u8]) -> InMemory {
        let Some((_, stub)) = self.root.as_ref().and_then(|root| root.bucket_of(key)) else {
            return InMemory::NeverWritten;
        };
        let Some(bucket) = stub.held() else { return InMemory::Unknown };
        let Some(Write { index, position, operation }) = bucket.find(key) else {
            return InMemory::NeverWritten;
        };
        StateLeaf::new(index, operation).map_or(InMemory::Unknown, |leaf| InMemory::Write(leaf, position))
    }

    /// First the keys whose buckets are in memory; then the others, of which the source is told before.
    pub(super) fn lookup_all<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        keys: &[&[u8]],
        mut found: impl FnMut(usize, Option<(LogIndex, Operation)>),
    ) -> Result<(), StateTreeError<S::Error>> {
        let Some(root) = &self.root else {
            (0..keys.len()).for_each(|at| found(at, None));
            return Ok(());
        };
        let mut cold = Vec::new();
        let places = keys.chunks(GROUP).flat_map(|group| prefetch(root, group, Purpose::Lookup));
        for (at, (key, place)) in keys.iter().zip(places).enumerate() {
            let Some((node, stub)) = place.bucket_of(key) else {
                found(at, None);
                continue;
            };
            match stub.held() {
                Some(bucket) => {
                    self.cache.count(true);
                    found(at, self.find(stub, &bucket, key)?);
                }
                None => cold.push((at, node, stub)),
            }
        }
        for cold in cold.chunks(READ_AHEAD) {
            let mut buckets: Vec<_> = cold.iter().map(|(_, _, stub)| Arc::clone(&stub.first_key)).collect();
            buckets.dedup();
            reader.source.read_ahead(self.ledger, &buckets);
            for &(at, node, stub) in cold {
                // What was read ahead has counted as a miss, and is no hit now.
                let bucket = stub.held().map_or_else(|| self.load(reader, node, stub), Ok)?;
                found(at, self.find(stub, &bucket, keys[at])?);
            }
        }
        Ok(())
    }

    /// Brings up to `count` buckets into memory, from that of the key `from` on. Returns the key with which to go on, in this version
    /// or a later one; `None` after the last bucket, or if the cache is nearly full. The first call is with an empty key.
    ///
    /// # Errors
    /// [`StateTreeError`] if a bucket could not be read.
    pub fn preload<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        mut from: &[u8],
        count: usize,
    ) -> Result<Option<Arc<[u8]>>, StateTreeError<S::Error>> {
        // The subtrees to the right of the way down, the nearest last.
        let mut ahead: Vec<&Arc<Node>> = self.root.iter().collect();
        for _ in 0..count {
            let Some(mut node) = ahead.pop().filter(|_| self.cache.has_room()) else { return Ok(None) };
            while let Node::Branch(branch) = &**node {
                let right = bit(from, branch.d);
                ahead.extend((!right).then(|| branch.child(true)));
                node = branch.child(right);
            }
            self.load(reader, node, node.stub())?;
            from = &[];
        }
        Ok(ahead.last().map(|node| Arc::clone(node.first_key())))
    }

    /// The newest write of a key that belongs in this bucket.
    fn find<E>(
        &self,
        stub: &Stub,
        bucket: &HeldBucket,
        key: &[u8],
    ) -> Result<Option<(LogIndex, Operation)>, StateTreeError<E>> {
        let Some(Write { index, operation, .. }) = bucket.find(key) else {
            return Ok(None);
        };
        let operation = Operation::decode(&operation)
            .map_err(|error| self.damaged(&stub.first_key, format!("the write at {index}: {error}")))?;
        Ok(Some((index, operation)))
    }

    /// Makes it quicker to write these keys next, which ascend: the first [`GROUP`] of them.
    pub(super) fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let keys: Vec<_> = keys.take(GROUP).collect();
        // A single key has no loads to wait for together.
        if let Some(root) = self.root.as_ref().filter(|_| keys.len() > 1) {
            prefetch(root, &keys, Purpose::Update);
        }
    }

    /// A bucket, from memory or the store. `stub` is the bucket that `node` is.
    pub(super) fn load<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        node: &Arc<Node>,
        stub: &Stub,
    ) -> Result<HeldBucket, StateTreeError<S::Error>> {
        let held = stub.held();
        self.cache.count(held.is_some());
        if let Some(bucket) = held {
            return Ok(bucket);
        }
        Ok(self.cache.admit_for_use(node, self.read(reader, stub)?))
    }

    /// A bucket from the store, checked.
    fn read<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        stub: &Stub,
    ) -> Result<PackedBucket, StateTreeError<S::Error>> {
        let leaves = reader.read(self.ledger, stub).map_err(StateTreeError::Source)?;
        let leaves = leaves.ok_or_else(|| "they are not operations in the order of their keys".to_owned());
        leaves
            .and_then(|leaves| check(stub, &leaves))
            .map_err(|problem| self.damaged(&stub.first_key, problem))
    }

    pub(super) fn damaged<E>(&self, first_key: &[u8], problem: String) -> StateTreeError<E> {
        StateTreeError::Damaged { ledger: self.ledger, first_key: first_key.to_vec(), problem }
    }
}

/// Computes a bucket's hashes, and compares it with what is known of it.
fn check(stub: &Stub, leaves: &NewLeaves) -> Result<PackedBucket, String> {
    if leaves.len() != stub.len() {
        return Err(format!("there are {} leaves, not {}", leaves.len(), stub.len()));
    }
    if leaves.len() == 0 {
        return Err("there are none".to_owned());
    }
    let mut builder = Builder::new(Spares::default(), Lanes::if_quicker());
    let subtree = assemble(merge(None, leaves), &mut Some(Arc::clone(&stub.first_key)), &mut builder);
    let node = builder.build(subtree, std::iter::empty());
    match builder.take_buckets().last() {
        Some((_, bucket)) if *node.hash() == stub.hash && *node.first_key() == stub.first_key => Ok(bucket),
        _ => Err(format!("their root is {}, not {}", node.hash(), stub.hash)),
    }
}

/// A source of leaves, and the cursor that was opened last. Keep one reader to read many buckets of a ledger: the store then
/// prepares its reads only once.
pub struct LeafReader<'s, S: LeafSource> {
    source: &'s S,
    cursor: RefCell<Option<(LedgerId, S::Leaves<'s>)>>,
}

impl<S: LeafSource> std::fmt::Debug for LeafReader<'_, S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LeafReader").finish_non_exhaustive()
    }
}

impl<'s, S: LeafSource> LeafReader<'s, S> {
    pub fn new(source: &'s S) -> Self {
        Self { source, cursor: RefCell::new(None) }
    }

    /// The leaves that the store has where `stub` says; `None` if they are not operations in key order.
    fn read(&self, ledger: LedgerId, stub: &Stub) -> Result<Option<NewLeaves>, S::Error> {
        let mut kept = self.cursor.borrow_mut();
        let open = kept.take().filter(|(of, _)| *of == ledger).map(|(_, cursor)| cursor);
        let cursor = open.map_or_else(|| self.source.leaves(ledger), Ok)?;
        let (_, cursor) = kept.insert((ledger, cursor));
        let (mut leaves, mut last, mut in_order) = (NewLeaves::default(), Vec::new(), true);
        let push = |index, position, fixed: &[u8], key: &[u8]| match fixed.try_into() {
            Ok(fixed) if *last < *key && first_difference(&last, key).is_some() => {
                leaves.push(index, position, fixed, key);
                key.clone_into(&mut last);
            }
            _ => in_order = false,
        };
        cursor.read(&stub.first_key, stub.len(), push)?;
        Ok(in_order.then_some(leaves))
    }
}
