//! Builds roots, inclusion proofs and consistency proofs from complete nodes, for any size.
//!
//! Both proofs climb from a node to the root and collect the sibling at every level that has one. At most one
//! sibling on the way is not a complete node: the one at the right edge of the tree, which is joined from the
//! peaks below it.
//!
//! A [`NodeReader`] is what a prover needs from the store that holds the tree's hashes.

use crate::hash::{Hash, empty_root, node_hash};
use crate::position::{LogIndex, TreeSize};

/// Root of the tree at this size (RFC 6962 §2.1), from at most 64 nodes.
///
/// # Errors
/// [`TreeError::Reader`] where a node cannot be read.
pub fn root_at<R: NodeReader + ?Sized>(reader: &R, size: TreeSize) -> Result<Hash, TreeError<R::Error>> {
    edge_root(reader, 64, size.get())
}

/// Inclusion proof of leaf `index` in the tree of `size` leaves: the audit path of RFC 6962 §2.1.1, from the
/// leaf's sibling up to below the root. At most 64 hashes.
///
/// # Errors
/// [`TreeError::IndexOutsideTree`] unless index < size; [`TreeError::Reader`] where a node cannot be read.
pub fn inclusion_path<R: NodeReader + ?Sized>(
    reader: &R,
    index: LogIndex,
    size: TreeSize,
) -> Result<Vec<Hash>, TreeError<R::Error>> {
    let Some(last) = size.last_index().filter(|last| index <= *last) else {
        return Err(TreeError::IndexOutsideTree { index, size });
    };
    let mut path = Vec::with_capacity(height(last));
    climb(reader, (0, index.get()), size.get(), last.get(), &mut path)?;
    Ok(path)
}

/// Consistency proof (RFC 6962 §2.1.2) that the tree of `old` leaves is a prefix of the tree of `new` leaves.
/// Empty between equal sizes; at most 65 hashes.
///
/// # Errors
/// [`TreeError::SizesOutOfOrder`] unless 1 ≤ old ≤ new (every tree begins with the empty one, so a proof
/// from size 0 would say nothing); [`TreeError::Reader`] where a node cannot be read.
pub fn consistency_path<R: NodeReader + ?Sized>(
    reader: &R,
    old: TreeSize,
    new: TreeSize,
) -> Result<Vec<Hash>, TreeError<R::Error>> {
    // The proof begins at the last peak of the old tree. It is the same node in the new tree, and the siblings
    // on its left on the way up are the other old peaks.
    let (Some(last), Some((level, index)), true) = (new.last_index(), peaks(old.get()).next(), old <= new)
    else {
        return Err(TreeError::SizesOutOfOrder { old, new });
    };
    if old == new {
        return Ok(Vec::new());
    }
    let mut path = Vec::with_capacity(height(last).saturating_add(1));
    if index != 0 {
        // If the old tree is one peak alone, the verifier has it already: it is the old root.
        path.push(read(reader, level, index)?);
    }
    climb(reader, (level, index), new.get(), last.get(), &mut path)?;
    Ok(path)
}

/// Number of levels above the leaves in a tree that ends with this leaf.
fn height(last: LogIndex) -> usize {
    u64::BITS.saturating_sub(last.get().leading_zeros()) as usize
}

/// Collects the siblings from a node up to below the root of the tree of `size` leaves, which ends with the leaf
/// `last`.
fn climb<R: NodeReader + ?Sized>(
    reader: &R,
    from: (u8, u64),
    size: u64,
    last: u64,
    path: &mut Vec<Hash>,
) -> Result<(), TreeError<R::Error>> {
    let (mut level, mut node) = from;
    // The level's last node, complete or not.
    let mut last = at_level(last, level);
    while last > 0 {
        let sibling = node ^ 1;
        if sibling <= last {
            path.push(subtree_root(reader, level, sibling, size)?);
        }
        node >>= 1;
        last >>= 1;
        level = level.saturating_add(1);
    }
    Ok(())
}

/// Root over those leaves of node `(level, index)` that the tree of `size` leaves has: all of them, or those up
/// to the right edge.
fn subtree_root<R: NodeReader + ?Sized>(
    reader: &R,
    level: u8,
    index: u64,
    size: u64,
) -> Result<Hash, TreeError<R::Error>> {
    if index < at_level(size, level) { read(reader, level, index) } else { edge_root(reader, level, size) }
}

/// Root over the leaves beyond the last complete node of `level`: the tree's peaks below that level, joined.
fn edge_root<R: NodeReader + ?Sized>(reader: &R, level: u8, size: u64) -> Result<Hash, TreeError<R::Error>> {
    let nodes = peaks(size).take_while(|(peak_level, _)| *peak_level < level);
    let root = join(nodes.map(|(level, index)| read(reader, level, index)))?;
    Ok(root.unwrap_or_else(empty_root))
}

/// Gives the hashes of complete subtrees.
///
/// The provers only ask for nodes that are complete at the size they were given: `(index + 1) × 2^level ≤ size`.
/// A store that does not have such a node must give an error, never a made-up hash.
pub trait NodeReader {
    /// Why a hash could not be read.
    type Error;

    /// Hash of the complete subtree number `index` (from 0, left to right) among those of 2^`level` leaves.
    /// Level 0 are the leaf hashes.
    ///
    /// # Errors
    /// Any failure to read the hash; a missing node is an error, too.
    fn read(&self, level: u8, index: u64) -> Result<Hash, Self::Error>;
}

impl<R: NodeReader + ?Sized> NodeReader for &R {
    type Error = R::Error;

    fn read(&self, level: u8, index: u64) -> Result<Hash, Self::Error> {
        (**self).read(level, index)
    }
}

/// Why a root or a proof could not be built.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TreeError<E> {
    /// The tree has no such leaf.
    #[error("a tree of size {size} has no leaf {index}: the index must be below the size")]
    IndexOutsideTree {
        /// The leaf asked for.
        index: LogIndex,
        /// The size asked for.
        size: TreeSize,
    },
    /// There is no consistency proof between these sizes.
    #[error(
        "no consistency proof leads from size {old} to size {new}: the old size must be from 1 to the new"
    )]
    SizesOutOfOrder {
        /// The size the proof should start from.
        old: TreeSize,
        /// The size the proof should lead to.
        new: TreeSize,
    },
    /// The reader failed.
    #[error("cannot read node {index} of level {level} of the log tree")]
    Reader {
        /// Level of the node asked for.
        level: u8,
        /// Number of the node in its level.
        index: u64,
        /// What the reader said.
        source: E,
    },
}

/// Reads a node, and adds to an error which node it was.
pub(super) fn read<R: NodeReader + ?Sized>(
    reader: &R,
    level: u8,
    index: u64,
) -> Result<Hash, TreeError<R::Error>> {
    reader.read(level, index).map_err(|source| TreeError::Reader { level, index, source })
}

/// `number` halved `level` times: of a size, how many complete nodes the level has; of a leaf's index, the
/// number of the node above it.
pub(super) fn at_level(number: u64, level: u8) -> u64 {
    number.checked_shr(u32::from(level)).unwrap_or(0)
}

/// The complete nodes that a tree of this size consists of, as (level, index), the smallest and rightmost
/// first: one for each bit set in the size.
pub(super) fn peaks(size: u64) -> impl DoubleEndedIterator<Item = (u8, u64)> {
    (0..64_u8).filter_map(move |level| {
        let nodes = at_level(size, level);
        // Where the bit is set the number of nodes is odd, and the last of them has that number minus 1.
        (nodes & 1 == 1).then_some((level, nodes ^ 1))
    })
}

/// Joins peaks to a root, the smallest and rightmost first. `None` without peaks.
pub(super) fn join<E>(mut peaks: impl Iterator<Item = Result<Hash, E>>) -> Result<Option<Hash>, E> {
    let Some(first) = peaks.next() else {
        return Ok(None);
    };
    peaks.try_fold(first?, |right, left| Ok(node_hash(&left?, &right))).map(Some)
}
