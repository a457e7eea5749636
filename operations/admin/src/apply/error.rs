//! Errors in a declaration, and of applying one.

use super::change::Change;
use crate::access::AccessError;
use crate::trail::TrailError;

/// A mistake in the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct DeclarationError {
    /// The line, starting at 1.
    pub line: usize,
    /// What is wrong there.
    pub problem: String,
}

/// A declaration was not applied, or only in part. The call can be repeated.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ApplyError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Trail(#[from] TrailError),
    #[error(transparent)]
    Notary(#[from] quorate_notary::Error),
    #[error(transparent)]
    Sigstore(#[from] quorate_sigstore::Error),
    #[error("the file is for the cluster {declared}, but this cluster is {actual}")]
    OtherCluster { declared: String, actual: String },
    #[error("pruning needs a file that names its cluster")]
    UnnamedCluster(String),
    #[error(
        "the file gives access, but the restore of this cluster is not accepted yet, so revocations may still be missing"
    )]
    RestorePending,
    #[error("the file would end your own access as the administrator {0}, who may be the last one")]
    Lockout(String),
    #[error("the file would restore what was revoked earlier:{}", listed(.0))]
    RestoresRevoked(Vec<Change>),
    #[error("the principal {name} is invalid: {problem}")]
    Principal { name: String, problem: String },
    #[error("the cluster kept changing while the file was applied")]
    Contended,
}

fn listed(changes: &[Change]) -> String {
    changes.iter().map(|change| format!("\n  {change}")).collect()
}
