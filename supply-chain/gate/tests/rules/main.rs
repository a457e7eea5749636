//! The decisions of a gate, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

mod attestations;
mod decisions;
mod flooding;
mod growth;
mod nesting;
mod records;
mod refusals;
mod retention;
mod support;
mod vex;
