//! Errors of hardening and its amendments.

use std::path::PathBuf;

use quorate_client::Hash;
use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::system::hardening::AdminKey;

use crate::access::AccessError;

/// A change was not made or, after a client error with an unknown outcome, not confirmed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum HardenError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error("this cluster is not hardened")]
    NotHardened,
    #[error("this cluster does not require signed writes yet, so there is nothing to declare")]
    NoSignedWrites,
    #[error("this cluster is not hardened, so it needs a recovery key")]
    NoRecoveryDirectory,
    #[error("this cluster is already hardened, but with other keys")]
    HardenedDifferently,
    #[error("other administrators keep changing the cluster, so the change could not be completed")]
    Contended,
    #[error("hardening requires TLS, and an operator certificate or an administrator's API key")]
    NoKey,
    #[error("no registered or listed key has the ID {0}")]
    UnknownKey(String),
    #[error("key {key} cannot be an administrator key: {problem}")]
    Ineligible { key: Hash, problem: String },
    #[error("key {key} cannot be declared unsigned: {problem}")]
    CannotBeUnsigned { key: Hash, problem: String },
    #[error("administrative principals have other valid keys: {}", names(.0))]
    OtherKeys(Vec<AdminKey>),
    #[error("key {0} is the last key that can manage the list of administrator keys")]
    LastKey(Hash),
    #[error("only the recovery key can replace itself, and it cannot be removed")]
    RecoveryKey,
    #[error("ledger {ledger} requires signatures because of the pattern {pattern}")]
    CoveredByPattern { ledger: String, pattern: String },
    #[error("{} cannot be used for the recovery key: {problem}", path.display())]
    RecoveryFile { path: PathBuf, problem: String },
}

impl Diagnose for HardenError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Access(error) => error.diagnose(),
            Self::NoSignedWrites => Kind::Conflict.advise(
                "`quorate hardening enable` requires them, and takes the exceptions as --unsigned and --unsigned-issuer",
            ),
            Self::NoRecoveryDirectory => {
                Kind::Invalid.advise("add --recovery-dir DIR, where the key is written")
            }
            Self::CannotBeUnsigned { .. } => Kind::Invalid.advise(
                "name a valid key from `quorate access list` whose principal has no key made with --sign",
            ),
            Self::NotHardened => Kind::Conflict.advise("`quorate hardening enable` hardens it"),
            Self::HardenedDifferently => Kind::Conflict.advise(
                "review `quorate hardening show`. If an administrator did this, omit --recovery-dir; otherwise a node is compromised \
                 (docs/permissions.md)",
            ),
            Self::Contended => {
                Kind::Conflict.advise("`quorate access changes` lists their changes; then repeat the command")
            }
            Self::NoKey => Kind::Invalid.advise(
                "give --cert and --cert-key, or --api-key-file; a login cannot harden a cluster",
            ),
            Self::UnknownKey(_) => Kind::NotFound.advise(
                "`quorate access list` and `quorate hardening show` list the keys; name a new operator certificate by its file",
            ),
            Self::Ineligible { .. } => Kind::Invalid.advise(
                "use an operator certificate, or a registered key of a principal with the role administrator, operator or eraser",
            ),
            Self::OtherKeys(_) => Kind::Invalid.advise(
                "confirm each ID with its owner and name it with --key; --revoke-others revokes those that you do not name",
            ),
            Self::LastKey(_) => {
                Kind::Invalid.advise("list its successor with `quorate hardening add-key` first")
            }
            Self::RecoveryKey => Kind::Invalid.advise(
                "run `quorate hardening rotate-recovery-key` with --cert recovery/recovery.crt --cert-key recovery/recovery.key",
            ),
            Self::CoveredByPattern { .. } => {
                Kind::Invalid.advise("require signatures for the other ledgers by name, then turn the pattern off")
            }
            Self::RecoveryFile { .. } => Kind::Invalid.advise("give an empty or new directory"),
        }
    }
}

fn names(keys: &[AdminKey]) -> String {
    keys.iter().map(|key| format!("{} of {}", key.id(), key.principal)).collect::<Vec<_>>().join(", ")
}
