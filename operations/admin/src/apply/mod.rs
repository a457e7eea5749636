//! Makes a cluster match a declaration of its ledgers, trails, principals, issuers and Sigstore signers (`docs/operations/apply.md`).
//!
//! [`Reconciler`] compares the declaration with the cluster, writes the difference, and compares again until none is left. Every
//! write is conditional on the state that it was planned for, so a run can be interrupted, repeated, or raced by another administrator.
//!
//! | Modules | Task |
//! |---|---|
//! | `format`, `parse`, `declaration` | the file, its validation with line numbers, and what it means |
//! | `roles`, `issuers`, `signers` | the difference for each kind of object; pure |
//! | `access` | combines roles and issuers into one transaction, and keeps the caller an administrator; pure |
//! | `history` | finds what was revoked earlier |
//! | `plan`, `run` | read the cluster and order the steps; execute them |
//! | `controller` | applies only roles, and leaves out those that were revoked |
//! | `export` | prints a cluster as a file |

mod access;
mod change;
mod declaration;
mod error;
mod export;
mod history;
mod issuers;
mod ledgers;
mod parse;
mod plan;
mod roles;
mod run;
mod signers;

#[cfg(test)]
mod tests;

pub use change::{Action, Change, Kind};
pub use declaration::{Declaration, Options, Undeclared};
pub use error::{ApplyError, DeclarationError};
pub use export::{Export, export};
pub use plan::{Plan, Reconciler};
pub use run::{AppliedRoles, Roles, apply_roles};
