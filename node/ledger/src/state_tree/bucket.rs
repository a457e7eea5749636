//! The leaves of one bucket while it is written to or proven from, and the hashes inside it.

use std::{cmp, ops::Range};

use quorate_core::{
    entry::Operation,
    hash::Hash,
    position::LogIndex,
    state_tree::{StateLeaf, StateLeafError, branch_hash, first_difference, leaf_hash},
};

use crate::effects::PlacedOperation;

/// The most keys in a bucket.
pub const MAX_BUCKET_KEYS: usize = 16;

/// The encoded operation of a new leaf.
pub trait LeafOperation: AsRef<[u8]> {
    /// Its position in its transaction, by which the store finds the value. The tree keeps it for readers; no hash covers it.
    fn position(&self) -> Option<u16> {
        None
    }
}

impl LeafOperation for &[u8] {}

impl LeafOperation for Vec<u8> {}

impl LeafOperation for PlacedOperation {
    fn position(&self) -> Option<u16> {
        Some(self.position)
    }
}

/// The leaves of a bucket, in key order.
///
/// Subtrees inside it are ranges of leaves. A *joint* is the gap between two neighbouring leaves; the branch over a range
/// belongs to the joint whose neighbours differ first. Hashes of the larger branches are kept, the others computed on
/// demand.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Bucket {
    leaves: Vec<BucketLeaf>,
    /// The encoded operations, one after the other.
    ops: Vec<u8>,
}

/// A leaf without its operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BucketLeaf {
    index: LogIndex,
    /// See [`LeafOperation::position`].
    position: Option<u16>,
    /// Where its operation ends in `ops`; it begins where the one before ends.
    op_end: u32,
    /// The first bit at which it differs from the next leaf; unused in the last one.
    d: u16,
    /// The hash of the branch at the joint after it, if that is kept.
    joint: Option<Hash>,
}

impl BucketLeaf {
    const BLANK: Self = Self { index: LogIndex::new(0), position: None, op_end: 0, d: 0, joint: None };
}

/// What a write did to a leaf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Kept,
    /// The key has a new leaf.
    Rewritten,
    New,
}

/// The key of an encoded operation.
pub(super) fn key_of(op: &[u8]) -> &[u8] {
    op.get(Operation::FIXED_LEN..).unwrap_or_default()
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("the operations of a slot have less than 4 GiB")
}

impl Bucket {
    /// An empty bucket with room for this many leaves with keys of about this length.
    pub(super) fn with_capacity(leaves: usize, key_len: usize) -> Self {
        Self {
            leaves: Vec::with_capacity(leaves),
            ops: Vec::with_capacity(leaves * (Operation::FIXED_LEN + key_len)),
        }
    }

    /// Appends a leaf from the store. Returns `false` and adds nothing if it is not a leaf or its key does not follow the last one.
    pub(super) fn push(&mut self, index: LogIndex, position: Option<u16>, fixed: &[u8], key: &[u8]) -> bool {
        let last = self.len().checked_sub(1).map(|last| self.key(last)).unwrap_or_default();
        let fits = fixed.len() == Operation::FIXED_LEN && last < key && first_difference(last, key).is_some();
        if fits {
            self.append(index, position, [fixed, key], None);
        }
        fits
    }

    /// Appends a leaf whose key is known to follow the last one, with the hash of the joint after it. Its operation is in pieces.
    #[inline]
    pub(super) fn append<const N: usize>(
        &mut self,
        index: LogIndex,
        position: Option<u16>,
        op: [&[u8]; N],
        joint: Option<Hash>,
    ) {
        op.iter().for_each(|piece| self.ops.extend_from_slice(piece));
        self.leaves.push(BucketLeaf { index, position, op_end: offset(self.ops.len()), d: 0, joint });
        if let Some(before) = self.len().checked_sub(2) {
            self.find_joint(before);
        }
    }

    /// Sets the depth of the joint after this position.
    #[inline]
    fn find_joint(&mut self, at: usize) {
        self.leaves[at].d =
            first_difference(self.key(at), self.key(at + 1)).expect("a bucket has distinct keys");
    }

    pub(super) fn len(&self) -> usize {
        self.leaves.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.leaves.is_empty()
    }

    pub(super) fn index(&self, at: usize) -> LogIndex {
        self.leaves[at].index
    }

    pub(super) fn position_in_transaction(&self, at: usize) -> Option<u16> {
        self.leaves[at].position
    }

    /// The depth of the joint after the leaf at this position.
    pub(super) fn joint(&self, at: usize) -> u16 {
        self.leaves[at].d
    }

    /// Where the operation at this position begins; for the position after the last leaf, where the last one ends.
    fn op_start(&self, at: usize) -> usize {
        at.checked_sub(1).map_or(0, |before| self.leaves[before].op_end as usize)
    }

    /// The encoded operation at this position.
    pub(super) fn op(&self, at: usize) -> &[u8] {
        &self.ops[self.op_start(at)..self.leaves[at].op_end as usize]
    }

    pub(super) fn key(&self, at: usize) -> &[u8] {
        key_of(self.op(at))
    }

    /// A copy of the leaf at this position.
    pub(super) fn state_leaf(&self, at: usize) -> Result<StateLeaf, StateLeafError> {
        StateLeaf::new(self.index(at), self.op(at).to_vec())
    }

    /// Searches from position `from` on: `Ok` is the position of the key, `Err` that of the first greater one.
    fn search(&self, from: usize, key: &[u8]) -> Result<usize, usize> {
        let mut range = from..self.len();
        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            match self.key(middle).cmp(key) {
                cmp::Ordering::Less => range.start = middle + 1,
                cmp::Ordering::Equal => return Ok(middle),
                cmp::Ordering::Greater => range.end = middle,
            }
        }
        Err(range.start)
    }

    /// The leaf after which the topmost branch of a range splits it; `None` for a single leaf.
    pub(super) fn split(&self, range: &Range<usize>) -> Option<usize> {
        (range.start..range.end.checked_sub(1)?).min_by_key(|at| self.leaves[*at].d)
    }

    /// The root of a range of at most [`MAX_BUCKET_KEYS`] leaves.
    pub(super) fn hash(&self, range: &Range<usize>) -> Hash {
        let Some(at) = self.split(range) else {
            return leaf_hash(self.index(range.start), self.op(range.start));
        };
        self.leaves[at].joint.unwrap_or_else(|| {
            branch_hash(self.joint(at), &self.hash(&(range.start..at + 1)), &self.hash(&(at + 1..range.end)))
        })
    }

    /// The hash of the branch at the joint after this position, if it is kept.
    pub(super) fn joint_hash(&self, at: usize) -> Option<&Hash> {
        self.leaves[at].joint.as_ref()
    }

    pub(super) fn set_joint_hash(&mut self, at: usize, hash: Option<Hash>) {
        self.leaves[at].joint = hash;
    }

    /// Some neighbouring leaves, as a bucket of their own.
    pub(super) fn part(&self, range: Range<usize>) -> Self {
        let ops = self.op_start(range.start)..self.op_start(range.end);
        let shift = offset(ops.start);
        let leaf = |leaf: &BucketLeaf| BucketLeaf { op_end: leaf.op_end - shift, ..*leaf };
        Self { leaves: self.leaves[range].iter().map(leaf).collect(), ops: self.ops[ops].to_vec() }
    }

    /// Merges new leaves, in key order, and says what happened to each leaf. The depths of all joints are right
    /// afterwards, their hashes are not.
    pub(super) fn write<B: LeafOperation>(&mut self, changes: &[(LogIndex, B)]) -> Vec<Origin> {
        let mut from = 0;
        let search = |(_, op): &(LogIndex, B)| {
            let place = self.search(from, key_of(op.as_ref()));
            from = place.unwrap_or_else(|next| next);
            place
        };
        let places: Vec<_> = changes.iter().map(search).collect();
        let added = changes.iter().zip(&places).filter(|(_, place)| place.is_err());
        let (added, added_bytes) =
            added.fold((0, 0), |(n, bytes), ((_, op), _)| (n + 1, bytes + op.as_ref().len()));
        let mut origins = vec![Origin::Kept; self.len() + added];
        self.make_room(added, added_bytes, changes, &places);
        let mut added_before = 0;
        for ((index, op), place) in changes.iter().zip(places) {
            let at = place.unwrap_or_else(|next| next) + added_before;
            added_before += usize::from(place.is_err());
            origins[at] = if place.is_ok() { Origin::Rewritten } else { Origin::New };
            self.leaves[at].index = *index;
            self.leaves[at].position = op.position();
            let (start, op) = (self.op_start(at), op.as_ref());
            self.ops[start..start + op.len()].copy_from_slice(op);
        }
        for at in 1..origins.len() {
            if origins[at - 1] == Origin::New || origins[at] == Origin::New {
                self.find_joint(at - 1);
            }
        }
        origins
    }

    /// Opens gaps for new leaves, from the last one to the first.
    fn make_room<B: AsRef<[u8]>>(
        &mut self,
        mut added: usize,
        mut added_bytes: usize,
        changes: &[(LogIndex, B)],
        places: &[Result<usize, usize>],
    ) {
        let (mut end, mut end_bytes) = (self.len(), self.ops.len());
        self.leaves.resize(end + added, BucketLeaf::BLANK);
        self.ops.resize(end_bytes + added_bytes, 0);
        for ((_, op), place) in changes.iter().zip(places).rev() {
            let Err(at) = *place else { continue };
            let start_bytes = self.op_start(at);
            self.leaves.copy_within(at..end, at + added);
            self.ops.copy_within(start_bytes..end_bytes, start_bytes + added_bytes);
            let shift = offset(added_bytes);
            self.leaves[at + added..end + added].iter_mut().for_each(|leaf| leaf.op_end += shift);
            self.leaves[at + added - 1].op_end = offset(start_bytes + added_bytes);
            (end, end_bytes) = (at, start_bytes);
            (added, added_bytes) = (added - 1, added_bytes - op.as_ref().len());
        }
    }
}
