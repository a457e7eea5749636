//! The order of versions in each ecosystem.
//!
//! Contract: stored ranges depend on these orders. Numbers may have any size, and case is significant where the ecosystem says so.
//!
//! The orders are written here because a range needs what the usual crates do not offer together. `semver` rejects the versions
//! that advisories and the Go toolchain write (`1.2`, `go1.21rc2`), and both it and `pep440_rs` reject numbers above 64 bits.
//! `debversion` would add a regular expression engine and big integers to the WebAssembly build. `rpm-version` is light, but would
//! replace only one short function. Each order is compared with its package manager or with reference data in `tests/rules`.

mod apk;
mod composer;
mod distribution;
mod gem;
mod key;
mod maven;
mod pypi;
mod scheme;
mod semver;

pub(crate) use scheme::{Scheme, Version};
pub use scheme::{compare, is_same, order_of};
