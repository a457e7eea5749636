//! Errors of backups and ledger archives.

use std::path::PathBuf;

use quorate_archive::ArchiveError;
use quorate_client::files::FileError;
use quorate_core::name::NameError;
use quorate_core::policy::PolicyFileError;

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
    #[error("_system registers {name:?}: {source}")]
    Registry { name: String, source: NameError },
    #[error("ledger {0} is not frozen: it still grows")]
    NotFrozen(String),
    #[error("ledger {0} was thawed and frozen again while it was copied")]
    Thawed(String),
    #[error("{} is not empty: {found} is in it", path.display())]
    NotEmpty { path: PathBuf, found: String, holds_archive: bool },
}
