//! Decides by a [`GatePolicy`] whether artifacts may be used. The command line, the admission webhook, the hooks for apt and dnf,
//! the JSON API and the Python package all call [`Gate::check`], so they cannot disagree.
//!
//! A gate fails closed: every artifact gets a [`Decision`], and an error becomes a [`Refusal`]. Only while the cluster is
//! unreachable does a gate reuse a result, and only one whose proof is younger than the policy's `max_age`.
//!
//! The decision itself is the pure function [`evaluate`]. Without the default feature `client`, the crate has only that, and
//! compiles to WebAssembly for the console.

#![deny(missing_docs)]

mod approvals;
#[cfg(feature = "client")]
pub mod break_glass;
#[cfg(feature = "client")]
mod cache;
#[cfg(feature = "client")]
mod deadline;
mod decision;
#[cfg(feature = "client")]
mod error;
mod evaluation;
#[cfg(feature = "client")]
mod exempt_images;
#[cfg(feature = "client")]
mod failover;
#[cfg(feature = "client")]
mod gate;
#[cfg(feature = "client")]
mod gathering;
#[cfg(feature = "client")]
mod head;
#[cfg(feature = "client")]
pub mod packages;
#[cfg(feature = "client")]
mod people;
mod policy;
#[cfg(feature = "client")]
mod policy_file;
#[cfg(feature = "client")]
mod recent_writes;
#[cfg(feature = "client")]
mod restore;
#[cfg(feature = "client")]
mod results;
mod support;

pub use decision::{Decision, Enforcement, Refusal, Rule};
pub use evaluation::evaluate;
pub use policy::GatePolicy;
pub use support::Support;
#[cfg(feature = "client")]
pub use {
    error::{ConfigError, Error},
    gate::{Gate, Report},
};
