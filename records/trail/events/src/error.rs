//! Why appending or reading events failed.

use std::io;
use std::path::{Path, PathBuf};

use crate::lines::LineError;

/// Why appending or reading events failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{}: {source}", path.display())]
    Line { path: PathBuf, source: LineError },
    #[error("{} is not a regular file, so no position in it can be stored", .0.display())]
    NotAFile(PathBuf),
    #[error("the pattern is invalid: {0}")]
    Pattern(#[from] glob::PatternError),
    #[error(
        "neither {} nor a rotated file contains the lines that were appended last, before byte {offset}, so any lines after them \
         would be missing",
        path.display()
    )]
    Gap { path: PathBuf, offset: u64 },
    #[error("cannot decide whether lines of {} are missing: {reason}", path.display())]
    Undecided { path: PathBuf, reason: String },
    #[error("cannot follow the pattern {}: {problem}", path.display())]
    Series { path: PathBuf, problem: String },
    #[error("the last rotation of the trail {0} is incomplete, so the position in the file is not known yet")]
    RotationIncomplete(String),
    #[error(transparent)]
    Trail(quorate_trail::Error),
    #[error("the position under the key {key} {problem}")]
    Position { key: String, problem: &'static str },
    #[error("another process is appending from the same source to this stream")]
    Conflict,
    /// The ledger refused a batch from a file, which an earlier attempt may have committed. The carried position decides.
    #[error("the ledger was rotated while a file was appended to it")]
    Rotated,
    #[error(
        "the ledger {ledger} was rotated while a batch was in flight, and can no longer be read, so it is unknown whether it contains \
         that batch"
    )]
    OutcomeUnknown { ledger: String },
    #[error("the trail {0} has several ledgers, so a log index does not identify a position in it")]
    AmbiguousIndex(String),
    #[error("the ledger has no event with the key {0}")]
    UnknownEvent(String),
    /// Rejections carry no proof, so they are checked against the log.
    #[error("a node's response contradicts the log: {0}")]
    Contradiction(&'static str),
}

impl From<quorate_trail::Error> for Error {
    fn from(error: quorate_trail::Error) -> Self {
        match error {
            quorate_trail::Error::Client(error) => Self::Client(error),
            error => Self::Trail(error),
        }
    }
}

impl Error {
    /// For `map_err` after a file operation.
    pub(crate) fn read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Read { path: path.to_owned(), source }
    }
}
