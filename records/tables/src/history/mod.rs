//! Derives the rows of captured tables, at every time, from a verified copy of the ledger.
//!
//! The result is a function of the log, so two readers agree. It is cached in tables of the copy whose names begin with `derived_`, and
//! an erasure drops them.

mod decisions;
mod entries;
mod erasures;
mod operations;
mod records;
pub(crate) mod state;
mod steps;
mod store;
mod versions;
mod views;

pub(crate) use decisions::Draft;
pub use erasures::ErasurePlan;
pub use operations::StoredValue;
pub use store::History;
pub use versions::{Condition, Version};
