//! The rules of the Sigstore log and of attestations, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

mod attestations;
mod authority;
mod forms;
mod identities;
mod instance;
mod log;
mod outside_gates;
mod outside_signers;
mod repeats;
mod signers;
mod successors;
mod support;
mod trusted_roots;
mod vendor;
