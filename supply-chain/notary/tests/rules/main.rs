//! The rules of the notary, tested against an in-memory cluster.
#![expect(clippy::unwrap_used, reason = "the helpers of tests")]
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

mod accumulation;
mod advisories;
mod components;
mod directories;
mod history;
mod package_files;
mod package_ranges;
mod sources;
mod support;
mod untrust;
