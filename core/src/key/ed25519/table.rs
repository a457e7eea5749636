//! The verification equation of RFC 8032, computed with precomputed multiples of the public key and the base point.
//!
//! All arithmetic is `curve25519_dalek`'s. Its own precomputation still doubles 256 times for each signature, whereas a table with a row
//! for each digit of the scalar needs only additions. The time depends on the inputs, which are all public.
#![expect(
    clippy::arithmetic_side_effects,
    reason = "points cannot overflow, and digits and bit positions are at most 258"
)]

use std::sync::Arc;

use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::Identity as _;
use sha2::{Digest as _, Sha512};

/// A table takes 215 KiB. Each further bit would nearly double that, and save a seventh of the additions.
const DIGIT_BITS: usize = 6;
const RADIX: usize = 1 << DIGIT_BITS;
/// Digits are signed, so a row needs only half of the multiples.
const ROW_LENGTH: usize = RADIX / 2;
/// A scalar has 253 bits. One more ensures that the last digit never carries.
const DIGITS: usize = 254_usize.div_ceil(DIGIT_BITS);

/// A public key that is prepared for many verifications.
pub(super) struct KeyTable {
    /// The bytes as they were given: they are hashed, and need not be the canonical encoding of the point.
    encoded: [u8; 32],
    negated: Multiples,
    base_point: Arc<Multiples>,
}

impl KeyTable {
    /// `None` if the key is not a point or has small order, so that no signature is valid.
    ///
    /// It shares the multiples of the base point with `other`. A lazy static could instead hang a process that forks while it is computed.
    pub(super) fn new(encoded: &[u8; 32], other: Option<&Self>) -> Option<Self> {
        let point = CompressedEdwardsY(*encoded).decompress().filter(|point| !point.is_small_order())?;
        let base_point = match other {
            Some(other) => Arc::clone(&other.base_point),
            None => Arc::new(Multiples::of(ED25519_BASEPOINT_POINT)),
        };
        Some(Self { encoded: *encoded, negated: Multiples::of(-point), base_point })
    }

    /// Checks that the signature `R ‖ s` has a canonical `s`, and that `R` is the encoding of `[s]B − [k]A` and not of small order.
    pub(super) fn verify(&self, message: &[u8], signature: &[u8; 64]) -> bool {
        let ([r, s], []) = signature.as_chunks::<32>() else { return false };
        let Some(s) = Scalar::from_canonical_bytes(*s).into_option() else { return false };
        let hash = Sha512::new().chain_update(r).chain_update(self.encoded).chain_update(message).finalize();
        let k = Scalar::from_bytes_mod_order_wide(&hash.into());
        let expected = self.base_point.times(&s) + self.negated.times(&k);
        // If the encodings are equal, `R` decodes to `expected`, so it need not be decoded to check its order.
        expected.compress().as_bytes() == r && !expected.is_small_order()
    }
}

/// Row `i` holds `[j · RADIX^i]P` for `j` from 1 to [`ROW_LENGTH`].
pub(super) struct Multiples(Vec<EdwardsPoint>);

impl Multiples {
    pub(super) fn of(point: EdwardsPoint) -> Self {
        let mut points = Vec::with_capacity(DIGITS * ROW_LENGTH);
        let mut unit = point;
        for _ in 0..DIGITS {
            let mut multiple = EdwardsPoint::identity();
            for _ in 0..ROW_LENGTH {
                multiple += unit;
                points.push(multiple);
            }
            unit = multiple + multiple;
        }
        Self(points)
    }

    /// The digits add up to the scalar as an integer, not only modulo the group order. That matters for a key with a torsion component.
    #[expect(
        clippy::indexing_slicing,
        reason = "a digit is at most RADIX, so both indexes are below ROW_LENGTH"
    )]
    pub(super) fn times(&self, scalar: &Scalar) -> EdwardsPoint {
        let mut sum = EdwardsPoint::identity();
        let mut carry = 0;
        for (position, row) in self.0.as_chunks::<ROW_LENGTH>().0.iter().enumerate() {
            let digit = unsigned_digit(scalar, position) + carry;
            carry = usize::from(digit > ROW_LENGTH);
            match digit {
                0 | RADIX => {}
                1..=ROW_LENGTH => sum += &row[digit - 1],
                _ => sum -= &row[RADIX - digit - 1],
            }
        }
        sum
    }
}

fn unsigned_digit(scalar: &Scalar, position: usize) -> usize {
    let bit = position * DIGIT_BITS;
    let byte = |index: usize| scalar.as_bytes().get(index).copied().unwrap_or(0);
    let window = u16::from_le_bytes([byte(bit / 8), byte(bit / 8 + 1)]);
    usize::from(window >> (bit % 8)) % RADIX
}
