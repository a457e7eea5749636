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
mod review;
mod unsigned;

pub use amend::{
    add_keys, allow_unsigned, remove_key, replace_keys, require_signatures, rotate_recovery_key,
};
pub use enable::{Decisions, Plan};
pub use error::HardenError;
pub use keys::KeyReference;
pub(crate) use keys::unlisted_keys;
pub use recovery::RecoveryFiles;
pub use report::{KeyReport, Report, UnsignedKey};
pub use review::review;
pub(crate) use unsigned::may_write;
pub use unsigned::{Credentials, keys_that_cannot_sign};
