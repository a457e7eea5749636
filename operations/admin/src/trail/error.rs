//! Errors of the administration of trails.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

use crate::access::AccessError;
use crate::backup::BackupError;
use crate::hardening::HardenError;
use crate::retention::RetentionError;

/// A trail could not be created, rotated or maintained. Every call can be repeated.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum TrailError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Trail(#[from] quorate_trail::Error),
    #[error(transparent)]
    Access(#[from] AccessError),
    #[error(transparent)]
    Hardening(#[from] HardenError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Erasure(#[from] RetentionError),
    #[error("there is no trail named {0}")]
    NotCreated(String),
    #[error("ledger {0} already holds data, so it cannot be the control ledger of this trail")]
    ControlTaken(String),
    #[error("ledger {ledger} is frozen, but not by a rotation (reason: {reason:?})")]
    Frozen { ledger: String, reason: String },
    #[error(
        "ledger {ledger} holds records of the notary or a Sigstore log, such as the key {key}; verdicts do not follow a rotation, \
         and a ledger with untrusts cannot be dropped"
    )]
    NotaryRecords { ledger: String, key: String },
    #[error("the trail {trail} was not rotated, because its next ledger needs {}", missing.join(", "))]
    AccessNotExtended { trail: String, missing: Vec<String> },
    #[error("the next 100 names for a ledger of the trail {0} are all in use")]
    NoFreeName(String),
    #[error("the leader reported that ledger {0} was rotated, but _system does not prove it")]
    NotRotated(String),
    #[error(
        "the cluster was restored, and the restore is not accepted yet, so rotations and erasures may still be missing"
    )]
    RestorePending,
}

impl Diagnose for TrailError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Trail(error) => error.diagnose(),
            Self::Access(error) => error.diagnose(),
            Self::Hardening(error) => error.diagnose(),
            Self::Backup(error) => error.diagnose(),
            Self::Erasure(error) => error.diagnose(),
            Self::NotCreated(name) => Kind::NotFound.advise(format!(
                "`quorate trail create {name}` makes a new or existing ledger the start of a trail"
            )),
            Self::ControlTaken(_) => Kind::Invalid.advise("choose another name for the trail"),
            Self::Frozen { ledger, .. } => Kind::Frozen.advise(format!(
                "once the freeze is no longer needed, `quorate ledger thaw {ledger}` ends it"
            )),
            Self::NotaryRecords { .. } => Kind::Failed.advise(
                "keep events in a ledger of their own; if a trail already exists and no gate reads these \
                 records, run `quorate trail rotate NAME --ignore-notary-records`",
            ),
            Self::AccessNotExtended { trail, .. } => Kind::Failed.advise(format!(
                "a rotation never changes access; `quorate trail create {trail}` adds what is listed"
            )),
            Self::NotRotated(ledger) => {
                Kind::Unverified.advise(format!("`quorate ledger show {ledger}` shows its proven state"))
            }
            Self::RestorePending => Kind::Failed.advise(
                "run `quorate backup reconcile` and `quorate backup accept` first \
                 (docs/operations/restore.md)",
            ),
            Self::NoFreeName(_) => Kind::Failed.diagnosis(),
        }
    }
}
