//! Decides by a [`GatePolicy`] whether artifacts may be used. The command line, the admission webhook, the hooks for apt and dnf,
//! the JSON API and the Python package all call [`Gate::check`], so they cannot disagree.
//!
//! A gate fails closed: every artifact gets a [`Decision`], and an error becomes a [`Refusal`]. Only while the cluster is
//! unreachable does a gate reuse a result, and only one whose proof is younger than the policy's `max_age`.
//!
//! The decision itself is the pure function [`quorate_verdict::evaluate`].

#![deny(missing_docs)]

pub mod break_glass;
mod cache;
mod deadline;
mod error;
pub mod explanation;
mod failover;
mod gate;
mod gathering;
pub mod packages;
mod policy_file;
mod results;
mod signed;
mod summary;
mod vex;

pub use error::{ConfigError, Error};
pub use gate::{Gate, Report};
pub use policy_file::{parse_policy, read_policy};
pub use quorate_verdict::{Decision, Enforcement, GatePolicy, Refusal, Rule};
pub use summary::{Decided, Summary};
