//! The transition function of a ledger: what a block does to it. Pure, synchronous, no clock, no randomness.
//!
//! [`apply`](apply::apply) takes a [`View`](view::View) of what is stored, the state trees, and a
//! [`Block`](block::Block). It returns [`Effects`](effects::Effects): everything that changes, as data, which the store
//! writes as one batch. The same inputs give the same effects on every replica, platform and version: nothing here
//! depends on time, chance, hash-map order, batch boundaries or caches.
//!
//! A request that cannot be done gets a [`Rejection`](outcome::Rejection): a replicated outcome that leaves nothing in
//! the log. A failed read of the view is a [fault](error) and never becomes an outcome. To keep the two apart, a
//! request is judged in three steps: its form (`judge`, pure), the facts it depends on (read by `open_ledger`, may
//! fault), and the judgement over those facts (`judge` and [`system`], pure).
//!
//! Where to add a precondition: [`block::Condition`]. An operation: [`block::Write`]. A document of the cluster: [`system`].
//! Each of them is also a [feature](features), because older replicas do not know it.
#![forbid(unsafe_code)]

pub mod access;
pub mod apply;
pub mod block;
pub mod credentials;
pub mod effects;
pub mod error;
pub mod features;
pub mod hardening;
mod judge;
mod keys;
pub mod lanes;
pub mod log_hashes;
mod logins;
pub mod marks;
mod open_ledger;
pub mod outcome;
pub mod registry;
pub mod renewal;
pub mod replay;
mod seals;
pub mod signatures;
pub mod signed_writes;
pub mod state_tree;
pub mod system;
pub mod view;
