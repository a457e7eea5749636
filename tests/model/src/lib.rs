//! Ledgers in memory that answer like an honest node: what the tests of the verifiers compare with.
//!
//! A [`Ledger`] has real trees and real keys. Beside them it keeps plain records of what was written where, so that a
//! test can say what is true without asking the code under test. `answers` makes the proofs.
//!
//! The tests of core, client, archive and audit share this package. Those of the transition function (`ledger`) do
//! not: they have an oracle of their own, which must not share code with anything.

mod answers;
mod keys;
mod ledger;
mod state_tree;

pub use answers::Shown;
pub use keys::ClusterKeys;
pub use ledger::{Ledger, Op, Record, Stored, put};
pub use state_tree::MemoryStateTree;
