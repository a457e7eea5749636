//! The integration tests of `quorate-audit`. They are one binary, so that they are linked only once.
#![expect(clippy::unwrap_used, reason = "tests")]

mod audit;
mod witness;
