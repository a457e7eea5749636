//! Errors of captures and histories.

use quorate_client::Error as ClientError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_mirror::Error as MirrorError;

use crate::name::TableName;

/// Why a table could not be captured, compared or read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The cluster refused, did not respond, or failed verification.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The trail's control ledger cannot be used.
    #[error(transparent)]
    Trail(#[from] quorate_trail::Error),
    /// PostgreSQL or the local copy failed.
    #[error(transparent)]
    Database(#[from] MirrorError),
    /// The steps that must be taken in the database before a capture can start.
    #[error("the database is not ready for the capture")]
    NotReady(Vec<String>),
    /// Another process has to finish something first.
    #[error("{0}")]
    Busy(&'static str),
    /// The request does not fit the tables.
    #[error("{0}")]
    Invalid(String),
    /// PostgreSQL sent something that `pgoutput` does not define.
    #[error("PostgreSQL sent a malformed {0}")]
    Protocol(&'static str),
    /// A value that the capture needs to resume was erased, deleted or replaced.
    #[error("the capture cannot resume, because the value of {0} is missing or malformed")]
    State(String),
    /// The history has no such table.
    #[error("the ledger has no rows of the table {0} for that time")]
    UnknownTable(TableName),
    /// The capture has not recorded that it reached the snapshot.
    #[error("the tables were not compared: {0}")]
    NotCompared(&'static str),
    /// A decision would be wrong, or readers ignore it.
    #[error("{0}")]
    Refused(String),
    /// The system has no random numbers.
    #[error("cannot get random numbers: {0}")]
    Random(getrandom::Error),
}

impl From<tokio_postgres::Error> for Error {
    fn from(error: tokio_postgres::Error) -> Self {
        Self::Database(error.into())
    }
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        Self::Database(error.into())
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::Database(MirrorError::Modified(format!("a derived value is malformed: {error}")))
    }
}

impl Error {
    /// The SQLSTATE that PostgreSQL reported.
    pub(crate) fn code(&self) -> Option<&str> {
        if let Self::Database(error) = self { error.sql_state() } else { None }
    }

    /// Whether a capture can continue after it has connected again, and has read its position again.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Self::Busy(_) => true,
            // The class 55 covers a slot that is still in use or was invalidated, and a lock that was not granted in time.
            Self::Database(error) => error.is_outage() || self.code().is_some_and(|it| it.starts_with("55")),
            Self::Client(error) | Self::Trail(quorate_trail::Error::Client(error)) => match error {
                ClientError::Rejected(why) if why.precondition.is_some() => true,
                ClientError::Unavailable { .. }
                | ClientError::NotAgreed { .. }
                | ClientError::Frozen { .. } => true,
                _ => error.is_dropped(),
            },
            _ => false,
        }
    }
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Trail(error) => error.diagnose(),
            Self::Database(
                error @ (MirrorError::Postgres(_)
                | MirrorError::Connect { advice: None, .. }
                | MirrorError::Replication { .. }
                | MirrorError::Settings(_)),
            ) => error.diagnose().advise("check the URL with psql; docs/tables.md lists the privileges"),
            Self::Database(error) => error.diagnose(),
            Self::NotReady(_) => Kind::Failed.advise("take these steps, and run the command again"),
            Self::Busy(_) => Kind::Unavailable.advise("run the command again"),
            Self::Invalid(_) => Kind::Invalid.advise("`quorate table --help` shows examples"),
            Self::State(_) => {
                Kind::Failed.advise("`quorate history KEY` shows who changed it, and the value to put back")
            }
            Self::UnknownTable(_) => {
                Kind::NotFound.advise("`quorate table verify` lists the captured tables")
            }
            Self::NotCompared(_) => Kind::Unavailable
                .advise("check that `quorate table capture` is running for this database and this ledger"),
            Self::Refused(_) => Kind::Conflict.advise("`quorate table verify` shows the present state"),
            Self::Protocol(_) | Self::Random(_) => Kind::Failed.diagnosis(),
        }
    }
}
