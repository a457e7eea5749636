//! Ranges that are exported from a ledger verify without it. The unit tests plant a fault for every check of the verifier.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write arbitrary keys")]

mod bounds;
mod first_ledger;
mod rows;
mod streams;
mod support;
mod trail_support;
mod trails;
