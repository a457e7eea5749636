//! Exit codes and advice for a declaration that was not applied.

use quorate_admin::apply::{ApplyError, Change};

use super::{CliError, Exit};

impl CliError {
    /// The declared changes were made, but this access remains.
    pub(crate) fn undeclared_access<'a>(entries: impl Iterator<Item = &'a Change>) -> Self {
        let listed: String = entries.map(|entry| format!("\n  {entry}")).collect();
        Self::message(
            Exit::Drift,
            format!("the cluster still has access that the file does not declare:{listed}"),
            "pass --prune to remove it, or add it to the file; what the file declares is in effect",
        )
    }
}

impl From<ApplyError> for CliError {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::Client(error) => error.into(),
            ApplyError::Access(error) => error.into(),
            ApplyError::Trail(error) => error.into(),
            ApplyError::Notary(error) => error.into(),
            ApplyError::Sigstore(error) => error.into(),
            ApplyError::OtherCluster { .. } => Self::usage(
                error,
                "select that cluster with --context, or correct the key `cluster` in the file",
            ),
            ApplyError::UnnamedCluster(ref name) => {
                let next =
                    format!("if the file is for this cluster, begin it with the line: cluster = \"{name}\"");
                Self::usage(error, next)
            }
            ApplyError::RestorePending => Self::failed(
                error,
                "run `quorate backup reconcile` and `quorate backup accept` first (docs/operations/restore.md); if the file \
                 reflects every revocation, --restore-revoked applies it now",
            ),
            ApplyError::Lockout(_) => Self::usage(
                error,
                "keep your access in the file, or have it applied by another administrator or with an operator certificate",
            ),
            ApplyError::RestoresRevoked(_) => Self::failed(
                error,
                "`quorate access changes` shows who revoked a role or an issuer; remove these entries from the file, or pass \
                 --restore-revoked if they should be in force again",
            ),
            ApplyError::Principal { .. } => {
                Self::usage(error, "use a pattern such as 'team-*' instead of many roles")
            }
            ApplyError::Contended => Self::failed(
                error,
                "check whether someone else is applying a different file, then repeat the command",
            ),
        }
    }
}
