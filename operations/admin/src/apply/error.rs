//! Errors in a declaration, and of applying one.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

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

impl Diagnose for ApplyError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Access(error) => error.diagnose(),
            Self::Trail(error) => error.diagnose(),
            Self::Notary(error) => error.diagnose(),
            Self::Sigstore(error) => error.diagnose(),
            Self::OtherCluster { .. } => Kind::Invalid.advise("select that cluster with --context, or correct the key `cluster` in the file"),
            Self::UnnamedCluster(name) => Kind::Invalid.advise(format!("if the file is for this cluster, begin it with the line: cluster = \"{name}\"")),
            Self::RestorePending => Kind::Conflict.advise(
                "run `quorate backup reconcile` and `quorate backup accept` first (docs/operations/restore.md); if the file \
                 reflects every revocation, --restore-revoked applies it now",
            ),
            Self::Lockout(_) => Kind::Invalid.advise(
                "keep your access in the file, or have it applied by another administrator or with an operator certificate",
            ),
            Self::RestoresRevoked(_) => Kind::Conflict.advise(
                "`quorate access changes` shows who revoked a role or an issuer; remove these entries from the file, or pass \
                 --restore-revoked if they should be in force again",
            ),
            Self::Principal { .. } => Kind::Invalid.advise("use a pattern such as 'team-*' instead of many roles"),
            Self::Contended => Kind::Conflict.advise("check whether someone else is applying a different file, then repeat the command"),
        }
    }
}

fn listed(changes: &[Change]) -> String {
    changes.iter().map(|change| format!("\n  {change}")).collect()
}
