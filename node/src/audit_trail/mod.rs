//! The ledger `_audit`: who changed the cluster, who logged in, and who was refused (`docs/permissions.md`).
//!
//! Contract: a record is a JSON object under `<kind>/<time>/node-<id>`, the word of that node. The leader writes it, for itself
//! or for a follower, and creates the ledger with the first one. Records are kept permanently, so none holds a secret, a
//! client's address, or a key or value of a ledger. Records of logins are the exception: they name people, and can be erased.
//!
//! `api::admin::actions` says what is recorded of each action; `denials` counts refusals; `trail` gets both into the ledger.

mod denials;
mod trail;

pub use trail::AuditTrail;
pub(crate) use trail::MAX_RECORD;
