//! Errors of hardening and its amendments.

use std::path::PathBuf;

use quorate_client::Hash;
use quorate_client::files::FileError;
use quorate_core::system::hardening::AdminKey;

/// A change was not made or, after a client error with an unknown outcome, not confirmed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum HardenError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    File(#[from] FileError),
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
    #[error("{0} does not name one key")]
    AmbiguousKey(String),
    #[error("key {key} cannot be an administrator key: {problem}")]
    Ineligible { key: Hash, problem: String },
    #[error("key {key} cannot be declared unsigned: {problem}")]
    CannotBeUnsigned { key: Hash, problem: String },
    #[error("there is no issuer {0}")]
    UnknownIssuer(String),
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

fn names(keys: &[AdminKey]) -> String {
    keys.iter().map(|key| format!("{} of {}", key.id(), key.principal)).collect::<Vec<_>>().join(", ")
}
