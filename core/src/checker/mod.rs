//! Decides whether a block follows its predecessor. Restores, backups, exports and auditors all use this checker.
//!
//! Contract: [`Transaction::open`] checks what a transaction proves on its own, and [`check_block`] checks a block against the
//! [`LedgerState`] that the earlier blocks have left. Together they enforce every [`Rule`] (`docs/reference/formats.md` §7.3). The first
//! [`Violation`] ends the check of a ledger, and a state that cannot be read is never reported as one.
//!
//! The caller compares the log root with a certified checkpoint, and checks the contents that it has against their digests.

mod block;
mod rule;

pub use block::{
    Changes, CheckError, LedgerState, Newest, Predecessor, Transaction, Write, check_block, check_frame,
};
pub use rule::{KeyRule, Rule, Violation};
