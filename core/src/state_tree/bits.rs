//! Keys as bit strings: where two of them first differ, and which keys begin with the same bits.
//!
//! Contract: `bits(key)` gives for each byte a 1 and its 8 bits, most significant first, and then one final 0.
//! No key's string is a prefix of another's, and the strings sort like the keys. `bits(prefix)` lacks the final
//! 0, so it is a prefix of the strings of exactly the keys with that prefix. Positions count from 0.

use std::cmp::Ordering;

/// Bits per byte of a key: a 1, and the byte.
const GROUP: usize = 9;

/// The bit string of a key or of a prefix. It borrows the bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bits<'a> {
    bytes: &'a [u8],
    /// Whether the final 0 is there: a key, not a prefix.
    ended: bool,
}

impl<'a> Bits<'a> {
    /// The bit string of a key, with its final 0.
    #[must_use]
    #[inline]
    pub const fn of_key(key: &'a [u8]) -> Self {
        Self { bytes: key, ended: true }
    }

    /// The bits that all keys with this prefix begin with.
    #[must_use]
    #[inline]
    pub const fn of_prefix(prefix: &'a [u8]) -> Self {
        Self { bytes: prefix, ended: false }
    }

    /// Number of bits.
    #[must_use]
    #[inline]
    pub const fn len(self) -> usize {
        self.bytes.len().saturating_mul(GROUP).saturating_add(self.ended as usize)
    }

    /// Whether there are no bits: the empty prefix.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.len() == 0
    }

    /// The bit at this position; `None` beyond the end.
    #[must_use]
    #[inline]
    pub fn bit(self, position: usize) -> Option<bool> {
        /// The bit of the byte for each position within a group. The group's first bit is always 1.
        const MASK: [u8; GROUP] = [0, 0x80, 0x40, 0x20, 0x10, 0x08, 0x04, 0x02, 0x01];
        let within = position % GROUP;
        match self.bytes.get(position / GROUP) {
            Some(byte) => Some(within == 0 || MASK.get(within).is_some_and(|mask| byte & mask != 0)),
            None if self.ended && position.checked_add(1) == Some(self.len()) => Some(false),
            None => None,
        }
    }

    /// First position at which the two differ, compared over their common length; `None` if they agree there.
    #[must_use]
    #[inline]
    pub fn first_difference(self, other: Bits<'_>) -> Option<usize> {
        if let Some(difference) = first_byte_bit(self.bytes, other.bytes) {
            return Some(difference);
        }
        // One byte string is a prefix of the other. At the end of the shorter, its final 0 meets a 1, if it has
        // one.
        let ended = match self.bytes.len().cmp(&other.bytes.len()) {
            Ordering::Less => self.ended,
            Ordering::Equal => false,
            Ordering::Greater => other.ended,
        };
        let shorter = self.bytes.len().min(other.bytes.len());
        ended.then_some(shorter.saturating_mul(GROUP))
    }
}

/// Position of the first bit in which the two differ within their common bytes.
#[inline]
fn first_byte_bit(a: &[u8], b: &[u8]) -> Option<usize> {
    let (a_words, a_rest) = a.as_chunks::<8>();
    let (b_words, b_rest) = b.as_chunks::<8>();
    for (number, (a_word, b_word)) in a_words.iter().zip(b_words).enumerate() {
        let mixed = u64::from_be_bytes(*a_word) ^ u64::from_be_bytes(*b_word);
        if mixed != 0 {
            let bit = usize::try_from(mixed.leading_zeros()).ok()?;
            return Some(position_of(number.saturating_mul(8).saturating_add(bit / 8), bit % 8));
        }
    }
    // One of the two may have whole words left. Then the other's rest ends the common bytes.
    let common = a_words.len().min(b_words.len()).saturating_mul(8);
    let a_rest = if a_words.len() > b_words.len() { a.get(common..)? } else { a_rest };
    let b_rest = if b_words.len() > a_words.len() { b.get(common..)? } else { b_rest };
    for (number, (a_byte, b_byte)) in a_rest.iter().zip(b_rest).enumerate() {
        let mixed = a_byte ^ b_byte;
        if mixed != 0 {
            let bit = usize::try_from(mixed.leading_zeros()).ok()?;
            return Some(position_of(common.saturating_add(number), bit));
        }
    }
    None
}

/// Position in the bit string of bit `bit` (from the most significant) of byte `byte`.
const fn position_of(byte: usize, bit: usize) -> usize {
    byte.saturating_mul(GROUP).saturating_add(1).saturating_add(bit)
}

/// The first bit position at which two keys differ: the `d` of the branch that separates them.
///
/// `None` if the keys are equal. Two keys longer than the format's 1,024 bytes also count as equal if they
/// agree up to the largest `d` there is; such keys have no leaf.
#[must_use]
#[inline]
pub fn first_difference(a: &[u8], b: &[u8]) -> Option<u16> {
    let difference = Bits::of_key(a).first_difference(Bits::of_key(b))?;
    u16::try_from(difference).ok()
}

/// The bits that all keys of a subtree begin with: the first `len` bits of any of them, and perhaps one more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BitPrefix<'a> {
    key: Bits<'a>,
    /// Number of bits taken from the key.
    len: usize,
    /// One more bit: the side of a branch at `len`.
    side: Option<bool>,
}

impl<'a> BitPrefix<'a> {
    /// The first `len` bits of this key; all of them if it has fewer.
    #[must_use]
    pub fn of(key: &'a [u8], len: usize) -> Self {
        let key = Bits::of_key(key);
        Self { key, len: len.min(key.len()), side: None }
    }

    /// What the keys on one side of a branch begin with: the first `d` bits of any key below the branch, and
    /// the side (`true`: right, bit 1). Without effect if the key has no bit at `d`, which no branch does.
    #[must_use]
    pub fn side_of(key: &'a [u8], d: u16, side: bool) -> Self {
        let all = Self::of(key, usize::from(d));
        let side = (all.len < all.key.len()).then_some(side);
        Self { side, ..all }
    }

    /// Number of bits.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len.saturating_add(self.side.is_some() as usize)
    }

    /// Whether it has no bits: every key begins with it.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bit at this position; `None` beyond the end.
    #[must_use]
    pub fn bit(&self, position: usize) -> Option<bool> {
        match position.cmp(&self.len) {
            Ordering::Less => self.key.bit(position),
            Ordering::Equal => self.side,
            Ordering::Greater => None,
        }
    }

    /// Compares over the common length: `Equal` if one is a prefix of the other.
    #[must_use]
    pub fn compare(&self, other: Bits<'_>) -> Ordering {
        let (position, mine) = match self.key.first_difference(other) {
            Some(difference) if difference < self.len => (difference, self.key.bit(difference)),
            _ => (self.len, self.side),
        };
        match (mine, other.bit(position)) {
            (Some(mine), Some(theirs)) => mine.cmp(&theirs),
            _ => Ordering::Equal,
        }
    }
}
