//! An SQLite copy equals its ledger through updates, deletions and erasures, and verification finds every edit.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write arbitrary keys")]

mod impact;
mod migration;
mod preview;
mod queries;
mod releases;
mod sample;
mod scope;
mod statuses;
mod trails;
mod verification;
mod vex;
