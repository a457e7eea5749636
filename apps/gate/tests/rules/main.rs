//! The decisions of a gate, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

mod decisions;
mod refusals;
mod retention;
mod support;
