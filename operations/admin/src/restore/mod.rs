//! Reapplies the untrusts, erasures and revocations that a restore or a recovery has lost, from a later backup of the old cluster.
//!
//! Nothing here grants access or confers trust. Each step compares the lost history with the cluster's present state, so a run can
//! be interrupted, repeated, and made with several sources in any order.

mod access;
mod erasures;
mod error;
mod reconcile;
mod source;

pub use error::ReconcileError;
pub use reconcile::{Changes, LedgerChanges, Reconciliation, Withdrawal};
