//! Checks of certificate files, and the type in which every check of `quorate doctor` reports its result.

mod certificates;
mod finding;

pub use certificates::{node_certificates, operator_certificate};
pub use finding::{Finding, Verdict};
