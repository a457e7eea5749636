//! A model test of the rule that a refusal stays until an entitled principal lifts it.
//!
//! Principals with every role perform random sequences of operations on an in-memory cluster. After each step, the verdicts for
//! every artifact, under each of its identities, are compared with those of an independent model. SBOMs list packages and other
//! artifacts, so they form chains and cycles. Some writes come from before the upgrade to marks, and the cluster can be restored.
//!
//! To add an operation, add a variant to `Operation`. The compiler then asks for an arm in `World::execute`, `Model::apply` and
//! `permissions::permits`. Give it a weight in `generate::operation`.
//!
//! Version ranges, advisories and exceptions have their own operations and model, in `advisories`. So do `releases`.
//!
//! `QUORATE_MODEL_CASES` sets the number of sequences, and `QUORATE_MODEL_SEED` selects other ones.

mod advisories;
mod agreement;
mod check;
mod content;
mod generate;
mod journal;
mod model;
mod operation;
mod permissions;
mod regressions;
mod releases;
mod restore;
mod runner;
mod state;
mod universe;
mod world;
