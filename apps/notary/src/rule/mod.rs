//! The rule behind every verdict: an artifact fails if any of its identities is untrusted. `docs/verdicts.md` describes the model.
//!
//! This module performs no I/O, so the command line, Rust, Python and the web page share it. The caller fills a [`View`] with
//! verified reads: [`View::judge`] returns either a [`Judgement`] or the [`Slot`]s that it still needs. A [`Plan`] computes
//! the writes that keep the rule true when a record changes.

mod aliases;
mod judge;
mod plan;
mod slot;
#[cfg(test)]
mod tests;
mod view;

pub use judge::{Judgement, Withdrawal};
pub use plan::Plan;
pub use slot::Slot;
pub use view::{Stored, View};
