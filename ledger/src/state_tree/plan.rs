//! Hashes of the state tree that are planned first, and then computed in [lanes](crate::lanes): all leaves, and then the branches
//! level by level, since those of one level do not depend on each other.
//!
//! Contract: the results are those of [`quorate_core::state_tree::leaf_hash`] and [`quorate_core::state_tree::branch_hash`].

use std::{
    num::NonZeroU32,
    ops::{Index, IndexMut, Range},
};

use quorate_core::{
    entry::Operation,
    hash::{Hash, LEAF_PREFIX, STATE_BRANCH_PREFIX, STATE_LEAF_PREFIX},
    position::LogIndex,
};

use super::packed::Leaf;
use crate::lanes::Lanes;

/// A hash of a [`Plan`]: its number, from 1.
#[derive(Debug, Clone, Copy)]
pub(super) struct Planned(NonZeroU32);

impl Planned {
    fn at(self) -> usize {
        self.0.get() as usize - 1
    }
}

#[derive(Default)]
pub(super) struct Plan {
    /// Zeros in the place of those that are to be computed.
    hashes: Hashes,
    /// For each of them, the most planned branches on a way down from it, with itself.
    levels: Vec<u32>,
    leaves: Vec<PlannedLeaf>,
    /// Those of the leaves, encoded, each behind the prefix of its hash.
    operations: Vec<u8>,
    branches: Vec<PlannedBranch>,
}

struct PlannedLeaf {
    hash: Planned,
    index: LogIndex,
    operation: Range<usize>,
}

struct PlannedBranch {
    hash: Planned,
    level: u32,
    d: u16,
    left: Planned,
    right: Planned,
}

/// The results of a plan.
#[derive(Default)]
pub(super) struct Hashes(Vec<Hash>);

impl Plan {
    pub(super) fn reserve(&mut self, leaves: usize, branches: usize) {
        self.hashes.0.reserve(leaves + 2 * branches);
        self.levels.reserve(leaves + 2 * branches);
        self.leaves.reserve(leaves);
        self.operations.reserve(leaves * 2 * Operation::FIXED_LEN);
        self.branches.reserve(branches);
    }

    pub(super) fn known(&mut self, hash: Hash) -> Planned {
        self.push(hash, 0)
    }

    pub(super) fn leaf(&mut self, leaf: &Leaf<'_>) -> Planned {
        let (hash, start) = (self.push(Hash::ZERO, 0), self.operations.len());
        self.operations.push(LEAF_PREFIX);
        let (index, _) = leaf.unpack(&mut self.operations);
        self.leaves.push(PlannedLeaf { hash, index, operation: start..self.operations.len() });
        hash
    }

    pub(super) fn branch(&mut self, d: u16, left: Planned, right: Planned) -> Planned {
        let level = self.levels[left.at()].max(self.levels[right.at()]) + 1;
        let hash = self.push(Hash::ZERO, level);
        self.branches.push(PlannedBranch { hash, level, d, left, right });
        hash
    }

    fn push(&mut self, hash: Hash, level: u32) -> Planned {
        self.hashes.0.push(hash);
        self.levels.push(level);
        let number = u32::try_from(self.levels.len()).ok().and_then(NonZeroU32::new);
        Planned(number.expect("a plan has fewer than 2^32 hashes"))
    }

    pub(super) fn compute(self, lanes: Lanes) -> Hashes {
        let Self { mut hashes, leaves, operations, mut branches, .. } = self;
        let inputs: Vec<_> = leaves.iter().map(|leaf| &operations[leaf.operation.clone()]).collect();
        lanes.hash(&inputs, |at, hash| hashes[leaves[at].hash] = hash);
        let inputs: Vec<_> = leaves.iter().map(|leaf| leaf.input(&hashes[leaf.hash])).collect();
        lanes.hash(&inputs, |at, hash| hashes[leaves[at].hash] = hash);

        branches.sort_unstable_by_key(|branch| branch.level);
        let mut inputs = Vec::with_capacity(branches.len() / 2);
        for level in branches.chunk_by(|a, b| a.level == b.level) {
            inputs.clear();
            inputs.extend(level.iter().map(|branch| branch.input(&hashes)));
            lanes.hash(&inputs, |at, hash| hashes[level[at].hash] = hash);
        }
        hashes
    }
}

impl PlannedLeaf {
    fn input(&self, operation: &Hash) -> [u8; 9 + Hash::LEN] {
        let mut input = [STATE_LEAF_PREFIX; _];
        input[1..9].copy_from_slice(&self.index.to_be_bytes());
        input[9..].copy_from_slice(operation.as_bytes());
        input
    }
}

impl PlannedBranch {
    fn input(&self, hashes: &Hashes) -> [u8; 3 + 2 * Hash::LEN] {
        let mut input = [STATE_BRANCH_PREFIX; _];
        input[1..3].copy_from_slice(&self.d.to_be_bytes());
        input[3..][..Hash::LEN].copy_from_slice(hashes[self.left].as_bytes());
        input[3..][Hash::LEN..].copy_from_slice(hashes[self.right].as_bytes());
        input
    }
}

impl Index<Planned> for Hashes {
    type Output = Hash;

    fn index(&self, planned: Planned) -> &Hash {
        &self.0[planned.at()]
    }
}

impl IndexMut<Planned> for Hashes {
    fn index_mut(&mut self, planned: Planned) -> &mut Hash {
        &mut self.0[planned.at()]
    }
}
