//! Errors of a follower.

use std::path::PathBuf;

use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

/// Why a follower cannot start or continue.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FollowError {
    /// The ledger or its copy cannot be read.
    #[error(transparent)]
    Copy(#[from] crate::error::Error),
    /// The journal cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Another process has the journal.
    #[error("another process is following with the journal {}", .0.display())]
    Locked(PathBuf),
    /// The file is damaged, or belongs to something else.
    #[error("{} is not a journal for this ledger, product and use of a webhook", .0.display())]
    NotAJournal(PathBuf),
    /// The journal cannot repeat the events after a cursor.
    #[error("the journal can continue only after the cursors {first} to {last}")]
    Cursor {
        /// The oldest possible cursor.
        first: u64,
        /// The newest.
        last: u64,
    },
    /// The product is probably mistyped.
    #[error("the ledger has no release of {0}")]
    NoRelease(String),
    /// The settings of the webhook are unusable.
    #[error("the webhook {0}")]
    Webhook(&'static str),
}

impl Diagnose for FollowError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Copy(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Locked(_) => Kind::Conflict.advise("stop that process, or give this one its own --journal"),
            Self::NotAJournal(_) => {
                Kind::Invalid.advise("name another --journal; a new one first reports what is affected now")
            }
            Self::Cursor { .. } => {
                Kind::Invalid.advise("leave out --after; `quorate impact` lists what is affected now")
            }
            Self::NoRelease(_) => {
                Kind::NotFound.advise("check --ledger; `quorate release list` shows the releases")
            }
            Self::Webhook(_) => Kind::Invalid.advise("see docs/releases.md#tell-people"),
        }
    }
}
