//! Everything that a verifier of a Quorate ledger needs, and nothing else.
//!
//! Everything here is pure: no I/O, no async, no clock, no randomness. Client, node, auditors, tests and
//! fuzzers run the same code, so "verified" has one meaning. The only global state is a cache of tables for public keys, which
//! affects no result.
//!
//! Only the verifier can make a verified value: raw bytes, parsed values and verified values are three
//! different types, and code that skips a step does not compile.
//!
//! The formats are those of `docs/reference/formats.md`: RFC 6962 trees, C2SP notes, checkpoints, policies and proofs,
//! and an ordered Merkle crit-bit tree for the present state.
//!
//! | to | look at |
//! |---|---|
//! | decide whether to trust a checkpoint | [`checkpoint`], [`note`], [`key`], [`policy`], [`agreement`] |
//! | verify an answer, a receipt, evidence | [`answer`], [`receipt`], [`authorship`], [`batch`], [`evidence`] |
//! | hash, build and verify the log's tree | [`hash`], [`tree`], [`proof`] |
//! | hash, build and verify the state's tree | [`state_tree`] |
//! | read what a ledger stores | [`entry`], [`block`] |
//! | decide whether a block follows its predecessor | [`checker`] |
//! | read, sign and verify the records of `_system` | [`system`] |
//! | decide which writes need the right to replace, or a signature | [`seal`] |
//! | make a transaction conditional | [`precondition`] |
//! | name and number things | [`name`], [`position`] |
//! | read a file that people have saved | [`text`] |
//! | give an error its kind, reason and next step | [`failure`] |
//! | format keys and untrusted text for messages | [`display`] |
//! | write the fields of a JSON report | [`report`] |
#![forbid(unsafe_code)]
#![deny(missing_docs)]
#![cfg_attr(
    not(test),
    deny(clippy::indexing_slicing, clippy::arithmetic_side_effects, clippy::panic, clippy::expect_used)
)]

pub mod agreement;
pub mod answer;
pub mod authorship;
pub mod batch;
pub mod block;
pub mod checker;
pub mod checkpoint;
pub mod display;
pub mod entry;
pub mod evidence;
pub mod failure;
pub mod hash;
pub mod key;
pub mod mark;
pub mod name;
pub mod note;
pub mod policy;
pub mod position;
pub mod precondition;
pub mod proof;
pub mod receipt;
pub mod report;
pub mod seal;
pub mod state_tree;
pub mod system;
pub mod text;
pub mod trail;
pub mod tree;
