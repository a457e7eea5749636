//! A table without an end, whose cells never move: some can be read while others are used for the first time.
//!
//! Each range of numbers is twice as long as the one before, so a small table stays small. Long ranges are made piece by piece, so
//! no step takes longer in a large table.

use std::{ops::Index, sync::OnceLock};

/// Cells in the first range.
const FIRST: u32 = 8;
/// The most cells that are made at once.
const PIECE: usize = 1_024;

type OnDemand<T> = OnceLock<Box<[T]>>;

#[derive(Default)]
pub(super) struct Table<T>([OnDemand<OnDemand<T>>; u32::BITS as usize]);

impl<T: Default> Index<u32> for Table<T> {
    type Output = T;

    #[inline(always)]
    fn index(&self, number: u32) -> &T {
        let place = number + FIRST;
        let range = place.ilog2() as usize;
        let (len, offset) = (1_usize << range, place as usize - (1 << range));
        let pieces = self.0[range].get_or_init(|| defaults(len.div_ceil(PIECE)));
        &pieces[offset / PIECE].get_or_init(|| defaults(len.min(PIECE)))[offset % PIECE]
    }
}

fn defaults<T: Default>(len: usize) -> Box<[T]> {
    (0..len).map(|_| T::default()).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use super::*;

    #[test]
    fn each_number_has_a_cell_of_its_own_and_only_what_is_used_is_made() {
        let table = Table::<AtomicU32>::default();
        let numbers = || (0..20_000).chain([1 << 24]);
        numbers().for_each(|number| assert_eq!(table[number].swap(number + 1, Relaxed), 0));
        numbers().for_each(|number| assert_eq!(table[number].load(Relaxed), number + 1));
        let pieces = table.0.iter().filter_map(OnceLock::get).flatten().filter_map(OnceLock::get);
        assert!(pieces.map(|piece| piece.len()).sum::<usize>() < 20_000 + 2 * PIECE);
    }
}
