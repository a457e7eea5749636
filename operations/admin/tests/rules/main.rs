//! The rules of administrative tasks, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

mod backup;
mod builders;
mod retention;
mod trail;
mod trail_erasure;
