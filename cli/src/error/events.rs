//! Exit codes and advice for the errors of `quorate-events`.

use quorate_events::{Error, LineError};

use super::{CliError, Exit};

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        let (exit, next) = match error {
            Error::Client(error) => return error.into(),
            Error::Trail(error) => return error.into(),
            Error::Read { path, source } => return Self::io("read", path)(source),
            Error::Line { source: LineError::TooLong(_), .. } => {
                (Exit::Error, "--split-long-lines stores such a line as several events")
            }
            Error::Line { source: LineError::Encoding(_), .. } => {
                (Exit::Error, "decompress it, or convert it with `iconv -f utf-16 -t utf-8`")
            }
            Error::NotAFile(_) => (Exit::Usage, "name a file, or pass the input on stdin"),
            Error::Pattern(_) => (Exit::Usage, "give a pattern such as --rotated '/var/log/old/app.*'"),
            Error::Gap { .. } => (
                Exit::Error,
                "if the file was moved, name it with --rotated; if this is another file with the same path, give it its own \
                 --source; to accept the loss and read the present file from its start, add --allow-gap",
            ),
            Error::Undecided { .. } => (
                Exit::Error,
                "if rotated files are elsewhere or have unusual names, name them with --rotated; to continue although lines may be \
                 missing, add --allow-gap",
            ),
            Error::Series { .. } => (
                Exit::Usage,
                "give a pattern for the dated files of one log, such as 'server-*.log'; if the log is renamed, give its present name",
            ),
            Error::RotationIncomplete(_) => (
                Exit::Unavailable,
                "an operator can complete it with `quorate trail maintain`; then repeat the command",
            ),
            Error::Position { .. } => (Exit::Error, "to append the whole file again, add --from-start"),
            Error::Conflict => (Exit::Error, "stop one of them, or give each file its own --source"),
            Error::Rotated => (Exit::Unavailable, "repeat the command to continue in the next ledger"),
            Error::OutcomeUnknown { .. } => {
                (Exit::Unavailable, "read the end of the stream from that ledger's archive")
            }
            Error::AmbiguousIndex(_) => (
                Exit::Usage,
                "give a time or --after KEY, or select one ledger with its own name or with --single-ledger",
            ),
            Error::UnknownEvent(_) => {
                (Exit::NotFound, "check --stream; `quorate events -o json` shows the keys")
            }
            Error::Contradiction(_) => (
                Exit::Unverified,
                "keep this message, and compare `quorate checkpoint --single-node` of each endpoint",
            ),
        };
        Self::message(exit, error, next)
    }
}
