//! The evaluation: a policy, the facts that speak for an artifact, and the decision that follows from them.

mod approvals;
mod attestations;
mod decision;
mod evaluation;
mod policy;
mod support;
mod vex;

pub use decision::{Decision, Enforcement, Refusal, Rule};
pub use evaluation::{adverse_facts, decide, evaluate, needs_profile};
pub use policy::{Action, ApprovalRule, AttestationRule, Components, GatePolicy, Mode, VexRule};
pub use support::{Attested, Endorsement, Login, Person, Signature, Signer, Support, Writer};
pub use vex::{VexDocument, vex_grants};
