//! What a table holds arrives once, however often it is imported, and a table whose past has changed is refused.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write arbitrary keys")]

mod histories;
mod rows;
mod support;
