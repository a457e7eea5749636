//! Errors of a reconciliation.

use quorate_archive::ArchiveError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::policy::PolicyFileError;
use quorate_core::system::hardening::HardeningError;

use crate::access::AccessError;
use crate::retention::RetentionError;

/// What a restore has lost could not be found or reapplied.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ReconcileError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error("the old policy does not fit the source: {0}")]
    Policy(#[from] PolicyFileError),
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Notary(#[from] quorate_notary::Error),
    #[error(transparent)]
    Sigstore(#[from] quorate_sigstore::Error),
    #[error(transparent)]
    Retention(#[from] RetentionError),
    #[error("the source's system records cannot be read: {0}")]
    Record(#[from] HardeningError),
    #[error("{cluster} does not continue the history of {other}, to which the source belongs")]
    Unrelated { cluster: String, other: String },
    #[error("the first {size} leaves of ledger {ledger} in the source are not those that were restored")]
    Forked { ledger: String, size: u64 },
}

impl Diagnose for ReconcileError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Archive(error) => error.diagnose(),
            Self::Access(error) => error.diagnose(),
            Self::Unrelated { .. } | Self::Policy(_) => Kind::Invalid.advise(
                "connect to the restored cluster, and give a source and a policy of the cluster that it \
                 replaces",
            ),
            Self::Forked { .. } => Kind::Unverified.advise(
                "the old cluster had two histories: keep both, and see \
                 docs/operations/runbook/integrity.md#diverged-node",
            ),
            Self::Notary(_) | Self::Sigstore(_) | Self::Retention(_) | Self::Record(_) => {
                Kind::Failed.diagnosis()
            }
        }
    }
}
