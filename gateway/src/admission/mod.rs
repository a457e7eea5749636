//! Admission control for Kubernetes (`docs/admission.md`).
//!
//! | Path | Called by | Effect |
//! |---|---|---|
//! | `/admission/GATE/pin` | the mutating webhook | adds the digest to each tag, and never refuses |
//! | `/admission/GATE/check` | the validating webhook | applies the gate policy, and warns if a workload's Pods would be refused |
//! | `/admission/GATE/break-glass` | the validating webhook | refuses only what is proven untrusted |
//! | `/admission/pods`, `/admission/pods.json` | administrators | lists the running Pods that fail their policy now |
//!
//! No path is served without a credential: a token in a header (`service`), or at the end of a webhook's path (`paths`).
//!
//! Only the validating webhook decides, because it sees the object after every other webhook has changed it.

mod deadlines;
mod flights;
#[cfg(feature = "fuzzing")]
mod fuzz;
mod images;
mod kubernetes;
mod monitor;
mod paths;
mod reader;
mod review;
mod service;
mod webhook;

#[cfg(feature = "fuzzing")]
pub use fuzz::fuzz_admission_review;
pub(crate) use service::{Admission, authenticate};
