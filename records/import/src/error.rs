//! Why an import fails.

use quorate_archive::ArchiveError;
use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

/// Why an import failed. Retrying is always safe.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The source cannot be imported.
    #[error("{message}")]
    Source {
        /// The category of the failure.
        kind: ErrorKind,
        /// What is wrong, and where in the source.
        message: String,
        /// What the user can do about it. It refers to options by their flags in `quorate import`.
        hint: Option<String>,
    },
    /// A request to the ledger failed.
    #[error(transparent)]
    Client(Box<quorate_client::Error>),
    /// A local file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// The directory or bucket of a QLDB export cannot be read.
    #[error(transparent)]
    Storage(#[from] ArchiveError),
    /// The import failed after it had committed at least one transaction.
    #[error("the import stopped after {written} entries")]
    Incomplete {
        /// The number of entries that this run is known to have written.
        written: usize,
        /// The failure.
        source: Box<Error>,
    },
}

/// The category of an [`Error::Source`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The options contradict each other, or name an unusable key or certificate.
    InvalidOptions,
    /// The source is malformed, denies access, or conflicts with the contents of the ledger.
    Rejected,
    /// The source's server did not respond.
    Unavailable,
    /// A hash, proof or signature does not match: the source is damaged or was tampered with.
    Unverified,
    /// Any other failure.
    Other,
}

impl Error {
    fn with_hint(kind: ErrorKind, message: impl ToString, hint: impl Into<String>) -> Self {
        Self::Source { kind, message: message.to_string(), hint: Some(hint.into()) }
    }

    pub(crate) fn invalid_options(message: impl ToString, hint: impl Into<String>) -> Self {
        Self::with_hint(ErrorKind::InvalidOptions, message, hint)
    }

    pub(crate) fn rejected(message: impl ToString, hint: impl Into<String>) -> Self {
        Self::with_hint(ErrorKind::Rejected, message, hint)
    }

    pub(crate) fn unverified(message: impl ToString, hint: impl Into<String>) -> Self {
        Self::with_hint(ErrorKind::Unverified, message, hint)
    }

    pub(crate) fn other(message: impl ToString) -> Self {
        Self::Source { kind: ErrorKind::Other, message: message.to_string(), hint: None }
    }
}

impl From<quorate_client::Error> for Error {
    fn from(error: quorate_client::Error) -> Self {
        Self::Client(Box::new(error))
    }
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Source { kind, hint, .. } => {
                let kind = match kind {
                    ErrorKind::Rejected | ErrorKind::Other => Kind::Failed,
                    ErrorKind::InvalidOptions => Kind::Invalid,
                    ErrorKind::Unavailable => Kind::Unavailable,
                    ErrorKind::Unverified => Kind::Unverified,
                };
                hint.as_ref().map_or(kind.diagnosis(), |hint| kind.advise(hint))
            }
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Storage(error) => error.diagnose(),
            Self::Incomplete { source, .. } => match source.diagnose() {
                diagnosis if diagnosis.next.is_some() && diagnosis.kind != Kind::Unavailable => diagnosis,
                diagnosis => {
                    diagnosis.advise("run the same command again: it continues, and writes nothing twice")
                }
            },
        }
    }
}
