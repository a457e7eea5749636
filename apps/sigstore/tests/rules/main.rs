//! The rules of the Sigstore log and of attestations, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

mod attestations;
mod log;
mod repeats;
mod signers;
mod successors;
mod support;
