//! Trails on an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "these are tests")]

mod membership;
mod records;
