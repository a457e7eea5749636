//! A state tree entirely in memory.
//!
//! Contract: a [`CritTree`] of leaves that can be walked without errors. What a node serves from disk must have
//! this tree's root and give this tree's proofs, byte for byte.

use std::convert::Infallible;

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;
use quorate_core::state_tree::{
    CritTree, NodeRef, Opened, OpenedRef, Query, StateLeaf, StateTip, StateTreeError, Walk, prove,
};

/// A state tree in memory. Its root is always up to date.
#[derive(Debug, Clone, Default)]
pub struct MemoryStateTree {
    tree: CritTree<StateTip>,
}

impl MemoryStateTree {
    /// A tree without keys.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The tree over these leaves, in ascending order of their keys; linear time.
    ///
    /// # Errors
    /// [`StateTreeError::OutOfOrder`] if they are not in order.
    pub fn from_sorted(leaves: impl IntoIterator<Item = StateLeaf>) -> Result<Self, StateTreeError> {
        let tree = CritTree::from_sorted(leaves.into_iter().map(StateTip::new))?;
        Ok(Self { tree })
    }

    /// Records a key's newest write: the log index of its transaction, and the encoded operation (a put or a
    /// delete). Gives the key's previous leaf.
    ///
    /// # Errors
    /// [`StateTreeError::Leaf`] if the operation is not exactly 63 bytes and its key.
    pub fn insert(&mut self, index: LogIndex, op: Vec<u8>) -> Result<Option<StateLeaf>, StateTreeError> {
        let tip = StateTip::new(StateLeaf::new(index, op)?);
        let before = self.tree.edit().insert(tip)?;
        Ok(before.map(StateTip::into_leaf))
    }

    /// Records many writes, and hashes the branches they share only once. Of two writes of one key the later
    /// one counts.
    ///
    /// # Errors
    /// [`StateTreeError::Full`].
    pub fn insert_all(&mut self, leaves: impl IntoIterator<Item = StateLeaf>) -> Result<(), StateTreeError> {
        let mut edit = self.tree.edit();
        leaves.into_iter().try_for_each(|leaf| edit.insert(StateTip::new(leaf)).map(|_| ()))
    }

    /// The root: 32 zero bytes without keys.
    #[must_use]
    pub fn root(&self) -> Hash {
        self.tree.root_hash()
    }

    /// The leaf of a key; `None`: never written.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&StateLeaf> {
        self.tree.get(key).map(StateTip::leaf)
    }

    /// Number of keys ever written.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.tree.len()
    }

    /// Whether no key was ever written.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.tree.is_empty()
    }

    /// All leaves in the order of their keys.
    pub fn leaves(&self) -> impl Iterator<Item = &StateLeaf> {
        self.tree.iter().map(StateTip::leaf)
    }

    /// The proof of the complete answer to a query.
    #[must_use]
    pub fn prove(&self, query: &Query) -> Vec<u8> {
        let Ok(proof) = prove(self, query);
        proof
    }
}

impl Walk for MemoryStateTree {
    type Node = NodeRef;
    type Error = Infallible;

    fn root(&self) -> Result<Option<NodeRef>, Infallible> {
        Ok(self.tree.root_node())
    }

    fn hash(&self, node: &NodeRef) -> Hash {
        self.tree.node_hash(*node)
    }

    fn open(&self, node: &NodeRef) -> Result<Opened<NodeRef>, Infallible> {
        Ok(match self.tree.open_node(*node) {
            OpenedRef::Tip(tip) => Opened::Leaf(tip.leaf().clone()),
            OpenedRef::Branch { d, left, right } => Opened::Branch { d, left, right },
        })
    }

    fn key_below(&self, node: &NodeRef) -> Result<Vec<u8>, Infallible> {
        Ok(self.tree.key_below_node(*node).to_vec())
    }
}
