//! The integration tests of `quorate-archive`. They are one binary, so that they are linked only once.
#![expect(clippy::unwrap_used, reason = "tests")]

mod archive;
mod archived;
mod encryption;
mod epochs;
mod export;
mod merging;
