//! A key in another process, behind the ssh-agent protocol (docs/operations/keys.md).
//!
//! Contract: the agent is not trusted. Every question to it has a deadline, every answer a largest size, and a signature
//! leaves [`AgentKey`] only after it was verified. [`protocol`] has the messages of both sides.

mod client;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
pub mod protocol;
#[cfg(test)]
mod tests;

pub use client::{AgentError, AgentKey, AgentProblem};
pub use protocol::{PublicKey, PublicKeyError};
