//! The integration tests of `quorate-cli`. They are one binary, so that they are linked only once.
#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests; they wait by the clock")]

mod dev;
mod disk;
mod evidence;
mod local_failures;
mod reload;
mod repeated;
mod support;
