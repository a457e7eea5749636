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
    #[error("the pattern for rotated files is invalid: {0}")]
    Pattern(#[from] glob::PatternError),
    #[error(
        "neither {} nor a rotated file contains the lines that were appended last, before byte {offset}, so any lines after them \
         would be missing",
        path.display()
    )]
    Gap { path: PathBuf, offset: u64 },
    #[error("the position under the key {key} {problem}")]
    Position { key: String, problem: &'static str },
    #[error("another process is appending from the same source to this stream")]
    Conflict,
    #[error("the ledger has no event with the key {0}")]
    UnknownEvent(String),
    /// Rejections carry no proof, so they are checked against the log.
    #[error("a node's response contradicts the log: {0}")]
    Contradiction(&'static str),
}

impl Error {
    /// For `map_err` after a file operation.
    pub(crate) fn read(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Read { path: path.to_owned(), source }
    }
}
