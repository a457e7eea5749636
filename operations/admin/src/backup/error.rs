//! Errors of backups and ledger archives.

use std::path::PathBuf;

use quorate_archive::ArchiveError;
use quorate_archive_s3::BucketError;
use quorate_client::files::FileError;
use quorate_client::{LogIndex, TreeSize};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::name::{LedgerName, NameError};
use quorate_core::policy::PolicyFileError;

/// What to do about a backup that lacks a dropped ledger, or keeps erased values.
pub const COMPLETE_IT: &str = "run `quorate backup create` where it can read the archive or another backup (--archive, --identity); \
    if the ledger is no longer needed, run `quorate ledger expire NAME` first";

/// A backup or a ledger archive could not be completed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum BackupError {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Policy(#[from] PolicyFileError),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error("_system registers {name:?}: {source}")]
    Registry { name: String, source: NameError },
    #[error("the record in _system that drops ledger {0} is invalid")]
    DropRecord(String),
    #[error(
        "all other ledgers were backed up, but dropped ledgers are incomplete in the backup, or keep erased values: {}",
        .0.iter().map(|it| format!("ledger {}: {}", it.ledger, it.reason)).collect::<Vec<_>>().join("; ")
    )]
    Incomplete(Vec<Unreached>),
    #[error("the cluster was restored, and erasures that it has lost may not have been reapplied yet")]
    RestorePending,
    #[error("ledger {0} is not frozen: it still grows")]
    NotFrozen(String),
    #[error("ledger {0} was thawed and frozen again while it was copied")]
    Thawed(String),
    #[error("ledger {0} was dropped while it was copied")]
    DroppedMeanwhile(String),
    #[error("ledger {ledger} was dropped: its archive is at {location}")]
    Dropped { ledger: String, location: String },
    #[error("the leader reported that ledger {0} was dropped, but _system does not prove it")]
    NotDropped(String),
    #[error("ledger {0} is internal and cannot be dropped")]
    Internal(String),
    #[error("{0} cannot be recorded as the location of an archive")]
    Location(String),
    #[error(
        "{location} holds ledger {archived} at size {archived_size}, which is not the log of ledger {ledger} at size {size}"
    )]
    OtherArchive {
        location: String,
        archived: String,
        archived_size: TreeSize,
        ledger: String,
        size: TreeSize,
    },
    #[error("{location} still holds a value that transaction {erased_by} erased")]
    KeepsErased { location: String, erased_by: LogIndex },
    #[error("{location} still holds values that the ledger's trail has erased: {count}")]
    KeepsTrailErased { location: String, count: usize },
    #[error("ledger {ledger} cannot be dropped, because it holds untrusts: {count}, such as the key {first}")]
    Untrusts { ledger: String, count: usize, first: String },
    #[error("{} is not empty: {found} is in it", path.display())]
    NotEmpty { path: PathBuf, found: String, holds_archive: bool },
}

/// A dropped ledger whose copy in a backup could not be brought up to date.
#[derive(Debug, Clone)]
pub struct Unreached {
    /// The ledger.
    pub ledger: LedgerName,
    /// What failed.
    pub reason: String,
    /// Whether the backup has any of it.
    pub has_copy: bool,
}

impl Diagnose for BackupError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Archive(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Bucket(error) => error.diagnose(),
            Self::DroppedMeanwhile(_) => Kind::Conflict.advise("run the command again"),
            Self::Incomplete(_) => Kind::Failed.advise(COMPLETE_IT),
            Self::RestorePending => {
                Kind::Conflict.advise("run `quorate backup reconcile` and `quorate backup accept` first")
            }
            Self::OtherArchive { .. } | Self::KeepsErased { .. } | Self::KeepsTrailErased { .. } => {
                Kind::Unverified.advise("nothing was dropped; archive the ledger again in an empty place")
            }
            Self::NotDropped(_) => Kind::Unverified.advise("`quorate ledger show` shows its proven state"),
            Self::Dropped { .. } => Kind::Invalid.advise(
                "copy the files of that archive instead, or rebuild it with `quorate backup \
                 restore-archives`",
            ),
            Self::Internal(_) => Kind::Invalid.advise("`quorate ledger list` lists the other ledgers"),
            Self::Location(_) => Kind::Invalid
                .advise("use a path in UTF-8 of at most 1,024 bytes, or s3://BUCKET/PREFIX without @ or ?"),
            Self::Untrusts { .. } => {
                Kind::Invalid.advise("keep it frozen, so that checks against it still find them")
            }
            Self::NotFrozen(name) => {
                Kind::Invalid.advise(format!("freeze it first: `quorate ledger freeze {name}`"))
            }
            Self::Thawed(_) => Kind::Invalid.advise("run the command again"),
            Self::NotEmpty { path, holds_archive: true, .. } => Kind::Invalid.advise(format!(
                "it holds an archived ledger: `quorate ledger verify {}` shows which",
                path.display()
            )),
            Self::NotEmpty { .. } => {
                Kind::Invalid.advise("give --out a directory or prefix that is empty or missing")
            }
            Self::Policy(_) | Self::Name(_) | Self::Registry { .. } | Self::DropRecord(_) => {
                Kind::Failed.diagnosis()
            }
        }
    }
}
