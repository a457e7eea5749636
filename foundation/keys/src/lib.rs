//! The ledger keys that Quorate's applications reserve.
//!
//! A [`Key`] can be built only from a [`Family`] in the [`registry`], and `supply-chain/clippy.toml` requires applications to write with a
//! `Key`. Bulk erasure consults the same registry, so it cannot miss a family that an application depends on.

mod family;
pub mod registry;

pub use family::{Erasure, Family, Key};
