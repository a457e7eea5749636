//! Verifies the bundles of any Sigstore instance against its `trusted_root.json`.
//!
//! Verification performs no I/O and reads no clock, so a bundle and a root always give the same result. Nothing in a bundle is a trust
//! anchor. `docs/design/supply-chain.md` gives the reasons for the rules.

mod body;
mod chain;
mod der;
pub(crate) mod proof;
mod rekor;
pub(crate) mod root;
mod timestamp;
