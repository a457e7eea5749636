//! The options and the phrases that the commands for tables share.

use quorate_mirror::{Mirror, Server};
use quorate_tables::{History, Row};

use crate::copy::{self, LocalCopy, SourceArgs};
use crate::error::CliError;
use crate::output::text;
use crate::session::Session;

/// How much of a value a line for people shows.
const SHOWN_CHARACTERS: usize = 60;

#[derive(clap::Args)]
pub(super) struct Database {
    /// The database, as postgresql://USER@HOST/DATABASE; like psql, the command also reads PGPASSWORD and ~/.pgpass
    #[arg(value_name = "URL")]
    url: String,
}

impl std::fmt::Debug for Database {
    /// Leaves out the URL, which can contain a password.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Database").finish_non_exhaustive()
    }
}

impl Database {
    pub(super) fn server(&self) -> Result<Server, CliError> {
        if !["postgresql://", "postgres://"].iter().any(|scheme| self.url.starts_with(scheme)) {
            return Err(CliError::usage(
                "the first argument is not a PostgreSQL URL",
                "write postgresql://USER@HOST/DATABASE",
            ));
        }
        Ok(Server::new(&self.url).map_err(quorate_tables::Error::from)?.named("quorate table"))
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct CopyArgs {
    #[command(flatten)]
    copy: LocalCopy,

    #[command(flatten)]
    source: SourceArgs,
}

impl CopyArgs {
    pub(super) async fn open(&self, session: &Session) -> Result<History, CliError> {
        let source = self.source.open(session).await?;
        let history =
            copy::history(session, Mirror::open(&self.copy.target(session).await?).await?, source).await?;
        copy::warn_of_late_start(session, &history.updated.coverage);
        Ok(history)
    }
}

/// A value as SQL writes it, so that NULL, the empty text and spaces can be told apart.
pub(super) fn value(value: Option<&String>) -> String {
    match value {
        None => "NULL".to_owned(),
        Some(text)
            if !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit() || b".-".contains(&it)) =>
        {
            text::shorten(text, SHOWN_CHARACTERS)
        }
        Some(text) => format!("'{}'", text::shorten(text, SHOWN_CHARACTERS).replace('\'', "''")),
    }
}

/// `id=7 region='eu'`.
pub(super) fn columns(row: &Row) -> String {
    Vec::from_iter(row.iter().map(|(column, it)| format!("{column}={}", value(Some(it))))).join(" ")
}
