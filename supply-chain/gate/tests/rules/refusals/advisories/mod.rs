//! A model test of version ranges, advisories and exceptions, in the same world as that of the other refusals.
//!
//! What each step wrote is decoded from the log by the documented format. The model reads that history, and the real verdicts and
//! listings must equal its own. What a command may write is specified separately, in `effects`, by what must be in force afterwards.
//! Both are exact, so this model gives no range of verdicts.

mod check;
mod content;
mod effects;
mod generate;
mod model;
mod regressions;
mod universe;
mod world;

pub(super) use generate::sequence;
pub(super) use world::perform;
