//! The integration tests of `quorate-core`. They are one binary, so that they are linked only once.
#![expect(clippy::unwrap_used, reason = "tests")]

mod ct_merkle;
mod docs_formats;
mod forge;
mod log_tree;
mod notes;
mod other_keys;
mod proven;
mod state_tree;
mod tiles;
mod vectors_entries;
