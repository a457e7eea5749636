//! Exit codes and advice for the errors of exported ranges and of bulk erasure.

use std::path::Path;

use quorate_admin::retention::RetentionError;
use quorate_range::{ExportError, VerifyError};

use super::{CliError, Exit};
use crate::output::range::PROVE_ROTATION;

impl From<ExportError> for CliError {
    fn from(error: ExportError) -> Self {
        match error {
            ExportError::Client(error) => error.into(),
            ExportError::Write(_) => Self::other(error),
            ExportError::Unknown(_) => Self::message(Exit::Error, error, "upgrade this command"),
            ExportError::Rotating(_) => Self::failed(
                error,
                "repeat the export in two minutes, or after `quorate trail maintain` has completed the rotation",
            ),
            ExportError::Withheld { .. } | ExportError::Unproven { .. } => Self::unverified(
                error,
                "keep this message, and repeat the export with --endpoints set to each node to find the faulty one",
            ),
        }
    }
}

impl From<RetentionError> for CliError {
    fn from(error: RetentionError) -> Self {
        match error {
            RetentionError::Client(error) => error.into(),
            RetentionError::Read(_) => Self::other(error),
            RetentionError::CannotReadLog => Self::message(
                Exit::Error,
                error,
                "ask an administrator for the role auditor, which shows no values; or use --file with a list that a reader \
                 saved with --dry-run --out",
            ),
            RetentionError::List { .. } => Self::usage(
                error,
                "nothing was erased; the list must be CSV or JSON in UTF-8, with the columns key and revision",
            ),
            RetentionError::NotWritten { .. } => Self::not_found(
                error,
                "nothing was erased; check --ledger and --key-as, and that no spreadsheet has changed the keys",
            ),
            RetentionError::TooManyRotated => Self::usage(
                error,
                "nothing was erased; each such erasure stays in the trail for ever, so remove whole ledgers by deleting their \
                 archives (docs/operations/retention.md), and leave them out with --since",
            ),
            RetentionError::OtherLedger(_) => {
                Self::not_found(error, "nothing was erased; give the name of the list's trail with --ledger")
            }
            RetentionError::Ambiguous { .. } => Self::usage(
                error,
                "nothing was erased; add the column ledger to the list, or name one ledger with --ledger and --single-ledger",
            ),
            RetentionError::CannotLocate => Self::failed(
                error,
                "nothing was erased; ask an administrator for the role auditor, which shows no values; or use --file with a list \
                 that a reader saved with --dry-run --out",
            ),
            RetentionError::Archive { .. } => Self::failed(
                error,
                "nothing was erased; give --archive if it was moved, or --identity if it is encrypted. If it was deleted, leave it \
                 out with --since, with the column ledger in the list, or by naming one ledger with --ledger and --single-ledger",
            ),
            RetentionError::TooMany => Self::usage(
                error,
                "nothing was erased; work in parts, with --since and --older-than or a longer --prefix",
            ),
        }
    }
}

impl CliError {
    /// For `map_err` after verifying an exported range.
    pub(crate) fn in_range(rows: &Path, proof: &Path) -> impl FnOnce(VerifyError) -> Self {
        move |error| match error {
            VerifyError::ReadRows(error) => Self::io("read", rows)(error),
            VerifyError::ReadProof(error) => Self::io("read", proof)(error),
            VerifyError::Policy(_) => Self::unverified(
                format!("{}: {error}", proof.display()),
                "a range needs the policy of its own ledger; `quorate policy show` shows which logs and keys yours has",
            ),
            VerifyError::NoSystem(ref trail) => Self::unverified(
                format!("{}: {error}", proof.display()),
                format!(
                    "get the trail's policy from a source that you trust: `quorate policy export --ledger {trail} --trail`"
                ),
            ),
            VerifyError::FirstLedgerAlone(_) => Self::unverified(
                format!("{}: {error}", proof.display()),
                "ask for an export of the whole trail, or add --single-ledger if you need only this ledger",
            ),
            VerifyError::RotationUnknown { .. } => {
                Self::unverified(format!("{}: {error}", proof.display()), PROVE_ROTATION)
            }
            VerifyError::OtherLedger { .. } => Self::unverified(
                format!("{}: {error}", proof.display()),
                "give the --ledger that you asked for, or ask for an export of the range that you need",
            ),
            VerifyError::OtherStreams { .. } => Self::unverified(
                format!("{}: {error}", proof.display()),
                "give --stream for each stream that you asked for, or ask for an export of the range that you need",
            ),
            VerifyError::Proof { .. } => Self::unverified(
                format!("{}: {error}", proof.display()),
                "do not rely on these rows; ask for the range to be exported again",
            ),
            VerifyError::Row { .. } => Self::unverified(
                format!("{}: {error}", rows.display()),
                "do not rely on this file; if it was sorted or saved by a spreadsheet, which may reformat numbers and dates, \
                 verify the copy that you received",
            ),
        }
    }
}
