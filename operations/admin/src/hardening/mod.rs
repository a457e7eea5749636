//! Hardens a running cluster, and maintains its administrator keys, recovery key, signed ledgers and unsigned credentials.
//!
//! Every decision is based on proven system records, and is signed only if they are still current. [`Plan::enable`] fails if they
//! have changed, because a person has reviewed them. The other changes are decided again, and are safe to repeat.

mod amend;
mod enable;
mod error;
mod keys;
mod recovery;
mod report;

pub use amend::{
    add_keys, allow_unsigned, remove_key, replace_keys, require_signatures, rotate_recovery_key,
};
pub use enable::{Decisions, Plan, review};
pub use error::HardenError;
pub use keys::{Credentials, KeyReference, keys_that_cannot_sign};
pub(crate) use keys::{may_write, unlisted_keys};
pub use recovery::RecoveryFiles;
pub use report::{KeyReport, Report, UnsignedKey};
