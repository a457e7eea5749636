//! Differential tests: a table must give the result of `verify_strict` for every input.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use ed25519_dalek::{Signature, Signer as _, SigningKey, Verifier as _, VerifyingKey};
use sha2::{Digest as _, Sha512};

use super::frequent_keys::{FREQUENT, FrequentKeys, PERIOD, table_for};
use super::table::{KeyTable, Multiples};
use super::{verify, verify_encoded, verify_without_table};

/// All verifiers for one encoded key.
struct Verifiers {
    encoded: [u8; 32],
    reference: Option<VerifyingKey>,
    table: Option<KeyTable>,
}

impl Verifiers {
    fn of(encoded: [u8; 32]) -> Self {
        Self {
            encoded,
            reference: VerifyingKey::from_bytes(&encoded).ok(),
            table: KeyTable::new(&encoded, None),
        }
    }

    /// Asserts that they agree, and returns their result.
    fn accept(&self, message: &[u8], signature: &[u8; 64]) -> bool {
        let parsed = Signature::from_bytes(signature);
        let expected = self.reference.is_some_and(|key| key.verify_strict(message, &parsed).is_ok());
        let actual = [
            self.table.as_ref().is_some_and(|table| table.verify(message, signature)),
            self.reference.is_some_and(|key| verify_without_table(&key, message, signature)),
            // Most keys of these tests are used often enough to get a table on the way.
            self.reference.is_some_and(|key| verify(&key, message, signature)),
            verify_encoded(&self.encoded, message, signature),
        ];
        let [key, message, signature] = [&self.encoded, message, signature].map(hex::encode);
        assert_eq!(actual, [expected; 4], "key {key}, message {message}, signature {signature}");
        expected
    }

    /// Whether the equation holds, without the strict checks of the points' orders.
    fn lenient_accepts(&self, message: &[u8], signature: &[u8; 64]) -> bool {
        self.reference.is_some_and(|key| key.verify(message, &Signature::from_bytes(signature)).is_ok())
    }
}

fn hash_to_scalar(parts: &[&[u8]]) -> Scalar {
    Scalar::from_bytes_mod_order_wide(&Sha512::digest(parts.concat()).into())
}

fn scalar(seed: u32) -> Scalar {
    hash_to_scalar(&[&seed.to_be_bytes()])
}

fn encode(point: EdwardsPoint) -> [u8; 32] {
    point.compress().to_bytes()
}

/// Signs as RFC 8032 does, but with any encodings of the key and of `R`.
fn sign(secret: Scalar, key: &[u8; 32], nonce: Scalar, r: &[u8; 32], message: &[u8]) -> [u8; 64] {
    let s = nonce + hash_to_scalar(&[r, key, message]) * secret;
    Signature::from_components(*r, s.to_bytes()).to_bytes()
}

/// The 38 encodings whose y is at least the field's modulus 2^255 − 19, and the two in which x = 0 has a sign.
fn non_canonical_encodings() -> Vec<[u8; 32]> {
    let near_modulus = |low: u8, high: u8| {
        let mut bytes = [0xff; 32];
        (bytes[0], bytes[31]) = (low, high);
        bytes
    };
    let mut signed_identity = [0; 32];
    (signed_identity[0], signed_identity[31]) = (1, 0x80);
    let unreduced = (0xed..=0xff).flat_map(|low| [near_modulus(low, 0x7f), near_modulus(low, 0xff)]);
    unreduced.chain([signed_identity, near_modulus(0xec, 0xff)]).collect()
}

/// Every encoding of a point of small order.
fn small_order_encodings() -> Vec<[u8; 32]> {
    let is_small = |bytes: &[u8; 32]| {
        CompressedEdwardsY(*bytes).decompress().is_some_and(|point| point.is_small_order())
    };
    let encodings: Vec<_> =
        EIGHT_TORSION.map(encode).into_iter().chain(non_canonical_encodings()).filter(is_small).collect();
    assert_eq!(encodings.len(), 14);
    encodings
}

/// `QUORATE_TEST_SIGNATURES` sets the number of keys for a longer run.
#[test]
fn valid_and_altered_signatures_get_the_same_result() {
    let keys = std::env::var("QUORATE_TEST_SIGNATURES").map_or(8, |text| text.parse().unwrap());
    for seed in 0..keys {
        let secret = SigningKey::from_bytes(scalar(seed).as_bytes());
        let verifiers = Verifiers::of(secret.verifying_key().to_bytes());
        for bit in (0..512).skip(seed as usize % 8).step_by(8) {
            let message = vec![7; bit];
            let mut signature = secret.sign(&message).to_bytes();
            assert!(verifiers.accept(&message, &signature));
            assert!(!verifiers.accept(b"another message", &signature));
            signature[bit / 8] ^= 1 << (bit % 8);
            assert!(!verifiers.accept(&message, &signature));
        }
    }
}

#[test]
fn a_scalar_that_is_not_reduced_is_rejected() {
    let secret = SigningKey::from_bytes(&[1; 32]);
    let verifiers = Verifiers::of(secret.verifying_key().to_bytes());
    let mut signature = secret.sign(b"message").to_bytes();
    assert!(verifiers.accept(b"message", &signature));
    // Adds the group order ℓ, as (ℓ − 1) + 1, until the sum no longer fits.
    for _ in 0..14 {
        let mut carry = 1;
        for (byte, addend) in signature[32..].iter_mut().zip((-Scalar::ONE).to_bytes()) {
            [*byte, carry] = (u16::from(*byte) + u16::from(addend) + u16::from(carry)).to_le_bytes();
        }
        assert_eq!(carry, 0);
        assert!(!verifiers.accept(b"message", &signature));
    }
}

#[test]
fn keys_of_small_order_are_rejected_although_the_equation_holds() {
    for key in small_order_encodings() {
        let verifiers = Verifiers::of(key);
        let mut forgeries = 0;
        for seed in 0..48_u32 {
            let r = encode(EdwardsPoint::mul_base(&scalar(seed)));
            let signature = sign(Scalar::ZERO, &key, scalar(seed), &r, b"message");
            forgeries += u32::from(verifiers.lenient_accepts(b"message", &signature));
            assert!(!verifiers.accept(b"message", &signature));
        }
        assert!(forgeries > 0, "no case reached the check of {}", hex::encode(key));
    }
}

#[test]
fn r_of_small_order_is_rejected_although_the_equation_holds() {
    // With a component of order 8 in the key, the equation can hold for each R of small order.
    let key = encode(EdwardsPoint::mul_base(&scalar(1)) + EIGHT_TORSION[1]);
    let verifiers = Verifiers::of(key);
    let mut reached = BTreeSet::new();
    for r in small_order_encodings() {
        for message in (0..48_u8).map(|number| [number]) {
            let signature = sign(scalar(1), &key, Scalar::ZERO, &r, &message);
            if verifiers.lenient_accepts(&message, &signature) {
                reached.insert(r);
            }
            assert!(!verifiers.accept(&message, &signature));
        }
    }
    assert_eq!(reached, BTreeSet::from(EIGHT_TORSION.map(encode)));
}

/// A verifier that multiplies by the cofactor, as batch verification does, accepts all of these. The strict one accepts an eighth.
#[test]
fn torsion_components_in_the_key_and_in_r_get_the_same_result() {
    let mut accepted = 0;
    for key_torsion in EIGHT_TORSION {
        let key = encode(EdwardsPoint::mul_base(&scalar(1)) + key_torsion);
        let verifiers = Verifiers::of(key);
        for (seed, r_torsion) in (2..).zip(EIGHT_TORSION.repeat(8)) {
            let r = encode(EdwardsPoint::mul_base(&scalar(seed)) + r_torsion);
            let signature = sign(scalar(1), &key, scalar(seed), &r, b"message");
            accepted += u32::from(verifiers.accept(b"message", &signature));
        }
    }
    assert!((32..128).contains(&accepted), "{accepted} of 512");
}

/// Nobody knows the secret of the large-order points among these, so none has a valid signature to test with.
#[test]
fn non_canonical_encodings_get_the_same_result() {
    let honest = Verifiers::of(encode(EdwardsPoint::mul_base(&scalar(1))));
    for encoding in non_canonical_encodings() {
        let signature = sign(scalar(1), &honest.encoded, Scalar::ZERO, &encoding, b"message");
        assert!(!honest.accept(b"message", &signature));
        let as_key = Verifiers::of(encoding);
        assert_eq!(as_key.table.is_some(), as_key.reference.is_some_and(|key| !key.is_weak()));
        assert!(!as_key.accept(b"message", &signature));
    }
}

#[test]
fn a_table_multiplies_correctly_at_every_carry() {
    let point = EdwardsPoint::mul_base(&scalar(1)) + EIGHT_TORSION[1];
    let multiples = Multiples::of(point);
    let powers = std::iter::successors(Some(Scalar::ONE), |power| Some(power + power)).take(253);
    let around_powers = powers.flat_map(|power| [power - Scalar::ONE, power, power + Scalar::ONE, -power]);
    let repeated_digits = (0..64_u8)
        .map(|digit| (0..42).fold(Scalar::ZERO, |sum, _| sum * Scalar::from(64_u8) + Scalar::from(digit)));
    for factor in around_powers.chain(repeated_digits) {
        assert_eq!(multiples.times(&factor), point * factor, "{factor:?}");
    }
}

#[test]
fn every_bit_of_r_is_compared() {
    let verifiers = Verifiers::of(encode(EdwardsPoint::mul_base(&scalar(1))));
    for bit in 0..256 {
        let mut r = encode(EdwardsPoint::mul_base(&scalar(2)));
        r[bit / 8] ^= 1 << (bit % 8);
        assert!(
            !verifiers.accept(b"message", &sign(scalar(1), &verifiers.encoded, scalar(2), &r, b"message"))
        );
    }
}

#[test]
fn the_number_of_tables_is_bounded() {
    let keys = Mutex::new(FrequentKeys::new());
    let per_period = PERIOD / FREQUENT;
    for seed in 0..3 * per_period {
        let key = encode(EdwardsPoint::mul_base(&scalar(seed)));
        assert_eq!((0..FREQUENT).filter_map(|_| table_for(&keys, &key)).count(), 1);
        assert!(keys.lock().unwrap().sizes().1 <= 2 * per_period as usize);
    }
}

#[test]
fn only_frequent_keys_have_tables() {
    let keys = Mutex::new(FrequentKeys::new());
    let key = encode(EdwardsPoint::mul_base(&scalar(1)));
    assert!((1..FREQUENT).all(|_| table_for(&keys, &key).is_none()));
    let table = table_for(&keys, &key).unwrap();

    let rare = |number: u32| scalar(number).to_bytes();
    for number in 0..3 * PERIOD {
        assert!(table_for(&keys, &rare(number)).is_none());
        assert!(number % 32 != 0 || Arc::ptr_eq(&table_for(&keys, &key).unwrap(), &table));
    }
    for number in 0..2 * PERIOD {
        assert!(table_for(&keys, &rare(number)).is_none());
    }
    let (counted, tables) = keys.lock().unwrap().sizes();
    assert!(counted <= PERIOD as usize);
    assert_eq!(tables, 0);
}

#[test]
fn a_held_lock_does_not_block_verification() {
    let keys = Mutex::new(FrequentKeys::new());
    let _held = keys.lock().unwrap();
    assert!(table_for(&keys, &[1; 32]).is_none());
}
