//! The rules of an OSV import, against the in-memory cluster.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod following;
mod inputs;
mod ranges;
mod support;
