//! Why a transaction should not have been committed.

use quorate_core::authorship::SignatureError;
use quorate_core::hash::Hash;
use quorate_core::name::ClusterOrigin;
use quorate_core::system::hardening::HardeningError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Violation {
    #[error("the hardened cluster committed a transaction that it must refuse ({0})")]
    Rule(#[from] HardeningError),
    #[error(transparent)]
    Signature(#[from] SignatureError),
    #[error("the hardened cluster committed it without a signature, which {0} requires")]
    Unsigned(String),
    #[error("it is not signed, and {0} had no credential that was declared unsigned")]
    Undeclared(String),
    #[error("it is not signed, but its metadata does not say so, and gates would count it as a write by {0}")]
    Concealed(String),
    #[error("it is signed with key {0}, which was not a valid registered key at that time")]
    Unregistered(Hash),
    #[error(
        "it is signed with key {key}, which was neither a valid key nor a login of {author} at that time"
    )]
    NotAuthors { key: Hash, author: String },
    #[error("it has no stamp, so readers would let it lift a refusal")]
    Unstamped,
    #[error("it has the stamp of an approver, but {0}")]
    Stamp(String),
    #[error("the system record {0} is withheld, deleted or malformed")]
    Record(String),
    #[error("it claims to begin a restored cluster, but {0} has not ended")]
    FalseRestore(ClusterOrigin),
}
