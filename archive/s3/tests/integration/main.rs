//! The integration tests of `quorate-archive-s3`. They are one binary, so that they are linked only once.
#![expect(clippy::unwrap_used, reason = "tests")]

mod bucket;
mod lease;
mod retention;
mod settings;
