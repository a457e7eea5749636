//! The prover: walks a stored tree and writes the part of it that a query needs.
//!
//! Contract: the bytes depend only on the tree and the query, not on how the tree is stored ([`Walk`]). A
//! subtree is not opened if its branch's bits decide, so a proof opens as many nodes as it has branches and
//! revealed leaves. A subtree whose keys lie outside the query is pruned, a leaf is revealed, and of a branch
//! both children are written. If both children of a branch lie outside the query, one leaf is revealed all the
//! same, the one that the query's lower bound leads to: without a revealed key below it, nobody could tell
//! which bits a branch stands for.

use super::bits::BitPrefix;
use super::encoding::{EMPTY, put_branch, put_leaf, put_pruned};
use super::leaf::StateLeaf;
use super::query::Query;
use crate::hash::Hash;

/// A stored state tree, node by node. The state must not change from the first call to the last.
pub trait Walk {
    /// What names a subtree.
    type Node: Clone;
    /// Why a part of the tree could not be read. Never means "absent".
    type Error;

    /// The whole tree; `None` if it has no keys.
    ///
    /// # Errors
    /// If the tree could not be read.
    fn root(&self) -> Result<Option<Self::Node>, Self::Error>;

    /// The subtree's hash, known without opening it.
    fn hash(&self, node: &Self::Node) -> Hash;

    /// What the subtree is made of.
    ///
    /// # Errors
    /// If that could not be read.
    fn open(&self, node: &Self::Node) -> Result<Opened<Self::Node>, Self::Error>;

    /// Any key below the node. Called for branches that were opened; it should not have to read anything.
    ///
    /// # Errors
    /// If that could not be read.
    fn key_below(&self, node: &Self::Node) -> Result<Vec<u8>, Self::Error>;
}

/// A subtree, opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Opened<N> {
    /// One key.
    Leaf(StateLeaf),
    /// Several keys.
    Branch {
        /// The first bit position at which they do not all agree.
        d: u16,
        /// The keys with bit 0 there.
        left: N,
        /// The keys with bit 1 there.
        right: N,
    },
}

/// What is left to write, the next one on top.
enum Task<N> {
    /// The hash alone.
    Prune(N),
    /// A subtree that may hold an answer.
    Open(N),
    /// A subtree without an answer, of which one leaf is revealed: the one that the query's lower bound leads
    /// to.
    Follow(N),
}

/// The proof of the complete answer to `query`, for [`verify()`](super::verify()).
///
/// # Errors
/// The first error of the walked tree.
pub fn prove<W: Walk>(tree: &W, query: &Query) -> Result<Vec<u8>, W::Error> {
    let bits = query.bits();
    // Room for the path to one key among millions.
    let mut out = Vec::with_capacity(1_024);
    let mut tasks = Vec::with_capacity(24);
    match tree.root()? {
        None => out.push(EMPTY),
        Some(root) => tasks.push(Task::Open(root)),
    }
    while let Some(task) = tasks.pop() {
        let (node, following) = match task {
            Task::Prune(node) => {
                put_pruned(&mut out, &tree.hash(&node));
                continue;
            }
            Task::Open(node) => (node, false),
            Task::Follow(node) => (node, true),
        };
        let (d, left, right) = match tree.open(&node)? {
            Opened::Leaf(leaf) => {
                put_leaf(&mut out, &leaf);
                continue;
            }
            Opened::Branch { d, left, right } => (d, left, right),
        };
        put_branch(&mut out, d);
        let (left_out, right_out) = if following {
            (true, true)
        } else {
            let key = tree.key_below(&node)?;
            let out = |side| bits.is_disjoint(&BitPrefix::side_of(&key, d, side));
            (out(false), out(true))
        };
        let (left, right) = if left_out && right_out {
            match bits.lo().bit(usize::from(d)) {
                Some(true) => (Task::Prune(left), Task::Follow(right)),
                _ => (Task::Follow(left), Task::Prune(right)),
            }
        } else {
            let task = |out, node| if out { Task::Prune(node) } else { Task::Open(node) };
            (task(left_out, left), task(right_out, right))
        };
        tasks.push(right);
        tasks.push(left);
    }
    Ok(out)
}
