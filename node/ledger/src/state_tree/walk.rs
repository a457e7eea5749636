//! One version of a state tree, as the prover of `quorate-core` walks it.

use std::{cell::OnceCell, ops::Range, sync::Arc};

use quorate_core::{
    hash::Hash,
    state_tree::{Opened, StateLeaf, Walk},
};

use super::{
    bucket,
    node::{HeldBucket, Node, bit},
    packed::Leaf,
    snapshot::{LeafReader, StateTreeSnapshot},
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
    Inside { bucket: HeldBucket, range: Range<usize> },
}

#[derive(Debug, Clone)]
struct Upper {
    node: Arc<Node>,
    /// One of its keys, once it was looked for. The child that has it inherits it, so that no part of the tree is walked twice.
    key: OnceCell<Arc<[u8]>>,
}

impl Upper {
    fn new(node: &Arc<Node>) -> Self {
        Self { node: Arc::clone(node), key: OnceCell::new() }
    }

    fn key(&self, toward: &[u8]) -> &Arc<[u8]> {
        self.key.get_or_init(|| Arc::clone(self.node.key_toward(toward)))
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
        bucket: &HeldBucket,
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
        leaf.map(Opened::Leaf).map_err(|error| self.tree.damaged(&leaves[0].key(), error.to_string()))
    }
}

fn leaves<'b>(bucket: &'b HeldBucket, range: &Range<usize>) -> Vec<Leaf<'b>> {
    let mut leaves = Vec::with_capacity(range.len());
    leaves.extend(bucket.leaves().take(range.end).skip(range.start));
    leaves
}

impl<S: LeafSource> Walk for StateTreeWalk<'_, S> {
    type Node = WalkNode;
    type Error = StateTreeError<S::Error>;

    fn root(&self) -> Result<Option<WalkNode>, Self::Error> {
        Ok(self.tree.root.as_ref().map(|node| WalkNode(Subtree::Upper(Upper::new(node)))))
    }

    fn hash(&self, node: &WalkNode) -> Hash {
        match &node.0 {
            Subtree::Upper(upper) => *upper.node.hash(),
            Subtree::Inside { bucket, range } => bucket::root(&mut leaves(bucket, range)),
        }
    }

    fn open(&self, node: &WalkNode) -> Result<Opened<WalkNode>, Self::Error> {
        let upper = match &node.0 {
            Subtree::Inside { bucket, range } => return self.open_inside(bucket, range),
            Subtree::Upper(upper) => upper,
        };
        match &*upper.node {
            Node::Branch(branch) => {
                let mut children = branch.children().each_ref().map(Upper::new);
                let heir = &mut children[usize::from(bit(self.toward, branch.d))];
                heir.key = OnceCell::from(Arc::clone(upper.key(self.toward)));
                let [left, right] = children.map(|child| WalkNode(Subtree::Upper(child)));
                Ok(Opened::Branch { d: branch.d, left, right })
            }
            Node::Bucket(stub) => {
                let bucket = self.tree.load(&self.reader, &upper.node, stub)?;
                self.open_inside(&bucket, &(0..stub.len()))
            }
        }
    }

    fn key_below(&self, node: &WalkNode) -> Result<Vec<u8>, Self::Error> {
        Ok(match &node.0 {
            Subtree::Upper(upper) => upper.key(self.toward).to_vec(),
            Subtree::Inside { bucket, range } => leaves(bucket, &(range.start..range.start + 1))[0].key(),
        })
    }
}
