//! Exit codes and advice for `quorate hardening`.

use quorate_admin::access::AccessError;
use quorate_admin::hardening::HardenError;

use super::{CliError, Exit};

impl From<HardenError> for CliError {
    fn from(error: HardenError) -> Self {
        let message = error.to_string();
        let (exit, next) = match error {
            HardenError::Client(error) => return error.into(),
            HardenError::File(error) => return error.into(),
            HardenError::AmbiguousKey(id) => return AccessError::AmbiguousKey(id).into(),
            HardenError::UnknownIssuer(name) => return AccessError::UnknownIssuer(name).into(),
            HardenError::NoSignedWrites => (
                Exit::Error,
                "`quorate hardening enable` requires them, and takes the exceptions as --unsigned and --unsigned-issuer",
            ),
            HardenError::NoRecoveryDirectory => {
                (Exit::Usage, "add --recovery-dir DIR, where the key is written")
            }
            HardenError::CannotBeUnsigned { .. } => (
                Exit::Usage,
                "name a valid key from `quorate access list` whose principal has no key made with --sign",
            ),
            HardenError::NotHardened => (Exit::Error, "`quorate hardening enable` hardens it"),
            HardenError::HardenedDifferently => (
                Exit::Error,
                "review `quorate hardening show`. If an administrator did this, omit --recovery-dir; otherwise a node is compromised \
                 (docs/operations/hardening.md)",
            ),
            HardenError::Contended => {
                (Exit::Error, "`quorate access changes` lists their changes; then repeat the command")
            }
            HardenError::NoKey => (
                Exit::Usage,
                "give --cert and --cert-key, or --api-key-file; a login cannot harden a cluster",
            ),
            HardenError::UnknownKey(_) => (
                Exit::NotFound,
                "`quorate access list` and `quorate hardening show` list the keys; name a new operator certificate by its file",
            ),
            HardenError::Ineligible { .. } => (
                Exit::Usage,
                "use an operator certificate, or a registered key of a principal with the role administrator, operator or eraser",
            ),
            HardenError::OtherKeys(_) => (
                Exit::Usage,
                "confirm each ID with its owner and name it with --key; --revoke-others revokes those that you do not name",
            ),
            HardenError::LastKey(_) => {
                (Exit::Usage, "list its successor with `quorate hardening add-key` first")
            }
            HardenError::RecoveryKey => (
                Exit::Usage,
                "run `quorate hardening rotate-recovery-key` with --cert recovery/recovery.crt --cert-key recovery/recovery.key",
            ),
            HardenError::CoveredByPattern { .. } => {
                (Exit::Usage, "require signatures for the other ledgers by name, then turn the pattern off")
            }
            HardenError::RecoveryFile { .. } => (Exit::Usage, "give an empty or new directory"),
        };
        Self::message(exit, message, next)
    }
}
