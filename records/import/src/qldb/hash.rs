//! How QLDB combines hashes. Pure.

use quorate_core::hash::{Hash, sha256};

/// The hash of two hashes, the smaller one first: they compare as signed bytes, from the last one. `None` is QLDB's empty
/// hash, which leaves the other one as it is.
pub(super) fn join(one: Option<Hash>, other: Option<Hash>) -> Option<Hash> {
    let (Some(a), Some(b)) = (one, other) else { return one.or(other) };
    let order = |hash: Hash| (*hash.as_bytes()).into_iter().rev().map(u8::cast_signed);
    let (first, second) = if order(a).lt(order(b)) { (a, b) } else { (b, a) };
    Some(sha256(&[first.as_bytes(), second.as_bytes()]))
}

/// A Merkle tree in which neighbours are joined, level by level. It keeps one hash for each level.
#[derive(Default)]
pub(super) struct Tree {
    /// The complete subtrees with their heights, highest first.
    peaks: Vec<(u32, Option<Hash>)>,
}

impl Tree {
    pub(super) fn push(&mut self, leaf: Option<Hash>) {
        let (mut height, mut hash) = (0, leaf);
        while let Some((_, left)) = self.peaks.pop_if(|peak| peak.0 == height) {
            (height, hash) = (height + 1, join(left, hash));
        }
        self.peaks.push((height, hash));
    }

    pub(super) fn root(&self) -> Option<Hash> {
        self.peaks.iter().rev().fold(None, |right, (_, left)| join(*left, right))
    }
}
