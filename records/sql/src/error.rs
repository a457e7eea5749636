//! Errors of a copy.

use quorate_client::files::FileError;
use quorate_client::{LogIndex, Loss, TreeSize};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

const REBUILD: &str =
    "delete the SQLite file or drop the PostgreSQL schema, and the next run copies the ledger again";

/// Why a copy could not be opened, updated, verified or queried.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The cluster did not respond, or its response failed verification.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// A file cannot be accessed.
    #[error(transparent)]
    File(#[from] FileError),
    /// SQLite reported an error.
    #[error("SQLite: {0}")]
    Sqlite(#[from] rusqlite::Error),
    /// PostgreSQL reported an error, or cannot be reached.
    #[error("PostgreSQL: {0}")]
    Postgres(#[from] tokio_postgres::Error),
    /// No connection to PostgreSQL was made.
    #[error("PostgreSQL: {source}")]
    Connect {
        /// What the driver reported.
        source: tokio_postgres::Error,
        /// What may help.
        advice: Option<String>,
    },
    /// PostgreSQL reported an error on a replication connection.
    #[error("PostgreSQL: {message}")]
    Replication {
        /// Its SQLSTATE, or nothing if the login was refused here.
        code: String,
        /// What it said.
        message: String,
    },
    /// A host of PostgreSQL has no address, or did not accept a session in time.
    #[error("PostgreSQL: {0}")]
    Unreachable(String),
    /// The settings of the database cannot be used.
    #[error("{0}")]
    Settings(String),
    /// The user's statement is invalid or not allowed.
    #[error("{0}")]
    Statement(String),
    /// The copy has a format that this release does not write.
    #[error("the copy has format {0}, which this release cannot read")]
    Format(i64),
    /// The log contains something that only a newer release can interpret.
    #[error("log index {0} holds an operation that this release does not know")]
    Newer(LogIndex),
    /// The copy is not a prefix of the certified log.
    #[error("the copy, made from {copied} up to size {size}, is not a prefix of the certified log {origin}")]
    Diverged {
        /// The origin that the copy names.
        copied: String,
        /// The size of the copy.
        size: TreeSize,
        /// The origin of the certified log.
        origin: String,
    },
    /// The copy has entries of an earlier cluster that the restored one lacks.
    #[error(
        "{loss}. The copy has these entries (erasures: {erasures}, untrusts: {untrusts}). This is a restore, not a fork"
    )]
    Lost {
        /// The lost entries.
        loss: Loss,
        /// The number of values that they erased.
        erasures: u64,
        /// The number of records in them that untrust an artifact.
        untrusts: u64,
    },
    /// A replica left out a value or an author.
    #[error("a replica withheld a value or the author of log index {0}, and no erasure accounts for it")]
    Withheld(LogIndex),
    /// The copy lacks part of a dropped ledger, whose archive cannot be read.
    #[error("{source}; the copy lacks entries of the dropped ledger {ledger}")]
    Archive {
        /// The name of the ledger.
        ledger: String,
        /// Why its archive cannot be read.
        source: Box<quorate_client::Error>,
    },
    /// The copy lacks all or the end of this ledger, and is not merely behind.
    #[error("the copy is incomplete: it lacks all or part of the ledger {0}")]
    Incomplete(String),
    /// A ledger of the trail does not commit to the end of its predecessor. The copy has both as the cluster certifies them.
    #[error("the ledger {ledger} has no link to the final checkpoint of {previous}")]
    Unlinked {
        /// The ledger that lacks the link.
        ledger: String,
        /// Its predecessor.
        previous: String,
    },
    /// The copy differs from the ledger.
    #[error("the copy was modified: {0}")]
    Modified(String),
}

impl From<quorate_notary::Error> for Error {
    fn from(error: quorate_notary::Error) -> Self {
        match error {
            quorate_notary::Error::Client(error) => Self::Client(error),
            other => Self::Settings(other.to_string()),
        }
    }
}

impl Error {
    /// Names the ledger in an error about its archive.
    pub(crate) fn in_ledger(self, ledger: &str) -> Self {
        let is_about_archive = |error: &quorate_client::Error| matches!(error, quorate_client::Error::Rejected(why) if why.reason == "archive_unreadable");
        match self {
            Self::Client(source) if is_about_archive(&source) => {
                Self::Archive { ledger: ledger.to_owned(), source: Box::new(source) }
            }
            error => error,
        }
    }

    /// The SQLSTATE that PostgreSQL reported.
    #[must_use]
    pub fn sql_state(&self) -> Option<&str> {
        match self {
            Self::Postgres(error) | Self::Connect { source: error, .. } => error.code().map(|it| it.code()),
            Self::Replication { code, .. } => Some(code),
            _ => None,
        }
    }

    /// Whether the error is an outage of the cluster or of PostgreSQL, after which a mirror can connect again.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        // Connection exceptions, transaction rollbacks, insufficient resources and operator interventions. The last is a write to
        // a standby, which has the database's address during a failover.
        const TRANSIENT_CLASSES: [&str; 5] = ["08", "40", "53", "57", "25006"];
        if let Some(state) = self.sql_state() {
            return TRANSIENT_CLASSES.iter().any(|class| state.starts_with(class));
        }
        match self {
            Self::Client(error) => matches!(error, quorate_client::Error::Unavailable { .. }),
            Self::Unreachable(_) => true,
            Self::Postgres(error) | Self::Connect { source: error, .. } => {
                let cause = std::error::Error::source(error);
                error.is_closed() || cause.is_some_and(|cause| cause.is::<std::io::Error>())
            }
            _ => false,
        }
    }
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Settings(_) => Kind::Invalid.advise("`quorate mirror --help` shows examples"),
            Self::Statement(_) => {
                Kind::Invalid.advise("`quorate sql --help` lists the tables and their columns")
            }
            Self::Format(_) => Kind::Failed.advise(REBUILD),
            Self::Newer(_) => Kind::Failed.advise("upgrade quorate on this machine"),
            Self::Modified(_) => {
                Kind::Unverified.advise(format!("keep a duplicate for the investigation; then {REBUILD}"))
            }
            Self::Archive { source, .. } => source.diagnose().advise(
                "if the archive has moved, give --archive LOCATION; if it is encrypted, --identity FILE; \
                 to start a trail at a later ledger, --since TIME",
            ),
            Self::Incomplete(_) => Kind::Unverified.advise(
                "if the copy was made with --since, give that option here too. Otherwise an update was \
                 interrupted or rows were removed: keep a duplicate for the investigation, and the next \
                 update copies what is missing",
            ),
            Self::Unlinked { .. } => Kind::Unverified.advise(
                "the trail itself is at fault, not the copy; `quorate trail verify NAME` examines it",
            ),
            Self::Diverged { .. } => Kind::Unverified.advise(
                "each ledger or trail needs its own file or schema. If this is the right one, either the \
                 copy was modified or the cluster has lost entries: keep the copy, and use a new one",
            ),
            Self::Lost { .. } => Kind::Unverified.advise(format!(
                "{}. The table history of this copy still shows the lost entries. When they are no longer \
                 needed, {REBUILD}",
                Loss::RECONCILE
            )),
            Self::Withheld(_) => Kind::Unverified
                .advise(format!("`quorate audit --values` checks the replicas; afterwards, {REBUILD}")),
            Self::Sqlite(_) => Kind::Failed.advise(format!("if the file is damaged, {REBUILD}")),
            Self::Unreachable(_) => Kind::Unavailable.advise("check the URL with psql"),
            Self::Postgres(_) | Self::Connect { .. } | Self::Replication { .. } => {
                let kind = if self.is_outage() { Kind::Unavailable } else { Kind::Failed };
                kind.advise(match self {
        Self::Connect { advice: Some(advice), .. } => advice.as_str(),
        _ => "check the URL with psql; the user needs the privilege CREATE on the database or on the \
                 schema",
    })
            }
        }
    }
}
