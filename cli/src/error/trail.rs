//! Errors of trails.

use quorate_admin::trail::TrailError;
use quorate_trail::Error;

use super::{CliError, Exit};

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            Error::Name { .. } => {
                Self::usage(error, "choose another name; docs/trails.md describes the names")
            }
            Error::Record { .. } => {
                Self::failed(error, "`quorate history --ledger LEDGER KEY` shows who wrote the record")
            }
            _ => Self::other(error),
        }
    }
}

impl From<TrailError> for CliError {
    fn from(error: TrailError) -> Self {
        let message = error.to_string();
        let (exit, next) = match error {
            TrailError::Client(error) => return error.into(),
            TrailError::Trail(error) => return error.into(),
            TrailError::Access(error) => return error.into(),
            TrailError::Hardening(error) => return error.into(),
            TrailError::Backup(error) => return error.into(),
            TrailError::Erasure(error) => return error.into(),
            TrailError::NotCreated(name) => {
                (Exit::NotFound, format!("`quorate trail create {name}` makes a new or existing ledger the start of a trail"))
            }
            TrailError::ControlTaken(_) => (Exit::Usage, "choose another name for the trail".to_owned()),
            TrailError::Frozen { ledger, .. } => {
                (Exit::Frozen, format!("once the freeze is no longer needed, `quorate ledger thaw {ledger}` ends it"))
            }
            TrailError::NotaryRecords { .. } => (
                Exit::Error,
                "keep events in a ledger of their own; if a trail already exists and no gate reads these records, run `quorate trail \
                 rotate NAME --ignore-notary-records`"
                    .to_owned(),
            ),
            TrailError::AccessNotExtended { trail, .. } => (
                Exit::Error,
                format!("a rotation never changes access; `quorate trail create {trail}` adds what is listed"),
            ),
            TrailError::NotRotated(ledger) => {
                (Exit::Unverified, format!("`quorate ledger show {ledger}` shows its proven state"))
            }
            TrailError::RestorePending => (
                Exit::Error,
                "run `quorate backup reconcile` and `quorate backup accept` first (docs/operations/restore.md)".to_owned(),
            ),
            _ => return Self::other(message),
        };
        Self::message(exit, message, next)
    }
}
