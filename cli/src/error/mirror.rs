//! Exit codes and advice for the errors of `quorate-mirror`.

use quorate_mirror::Error;

use super::{CliError, Exit, RECONCILE};

const REBUILD: &str =
    "delete the SQLite file or drop the PostgreSQL schema, and the next run copies the ledger again";

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            Error::File(error) => error.into(),
            Error::Settings(_) => Self::usage(error, "`quorate mirror --help` shows examples"),
            Error::Statement(_) => {
                Self::usage(error, "`quorate sql --help` lists the tables and their columns")
            }
            Error::Format(_) => Self::message(Exit::Error, error, REBUILD),
            Error::Newer(_) => Self::message(Exit::Error, error, "upgrade quorate on this machine"),
            Error::Modified(_) => {
                Self::unverified(error, format!("keep a duplicate for the investigation; then {REBUILD}"))
            }
            Error::Archive { ledger, source } => CliError::Partly {
                source: Box::new((*source).into()),
                done: format!("the copy lacks entries of the dropped ledger {ledger}"),
                next: "if the archive has moved, give --archive LOCATION; if it is encrypted, --identity FILE; to start a trail at a \
                       later ledger, --since TIME"
                    .to_owned(),
            },
            Error::Incomplete(_) => Self::unverified(
                error,
                "if the copy was made with --since, give that option here too. Otherwise an update was interrupted or rows were \
                 removed: keep a duplicate for the investigation, and the next update copies what is missing",
            ),
            Error::Unlinked { .. } => {
                Self::unverified(error, "the trail itself is at fault, not the copy; `quorate trail verify NAME` examines it")
            }
            Error::Diverged { .. } => Self::unverified(
                error,
                "each ledger or trail needs its own file or schema. If this is the right one, either the copy was modified or the cluster \
                 has lost entries: keep the copy, and use a new one",
            ),
            Error::Lost { .. } => Self::unverified(
                error,
                format!(
                    "{RECONCILE}. The table history of this copy still shows the lost entries. When they are no longer needed, {REBUILD}"
                ),
            ),
            Error::Withheld(_) => Self::unverified(
                error,
                format!("`quorate audit --values` checks the replicas; afterwards, {REBUILD}"),
            ),
            Error::Sqlite(_) => {
                Self::message(Exit::Error, error, format!("if the file is damaged, {REBUILD}"))
            }
            Error::Unreachable(_) => Self::message(Exit::Unavailable, error, "check the URL with psql"),
            Error::Postgres(ref source) | Error::Connect { ref source, .. } => {
                let exit = if error.is_outage() { Exit::Unavailable } else { Exit::Error };
                let cause =
                    std::error::Error::source(source).map(|cause| format!(": {cause}")).unwrap_or_default();
                let next = match &error {
                    Error::Connect { advice: Some(advice), .. } => advice.clone(),
                    _ => "check the URL with psql; the user needs the privilege CREATE on the database or on the schema".to_owned(),
                };
                Self::message(exit, format!("{error}{cause}"), next)
            }
        }
    }
}
