//! One version of a state tree, as the prover of `quorate-core` walks it.

use std::{cell::OnceCell, ops::Range, sync::Arc};

use quorate_core::{
    hash::Hash,
    state_tree::{Opened, StateLeaf, Walk},
};

use super::{
    bucket,
    node::Link,
    packed::{Leaf, PackedBucket},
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
    /// A subtree within a bucket.
    Inside { bucket: PackedBucket, range: Range<usize> },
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

    fn open_inside(
        &self,
        bucket: &PackedBucket,
        range: &Range<usize>,
    ) -> Result<Opened<WalkNode>, StateTreeError<S::Error>> {
        let node = |range| WalkNode(Subtree::Inside { bucket: bucket.clone(), range });
        let leaves = leaves(bucket, range);
        if let Some(at) = bucket::split(&leaves) {
            let middle = range.start + at + 1;
            let (left, right) = (node(range.start..middle), node(middle..range.end));
            return Ok(Opened::Branch { d: leaves[at].d, left, right });
        }
        let write = leaves[0].write();
        let leaf = StateLeaf::new(write.index, write.operation);
        leaf.map(Opened::Leaf).map_err(|error| self.tree.damaged(&leaves[0].key(), error.into()))
    }
}

fn leaves<'b>(bucket: &'b PackedBucket, range: &Range<usize>) -> Vec<Leaf<'b>> {
    let mut leaves = Vec::with_capacity(range.len());
    leaves.extend(bucket.leaves().take(range.end).skip(range.start));
    leaves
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
            Subtree::Inside { bucket, range } => bucket::root(&mut leaves(bucket, range)),
        }
    }

    fn open(&self, node: &WalkNode) -> Result<Opened<WalkNode>, Self::Error> {
        let upper = match &node.0 {
            Subtree::Inside { bucket, range } => return self.open_inside(bucket, range),
            Subtree::Upper(upper) => upper,
        };
        let version = &self.tree.version;
        let Some(branch) = version.branch(upper.link.node) else {
            let stub = version.stub(upper.link.node);
            let all = 0..stub.count as usize;
            return self.open_inside(&self.tree.load(&self.reader, upper.link, stub)?, &all);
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
            Subtree::Inside { bucket, range } => leaves(bucket, &(range.start..range.start + 1))[0].key(),
        })
    }
}
