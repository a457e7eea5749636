//! Hardens a running cluster, and maintains its administrator keys, recovery key and signed ledgers.
//!
//! Every decision is based on proven system records, and is signed only if they are still current. [`Plan::enable`] fails if they
//! have changed, because a person has reviewed them. The other changes are decided again, and are safe to repeat.

mod amend;
mod enable;
mod error;
mod keys;
mod recovery;

pub use amend::{add_keys, remove_key, replace_keys, require_signatures, rotate_recovery_key};
pub use enable::Plan;
pub use error::HardenError;
pub use keys::{KeyReference, unlisted_keys, valid_keys};
pub use recovery::RecoveryFiles;
