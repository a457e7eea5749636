//! The signature algorithms of Sigstore.
//!
//! A Rekor log receives a digest and never the message, so signatures are verified over digests, which `ring` cannot do. This is
//! a separate crate so that debug builds can optimise the generic arithmetic that it instantiates. Its own tests use OpenSSL's
//! signatures, and those in `tests/scenarios` use cosign's.

#![deny(missing_docs)]

mod digest;
mod public_key;
mod secret_key;

pub use digest::HashAlgorithm;
pub use public_key::{PublicKey, UnsupportedKey};
pub use secret_key::{SecretKey, SecretKeyError};
