//! The integration tests of `quorate-jepsen`. They are one binary, so that they are linked only once.

mod histories;
mod short;
