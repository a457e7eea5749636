//! Why appending or reading events failed.

use std::io;
use std::path::{Path, PathBuf};

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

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

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Trail(error) => error.diagnose(),
            Self::Read { .. } => Kind::File.diagnosis(),
            Self::Line { source: LineError::TooLong(_), .. } => {
                Kind::Failed.advise("--split-long-lines stores such a line as several events")
            }
            Self::Line { source: LineError::Encoding(_), .. } => {
                Kind::Failed.advise("decompress it, or convert it with `iconv -f utf-16 -t utf-8`")
            }
            Self::NotAFile(_) => Kind::Invalid.advise("name a file, or pass the input on stdin"),
            Self::Pattern(_) => Kind::Invalid.advise("give a pattern such as --rotated '/var/log/old/app.*'"),
            Self::Gap { .. } => Kind::Failed.advise(
                "if the file was moved, name it with --rotated; if this is another file with the same \
                 path, give it its own --source; to accept the loss and read the present file from its \
                 start, add --allow-gap",
            ),
            Self::Undecided { .. } => Kind::Failed.advise(
                "if rotated files are elsewhere or have unusual names, name them with --rotated; to \
                 continue although lines may be missing, add --allow-gap",
            ),
            Self::Series { .. } => Kind::Invalid.advise(
                "give a pattern for the dated files of one log, such as 'server-*.log'; if the log is \
                 renamed, give its present name",
            ),
            Self::RotationIncomplete(_) => Kind::Unavailable
                .advise("an operator can complete it with `quorate trail maintain`; then repeat the command"),
            Self::Position { .. } => Kind::Failed.advise("to append the whole file again, add --from-start"),
            Self::Conflict => Kind::Failed.advise("stop one of them, or give each file its own --source"),
            Self::Rotated => Kind::Unavailable.advise("repeat the command to continue in the next ledger"),
            Self::OutcomeUnknown { .. } => {
                Kind::Unavailable.advise("read the end of the stream from that ledger's archive")
            }
            Self::AmbiguousIndex(_) => Kind::Invalid.advise(
                "give a time or --after KEY, or select one ledger with its own name or with --single-ledger",
            ),
            Self::UnknownEvent(_) => {
                Kind::NotFound.advise("check --stream; `quorate events -o json` shows the keys")
            }
            Self::Contradiction(_) => Kind::Unverified
                .advise("keep this message, and compare `quorate checkpoint --single-node` of each endpoint"),
        }
    }
}
