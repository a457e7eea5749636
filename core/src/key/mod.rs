//! Keys for notes: a ledger's log key, a replica's cosigner key, and the public halves of both.
//!
//! Contract: a [`VerifierKey`] is a name, a signature type and a public key that is safe to verify with; it
//! prints and parses as a vkey (c2sp.org/signed-note). Signatures are verified strictly: each has one valid
//! encoding, and keys of small order, for which one signature fits any text, are refused.
//!
//! - [`LogKey`] (type 0x01) signs the text of a note in the log's *name*. Every replica can derive it from the
//!   cluster's secret, so it carries no trust and is never evidence.
//! - [`CosignerKey`] (type 0x04, c2sp.org/tlog-cosignature Ed25519 v1) is a replica's own and never shared. It
//!   carries the trust.
//!
//! Keys of other types are [`OtherKey`]s: policies may name them, and ML-DSA-44 cosignatures count.
//!
//! The name of a cosigner is not part of what it signs, so two vkeys with the same public key are one cosigner.
//! [`VerifierKey::same_key`] compares the public keys.
//!
//! Secrets are wiped from memory when dropped and are never printed. They come from the caller, because there
//! is no randomness here. Keys that sign blocks are in [`crate::block`].

pub(crate) mod client;
pub(crate) mod ed25519;
mod other;
mod secret;
#[cfg(test)]
mod tests;
mod verifier;

pub use client::can_sign;
pub use other::OtherKey;
pub use secret::{CosignerKey, LogKey};
pub use verifier::{KeyError, KeyId, SignatureType, VerifierKey};

pub(crate) use verifier::{is_key_name, read_public_key};
