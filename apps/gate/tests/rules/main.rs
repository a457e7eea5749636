//! The decisions of a gate, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]

mod decisions;
mod outside_signers;
mod refusals;
mod retention;
mod support;
#[path = "../../../sigstore/tests/rules/vendor.rs"]
#[expect(dead_code, reason = "the tests of quorate-sigstore use the rest")]
mod vendor;
