//! One version of a ledger's state tree: reading its buckets from the store, and walking it for the prover of `quorate-core`.

use std::{
    cell::{OnceCell, RefCell},
    sync::Arc,
};

use quorate_core::{
    entry::Operation,
    hash::Hash,
    position::LogIndex,
    state_tree::{Opened, StateLeaf, Walk, first_difference},
};

use super::{
    bucket::{self, merge},
    builder::bucket_alone,
    cache::{Cache, Contents, Stub},
    node::Link,
    packed::{Leaf, NewLeaves, PackedBucket, Position, Write},
    version::{GROUP, Place, Version, bit, prefetch},
};
use crate::{
    error::{LeafDamage, StateTreeError},
    lanes::Lanes,
    view::{LeafCursor, LeafSource, LedgerId},
};

/// Keys whose buckets are read ahead together: 1 MB of them, or up to 16 MB in very large trees, which even a small cache
/// keeps until they are used.
const READ_AHEAD: usize = 1_024;

/// One version of a ledger's state tree: never changes, cheap to clone. Must be read with a source of the same version.
#[derive(Debug, Clone)]
pub struct StateTreeSnapshot {
    pub(super) ledger: LedgerId,
    pub(super) version: Arc<Version>,
    pub(super) keys: u64,
    pub(super) buckets: u64,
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
        self.version.root.map_or(Hash::ZERO, |root| root.hash)
    }

    /// How many keys were ever written.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.keys
    }

    /// What the cache holds now, of all trees and versions.
    #[must_use]
    pub fn cache_bytes(&self) -> usize {
        self.cache().bytes()
    }

    /// The most that the cache may hold now. It falls as the upper parts of large trees grow.
    #[must_use]
    pub fn cache_limit(&self) -> usize {
        self.cache().limit()
    }

    pub(super) fn cache(&self) -> &Cache {
        &self.version.nodes.buckets.cache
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
        let Some((place, stub)) = self.version.bucket_of(key) else { return Ok(None) };
        self.find(&self.load(reader, self.version.link(place), stub)?, key)
    }

    /// The same without reading a bucket, which takes longer than to ask the store for one key.
    #[must_use]
    pub fn in_memory(&self, key: &[u8]) -> InMemory {
        let Some((_, stub)) = self.version.bucket_of(key) else { return InMemory::NeverWritten };
        let Contents::Leaves(bucket) = stub.contents else { return InMemory::Unknown };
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
        if self.version.root.is_none() {
            (0..keys.len()).for_each(|at| found(at, None));
            return Ok(());
        }
        let mut cold = Vec::new();
        let places = keys.chunks(GROUP).flat_map(|group| prefetch(&self.version, group));
        for (at, (key, place)) in keys.iter().zip(places).enumerate() {
            match self.version.bucket_at(place, key).map(|stub| stub.contents) {
                None => found(at, None),
                Some(Contents::Leaves(bucket)) => {
                    self.cache().count(true);
                    found(at, self.find(&bucket, key)?);
                }
                Some(Contents::FirstKey(first_key)) => cold.push((at, place, first_key)),
            }
        }
        for cold in cold.chunks(READ_AHEAD) {
            let mut buckets: Vec<_> = cold.iter().map(|(_, _, first_key)| Arc::clone(first_key)).collect();
            buckets.dedup();
            reader.source.read_ahead(self.ledger, &buckets);
            for &(at, place, _) in cold {
                let bucket = match self.version.stub(place.node) {
                    // What was read ahead has counted as a miss, and is no hit now.
                    Stub { contents: Contents::Leaves(bucket), .. } => bucket,
                    stub => self.load(reader, self.version.link(place), stub)?,
                };
                found(at, self.find(&bucket, keys[at])?);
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
        let version = &*self.version;
        // The subtrees to the right of the way down, the nearest last.
        let mut ahead: Vec<_> = version.root.iter().map(|root| Place::top(root.node)).collect();
        for _ in 0..count {
            let Some(mut place) = ahead.pop().filter(|_| self.cache().has_room()) else { return Ok(None) };
            while let Some(branch) = version.branch(place.node) {
                let right = bit(from, branch.d);
                ahead.extend((!right).then(|| Place::below(branch, true)));
                place = Place::below(branch, right);
            }
            self.load(reader, version.link(place), version.stub(place.node))?;
            from = &[];
        }
        Ok(ahead.last().map(|place| version.key_toward(place.node, &[]).into()))
    }

    /// The newest write of a key that belongs in this bucket.
    fn find<E>(
        &self,
        bucket: &PackedBucket,
        key: &[u8],
    ) -> Result<Option<(LogIndex, Operation)>, StateTreeError<E>> {
        let Some(Write { index, operation, .. }) = bucket.find(key) else {
            return Ok(None);
        };
        let operation = Operation::decode(&operation)
            .map_err(|error| self.damaged(&bucket.first().key(), LeafDamage::Invalid { index, error }))?;
        Ok(Some((index, operation)))
    }

    /// Makes it quicker to write these keys next, which ascend: the first [`GROUP`] of them.
    pub(super) fn prefetch<'k>(&self, keys: impl Iterator<Item = &'k [u8]>) {
        let keys: Vec<_> = keys.take(GROUP).collect();
        // A single key has no loads to wait for together.
        if keys.len() > 1 {
            prefetch(&self.version, &keys);
        }
    }

    /// The leaves of a bucket: those that its `stub` has, or from the store, checked.
    pub(super) fn load<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        Link { node, hash }: Link,
        Stub { born, count, contents }: Stub,
    ) -> Result<PackedBucket, StateTreeError<S::Error>> {
        self.cache().count(matches!(contents, Contents::Leaves(_)));
        let first_key = match contents {
            Contents::Leaves(bucket) => return Ok(bucket),
            Contents::FirstKey(first_key) => first_key,
        };
        let bucket = self.read(reader, &first_key, count, hash)?;
        let stub = Stub { born, count, contents: Contents::Leaves(bucket.clone()) };
        self.version.nodes.buckets.put(node.number(), stub);
        Ok(bucket)
    }

    /// Reads the leaves of a bucket from the store, and checks them against what is known of it.
    pub(super) fn read<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        first_key: &[u8],
        count: u32,
        hash: Hash,
    ) -> Result<PackedBucket, StateTreeError<S::Error>> {
        let len = count as usize;
        let leaves = reader.read(self.ledger, first_key, len).map_err(StateTreeError::Source)?;
        leaves
            .ok_or(LeafDamage::Unordered)
            .and_then(|leaves| check(&leaves, first_key, len, hash))
            .map_err(|problem| self.damaged(first_key, problem))
    }

    pub(super) fn damaged<E>(&self, first_key: &[u8], problem: LeafDamage) -> StateTreeError<E> {
        StateTreeError::Damaged { ledger: self.ledger, first_key: first_key.to_vec(), problem }
    }
}

/// Computes a bucket's hashes, and compares it with what is known of it.
fn check(leaves: &NewLeaves, first_key: &[u8], len: usize, hash: Hash) -> Result<PackedBucket, LeafDamage> {
    if leaves.len() != len {
        return Err(LeafDamage::Count { found: leaves.len(), len });
    }
    match bucket_alone(Lanes::if_quicker(), &mut merge(None, leaves)) {
        (root, _) if root != hash => Err(LeafDamage::Root { root, hash }),
        (_, bucket) if bucket.first().compare(first_key).is_ne() => Err(LeafDamage::FirstKey),
        (_, bucket) => Ok(bucket),
    }
}

/// A source of leaves, and the cursor that was opened last. Keep one reader to read many buckets of a ledger: the store then
/// prepares its reads only once.
#[derive(derive_more::Debug)]
#[debug("LeafReader {{ .. }}")]
pub struct LeafReader<'s, S: LeafSource> {
    source: &'s S,
    cursor: RefCell<Option<(LedgerId, S::Leaves<'s>)>>,
}

impl<'s, S: LeafSource> LeafReader<'s, S> {
    pub fn new(source: &'s S) -> Self {
        Self { source, cursor: RefCell::new(None) }
    }

    /// So many leaves of the store, from this key on; `None` if they are not operations in key order.
    fn read(&self, ledger: LedgerId, first_key: &[u8], len: usize) -> Result<Option<NewLeaves>, S::Error> {
        let mut kept = self.cursor.borrow_mut();
        let open = kept.take().filter(|(of, _)| *of == ledger).map(|(_, cursor)| cursor);
        let cursor = open.map_or_else(|| self.source.leaves(ledger), Ok)?;
        let (_, cursor) = kept.insert((ledger, cursor));
        let mut leaves = NewLeaves::with_capacity(len, first_key.len());
        let (mut last, mut in_order) = (Vec::new(), true);
        let push = |index, position, fixed: &[u8], key: &[u8]| match fixed.try_into() {
            Ok(fixed) if *last < *key && first_difference(&last, key).is_some() => {
                leaves.push(index, position, fixed, key);
                key.clone_into(&mut last);
            }
            _ => in_order = false,
        };
        cursor.read(first_key, len, push)?;
        Ok(in_order.then_some(leaves))
    }
}

/// A [`StateTreeSnapshot`] and the source of its leaves, as one tree. A proof reads a bucket only if it reveals one of
/// its leaves.
#[derive(Debug)]
pub struct StateTreeWalk<'a, S: LeafSource> {
    tree: &'a StateTreeSnapshot,
    reader: LeafReader<'a, S>,
    /// The key to which the walk is expected to lead. Proofs do not depend on it.
    toward: &'a [u8],
}

impl StateTreeSnapshot {
    /// The tree, to make proofs from.
    pub fn walk<'a, S: LeafSource>(&'a self, source: &'a S) -> StateTreeWalk<'a, S> {
        StateTreeWalk { tree: self, reader: LeafReader::new(source), toward: &[] }
    }
}

#[derive(Debug, Clone)]
pub struct WalkNode(Subtree);

#[derive(Debug, Clone)]
enum Subtree {
    /// A branch above the buckets, or a bucket that was not read.
    Upper(Upper),
    Inside(Inside),
}

/// A subtree within a bucket.
#[derive(Debug, Clone)]
struct Inside {
    bucket: PackedBucket,
    first: Position,
    len: usize,
}

impl Inside {
    fn leaves(&self) -> Vec<Leaf<'_>> {
        let mut leaves = Vec::with_capacity(self.len);
        leaves.extend(self.bucket.leaves_from(self.first).take(self.len));
        leaves
    }

    /// Its first `len` leaves, and the others.
    fn split_at(&self, len: usize) -> [Self; 2] {
        let mut rest = self.bucket.leaves_from(self.first);
        rest.nth(len - 1);
        [Self { len, ..self.clone() }, Self { first: rest.position(), len: self.len - len, ..self.clone() }]
    }
}

#[derive(Debug, Clone)]
struct Upper {
    link: Link,
    /// One of its keys, once it was looked for. The child that has it inherits it, so that no part of the tree is walked twice.
    key: OnceCell<Arc<[u8]>>,
}

impl Upper {
    fn new(link: Link) -> Self {
        Self { link, key: OnceCell::new() }
    }

    fn key(&self, version: &Version, toward: &[u8]) -> &Arc<[u8]> {
        self.key.get_or_init(|| version.key_toward(self.link.node, toward).into())
    }
}

impl<'a, S: LeafSource> StateTreeWalk<'a, S> {
    /// Makes a proof about this key quicker: nothing beside the path to it is read.
    #[must_use]
    pub fn toward(self, key: &'a [u8]) -> Self {
        Self { toward: key, ..self }
    }

    fn open_inside(&self, inside: &Inside) -> Result<Opened<WalkNode>, StateTreeError<S::Error>> {
        let leaves = inside.leaves();
        if let Some(at) = bucket::split(&leaves) {
            let [left, right] = inside.split_at(at + 1).map(|part| WalkNode(Subtree::Inside(part)));
            return Ok(Opened::Branch { d: leaves[at].d, left, right });
        }
        let write = leaves[0].write();
        let leaf = StateLeaf::new(write.index, write.operation);
        leaf.map(Opened::Leaf).map_err(|error| self.tree.damaged(&leaves[0].key(), error.into()))
    }
}

impl<S: LeafSource> Walk for StateTreeWalk<'_, S> {
    type Node = WalkNode;
    type Error = StateTreeError<S::Error>;

    fn root(&self) -> Result<Option<WalkNode>, Self::Error> {
        Ok(self.tree.version.root.map(|root| WalkNode(Subtree::Upper(Upper::new(root)))))
    }

    fn hash(&self, node: &WalkNode) -> Hash {
        match &node.0 {
            Subtree::Upper(upper) => upper.link.hash,
            Subtree::Inside(inside) => bucket::root(&mut inside.leaves()),
        }
    }

    fn open(&self, node: &WalkNode) -> Result<Opened<WalkNode>, Self::Error> {
        let upper = match &node.0 {
            Subtree::Inside(inside) => return self.open_inside(inside),
            Subtree::Upper(upper) => upper,
        };
        let version = &self.tree.version;
        let Some(branch) = version.branch(upper.link.node) else {
            let stub = version.stub(upper.link.node);
            let len = stub.count as usize;
            let bucket = self.tree.load(&self.reader, upper.link, stub)?;
            return self.open_inside(&Inside { first: bucket.leaves().position(), bucket, len });
        };
        let mut children = [false, true].map(|right| Upper::new(branch.link(right)));
        let heir = &mut children[usize::from(bit(self.toward, branch.d))];
        heir.key = OnceCell::from(Arc::clone(upper.key(version, self.toward)));
        let [left, right] = children.map(|child| WalkNode(Subtree::Upper(child)));
        Ok(Opened::Branch { d: branch.d, left, right })
    }

    fn key_below(&self, node: &WalkNode) -> Result<Vec<u8>, Self::Error> {
        Ok(match &node.0 {
            Subtree::Upper(upper) => upper.key(&self.tree.version, self.toward).to_vec(),
            Subtree::Inside(Inside { bucket, first, .. }) => {
                bucket.leaves_from(*first).next().expect("a subtree has a leaf").key()
            }
        })
    }
}
