//! Strict Ed25519 verification, with precomputed tables for the keys that are used most.
//!
//! Contract: these functions accept exactly the signatures that `ed25519_dalek`'s `verify_strict` accepts. Replicas and clients have
//! tables for different keys at different times, and must still agree. A table changes only how long a call takes.

mod frequent_keys;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Mutex;

use curve25519_dalek::scalar::Scalar;
use ed25519_dalek::{Signature, VerifyingKey};

use frequent_keys::FrequentKeys;

/// One set for the process, because the key of a signed request arrives as bytes in each request.
static FREQUENT_KEYS: Mutex<FrequentKeys> = Mutex::new(FrequentKeys::new());

/// Whether `key` signed `message`.
pub(crate) fn verify(key: &VerifyingKey, message: &[u8], signature: &[u8; 64]) -> bool {
    match frequent_keys::table_for(&FREQUENT_KEYS, key.as_bytes()) {
        Some(table) => table.verify(message, signature),
        None => verify_without_table(key, message, signature),
    }
}

/// The same for a key that is not decoded yet. A table saves decoding it.
pub(crate) fn verify_encoded(key: &[u8; 32], message: &[u8], signature: &[u8; 64]) -> bool {
    match frequent_keys::table_for(&FREQUENT_KEYS, key) {
        Some(table) => table.verify(message, signature),
        None => VerifyingKey::from_bytes(key).is_ok_and(|key| verify_without_table(&key, message, signature)),
    }
}

fn verify_without_table(key: &VerifyingKey, message: &[u8], signature: &[u8; 64]) -> bool {
    let signature = Signature::from_bytes(signature);
    // Another crate in the program can weaken the library's own check of `s`, with the feature `legacy_compatibility`.
    let is_canonical = Scalar::from_canonical_bytes(*signature.s_bytes()).into_option().is_some();
    is_canonical && key.verify_strict(message, &signature).is_ok()
}
