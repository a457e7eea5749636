//! Builds buckets from leaves in key order, and the branches above them where one bucket is not enough.
//!
//! The tree over sorted keys is the Cartesian tree of the first bits at which neighbours differ, so one pass with a
//! stack builds it bottom-up.

use std::ops::Range;

use super::{
    builder::{Builder, Subtree},
    packed::Leaf,
};

/// Builds the subtree over [merged](super::bucket::merge) leaves: at least one, perhaps more than the `limit` of one bucket.
pub(super) fn assemble(leaves: Vec<Leaf<'_>>, limit: usize, builder: &mut Builder<'_>) -> Subtree {
    let mut assembly = Assembly { leaves, limit, builder };
    let whole = assembly.whole();
    assembly.seal(whole)
}

/// A subtree under construction.
enum Piece {
    /// Leaves that fit a bucket, perhaps only a part of one.
    Inside(Range<usize>),
    /// More leaves than fit a bucket.
    Upper(Subtree),
}

struct Assembly<'a, 't> {
    leaves: Vec<Leaf<'a>>,
    limit: usize,
    builder: &'a mut Builder<'t>,
}

impl Assembly<'_, '_> {
    /// The piece that has all leaves.
    fn whole(&mut self) -> Piece {
        if self.leaves.len() <= self.limit {
            return Piece::Inside(0..self.leaves.len());
        }
        let mut open: Vec<(u16, Piece)> = Vec::new();
        let mut last = Piece::Inside(0..1);
        for at in 1..self.leaves.len() {
            let d = self.leaves[at - 1].d;
            while let Some((deeper, left)) = open.pop_if(|(other, _)| *other > d) {
                last = self.combine(deeper, left, last);
            }
            open.push((d, last));
            last = Piece::Inside(at..at + 1);
        }
        open.into_iter().rfold(last, |right, (d, left)| self.combine(d, left, right))
    }

    /// The branch over two pieces whose keys differ first at bit `d`.
    fn combine(&mut self, d: u16, left: Piece, right: Piece) -> Piece {
        match (left, right) {
            (Piece::Inside(left), Piece::Inside(right)) if left.len() + right.len() <= self.limit => {
                Piece::Inside(left.start..right.end)
            }
            (left, right) => {
                let (left, right) = (self.seal(left), self.seal(right));
                Piece::Upper(self.builder.branch(d, left, right))
            }
        }
    }

    /// Closes a piece: what fits a bucket becomes one.
    fn seal(&mut self, piece: Piece) -> Subtree {
        match piece {
            Piece::Upper(subtree) => subtree,
            Piece::Inside(range) => self.builder.bucket(&mut self.leaves[range]),
        }
    }
}
