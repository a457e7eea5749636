//! Why values cannot be selected for erasure.

use std::io;

use quorate_client::Revision;
use quorate_core::display::{key, line, shorten, thousands};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

/// The most values in one plan, which is held in memory.
pub(super) const MAX_VALUES: usize = 5_000_000;
/// The most values of rotated ledgers in one plan. Each stays in the control ledger for ever, and every reader of the trail loads it.
pub(super) const MAX_STAND_INS: usize = 100_000;

/// A plan cannot be made. Nothing was erased.
#[derive(Debug, thiserror::Error)]
pub enum RetentionError {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// The selection needs the log, which the caller may not read.
    #[error(
        "selecting values by age or by prefix, or keeping current ones, requires permission to read the log"
    )]
    CannotReadLog,
    /// The list cannot be read.
    #[error("cannot read the list: {0}")]
    Read(#[from] io::Error),
    /// The list is malformed.
    #[error("row {row} of the list: {problem}")]
    List {
        /// The row, from 1. The header of a CSV file counts.
        row: u64,
        /// What is wrong, safe to print.
        problem: String,
    },
    /// The list names a write that the ledger does not have.
    #[error("the list names revision {revision} of the key {}, which this ledger does not have", key(.name))]
    NotWritten {
        /// The key.
        name: Vec<u8>,
        /// The revision.
        revision: Revision,
    },
    /// The selection exceeds the limit of one plan.
    #[error("more than {} values are selected, which is the limit for one run", thousands(MAX_VALUES))]
    TooMany,
    /// The selection exceeds the limit for rotated ledgers.
    #[error(
        "more than {} values of rotated ledgers are selected, which is the limit for one run",
        thousands(MAX_STAND_INS)
    )]
    TooManyRotated,
    /// The list names a ledger that is not being erased.
    #[error("the list names the ledger {}, which is not one of the selected ledgers", line(&shorten(.0, 80)))]
    OtherLedger(String),
    /// A row without a ledger matches a write in more than one.
    #[error("revision {revision} of the key {} is ambiguous: both {} and {} have it", key(.name), .ledgers[0], .ledgers[1])]
    Ambiguous {
        /// The key.
        name: Vec<u8>,
        /// The revision.
        revision: Revision,
        /// The first two ledgers that have it.
        ledgers: [String; 2],
    },
    /// The caller may not read the logs of a rotated trail, and the list does not say where its values are.
    #[error("finding a value in a trail that was rotated requires permission to read its logs")]
    CannotLocate,
    /// The selection needs a dropped ledger whose archive cannot be read.
    #[error("cannot search the archive of ledger {ledger}: {source}")]
    Archive {
        /// The ledger.
        ledger: String,
        /// Why, with the location.
        source: quorate_client::Error,
    },
}

impl Diagnose for RetentionError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Read(_) => Kind::Failed.diagnosis(),
            Self::CannotReadLog => Kind::Failed.advise(
                "ask an administrator for the role auditor, which shows no values; or use --file with a \
                 list that a reader saved with --dry-run --out",
            ),
            Self::List { .. } => Kind::Invalid.advise(
                "nothing was erased; the list must be CSV or JSON in UTF-8, with the columns key and \
                 revision",
            ),
            Self::NotWritten { .. } => Kind::NotFound.advise(
                "nothing was erased; check --ledger and --key-as, and that no spreadsheet has changed the \
                 keys",
            ),
            Self::TooManyRotated => Kind::Invalid.advise(
                "nothing was erased; each such erasure stays in the trail for ever, so remove whole \
                 ledgers by deleting their archives (docs/operations/erasure.md), and leave them out \
                 with --since",
            ),
            Self::OtherLedger(_) => {
                Kind::NotFound.advise("nothing was erased; give the name of the list's trail with --ledger")
            }
            Self::Ambiguous { .. } => Kind::Invalid.advise(
                "nothing was erased; add the column ledger to the list, or name one ledger with --ledger \
                 and --single-ledger",
            ),
            Self::CannotLocate => Kind::Failed.advise(
                "nothing was erased; ask an administrator for the role auditor, which shows no values; or \
                 use --file with a list that a reader saved with --dry-run --out",
            ),
            Self::Archive { .. } => Kind::Failed.advise(
                "nothing was erased; give --archive if it was moved, or --identity if it is encrypted. If \
                 it was deleted, leave it out with --since, with the column ledger in the list, or by \
                 naming one ledger with --ledger and --single-ledger",
            ),
            Self::TooMany => Kind::Invalid.advise(
                "nothing was erased; work in parts, with --since and --older-than or a longer --prefix",
            ),
        }
    }
}
