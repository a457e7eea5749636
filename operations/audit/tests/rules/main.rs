//! The auditor as a whole, following an in-memory cluster. `tests/integration` plants faults in the leaves that it recomputes.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

mod following;
