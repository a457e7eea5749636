//! One version of a state tree, as the prover of `quorate-core` walks it.

use std::{cell::OnceCell, sync::Arc};

use quorate_core::{
    hash::Hash,
    state_tree::{Opened, StateLeaf, Walk},
};

use super::{
    bucket,
    node::Link,
    packed::{Leaf, PackedBucket, Position},
    snapshot::{LeafReader, StateTreeSnapshot},
    version::{Version, bit},
};
use crate::{error::StateTreeError, view::LeafSource};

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
