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
        kind: Kind,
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
    #[error("{source}; entries imported before that: {}", quorate_core::display::thousands(*written))]
    Incomplete {
        /// The number of entries that this run is known to have written.
        written: usize,
        /// The failure.
        source: Box<Error>,
    },
}

impl Error {
    fn with_hint(kind: Kind, message: impl ToString, hint: impl Into<String>) -> Self {
        Self::Source { kind, message: message.to_string(), hint: Some(hint.into()) }
    }

    pub(crate) fn invalid_options(message: impl ToString, hint: impl Into<String>) -> Self {
        Self::with_hint(Kind::Invalid, message, hint)
    }

    pub(crate) fn rejected(message: impl ToString, hint: impl Into<String>) -> Self {
        Self::with_hint(Kind::Failed, message, hint)
    }

    pub(crate) fn unverified(message: impl ToString, hint: impl Into<String>) -> Self {
        Self::with_hint(Kind::Unverified, message, hint)
    }

    pub(crate) fn other(message: impl ToString) -> Self {
        Self::Source { kind: Kind::Failed, message: message.to_string(), hint: None }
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
            Self::Source { kind, hint: Some(hint), .. } => kind.advise(hint),
            Self::Source { kind, .. } => kind.diagnosis(),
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
