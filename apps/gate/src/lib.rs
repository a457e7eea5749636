//! Decides by a [`GatePolicy`] whether artifacts may be used. `quorate authenticate --gate`, the admission webhook and the hooks
//! for apt and dnf all call [`Gate::check`], so they cannot disagree.
//!
//! A gate fails closed: every artifact gets a [`Decision`], and an error becomes a [`Refusal`]. Only while the cluster is
//! unreachable does a gate reuse a result, and only one whose proof is younger than the policy's `max_age`.

#![deny(missing_docs)]

mod approvals;
pub mod break_glass;
mod components;
mod decision;
mod error;
mod evaluation;
mod failover;
mod gate;
mod head;
pub mod packages;
mod policy;
mod results;

pub use decision::{Decision, Enforcement, Refusal, Rule};
pub use error::{ConfigError, Error};
pub use gate::{Gate, Report};
pub use policy::GatePolicy;
