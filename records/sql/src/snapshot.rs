//! Runs users' statements on an SQLite copy.

use quorate_base::time::clock;
use quorate_client::{CheckpointOptions, Client, Ledger, Micros};
use rusqlite::{Connection, params_from_iter};

use crate::cell::Cell;
use crate::database::{Database, Sqlite, drop_derived};
use crate::error::Error;
use crate::mirror::Mirror;
use crate::schema::{Format, IS_NOT_JSON, LEDGERS, LOG, OPERATIONS, as_of, in_ledgers};
use crate::source::Source;
use crate::status::Inventory;
use crate::update::Updated;

/// A copy that is held at one checkpoint, even while other processes update it.
pub struct Snapshot {
    pub(crate) database: Database,
    pub(crate) client: Client,
    /// The update that led to this snapshot.
    pub updated: Updated,
}

impl Mirror {
    /// Updates the copy, and holds it at the resulting checkpoint.
    ///
    /// # Errors
    /// As [`Mirror::update`].
    pub async fn snapshot(self, ledger: &Ledger, progress: &dyn Fn(u64, u64)) -> Result<Snapshot, Error> {
        ledger.require_unrotated().await?;
        let mut snapshot = self.snapshot_trail(&mut Source::single(ledger), progress).await?;
        // Callers report the size of this ledger, for which the checkpoint of `_system` is no substitute.
        if !snapshot.updated.checkpoint.checkpoint().origin.ends_with(&format!("/{}", ledger.name())) {
            snapshot.updated.checkpoint = ledger.checkpoint(CheckpointOptions::latest()).await?;
        }
        Ok(snapshot)
    }

    /// The same for a trail. Queries see only the ledgers that `source` selects, even if the copy has others.
    ///
    /// # Errors
    /// As [`Mirror::update`].
    pub async fn snapshot_trail(
        mut self,
        source: &mut Source,
        progress: &dyn Fn(u64, u64),
    ) -> Result<Snapshot, Error> {
        let (updated, ()) = self.update_and_read(source, progress, |_, _| Ok::<_, Error>(())).await?;
        self.into_snapshot(source, updated, None).await
    }

    /// Updates an SQLite copy, and holds it at the resulting checkpoint until the next call. In between, while no other process can
    /// update it, `derive` gets the names of the selected ledgers, and can write tables whose names begin with `derived_`. An erasure
    /// drops those.
    ///
    /// # Errors
    /// As [`Mirror::update`], and those of `derive`.
    pub async fn hold<T, E: From<Error>>(
        &mut self,
        source: &mut Source,
        progress: &dyn Fn(u64, u64),
        derive: impl FnOnce(&Connection, &[String]) -> Result<T, E>,
    ) -> Result<(Updated, T), E> {
        if !self.sqlite()?.is_autocommit() {
            self.database.run("COMMIT").await?;
        }
        self.update_and_read(source, progress, |mirror, ledgers| derive(mirror.sqlite()?, ledgers)).await
    }

    /// The read transaction begins under the lock, so that it sees exactly this update.
    async fn update_and_read<T, E: From<Error>>(
        &mut self,
        source: &mut Source,
        progress: &dyn Fn(u64, u64),
        derive: impl FnOnce(&Self, &[String]) -> Result<T, E>,
    ) -> Result<(Updated, T), E> {
        self.database.lock().await?;
        let updated = Box::pin(self.update_locked(source, progress)).await?;
        let derived = derive(self, &updated.coverage.ledgers)?;
        self.database.begin_read().await?;
        self.database.unlock().await?;
        Ok((updated, derived))
    }

    /// The connection to an SQLite copy.
    ///
    /// # Errors
    /// [`Error::Settings`] for PostgreSQL.
    pub fn sqlite(&self) -> Result<&Connection, Error> {
        connection(&self.database)
    }

    /// Drops the derived tables of an SQLite copy, which [`Mirror::verify`] does not cover.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn drop_derived(&mut self) -> Result<(), Error> {
        self.database.lock().await?;
        drop_derived(self.sqlite()?)?;
        self.database.unlock().await
    }

    /// Opens a copy that is [held](Mirror::hold) for queries. With a time, they see only what was committed until then.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn into_snapshot(
        mut self,
        source: &Source,
        updated: Updated,
        time: Option<Micros>,
    ) -> Result<Snapshot, Error> {
        let selected = &updated.coverage.ledgers;
        if let Some(time) = time {
            self.database.run(&as_of(time.min(clock::now()), selected)).await?;
        } else if Inventory::read(&mut self.database)
            .await?
            .ledgers
            .keys()
            .any(|name| !selected.contains(name))
        {
            let views = self.database.dialect().views(Format::CURRENT).map(|(name, _)| name);
            for name in [LEDGERS.name, LOG.name, OPERATIONS.name].into_iter().chain(views) {
                self.database.shadow(name, "*", &in_ledgers(selected)).await?;
            }
        }
        Ok(Snapshot { database: self.database, client: source.trail.client().clone(), updated })
    }

    /// Checks a statement before a possibly long update, and returns whether it is a query. If it creates or drops an index
    /// instead, it is executed.
    ///
    /// # Errors
    /// [`Error::Statement`] if the statement is invalid, or would change the copy.
    pub async fn prepare(&mut self, statement: &str) -> Result<bool, Error> {
        self.database.lock().await?;
        self.inventory_or_create().await?;
        let words: Vec<_> = statement.split_whitespace().take(2).map(str::to_ascii_uppercase).collect();
        let changes_index = words == ["CREATE", "INDEX"] || words == ["DROP", "INDEX"];
        let connection = connection(&self.database)?;
        let result = match changes_index {
            true => connection.execute(statement, []).map(drop).map_err(invalid),
            false => prepare_query(connection, statement).map(drop),
        };
        self.database.unlock().await?;
        result.map(|()| !changes_index)
    }
}

impl Snapshot {
    /// Counts the events that are not JSON, and that no condition on the column `json` can therefore match. It reads only an index.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn events_not_json(&mut self) -> Result<u64, Error> {
        self.database.count(&format!("operations WHERE {IS_NOT_JSON}")).await
    }

    /// Runs a query. `visit` gets the names of the columns and the rows. [`Cell::parameter`] reads a parameter that a user has typed.
    ///
    /// # Errors
    /// [`Error::Statement`] if the query is invalid or fails.
    pub fn query<T>(
        &self,
        query: &str,
        parameters: &[Cell],
        visit: impl FnOnce(Vec<String>, &mut dyn Iterator<Item = Result<Vec<Cell>, Error>>) -> T,
    ) -> Result<T, Error> {
        let mut statement = prepare_query(connection(&self.database)?, query)?;
        let columns = statement.column_names().map(str::to_owned).collect();
        let rows = statement.query_map(params_from_iter(parameters), Sqlite::cells).map_err(invalid)?;
        Ok(visit(columns, &mut rows.map(|row| row.map_err(invalid))))
    }
}

fn connection(database: &Database) -> Result<&Connection, Error> {
    match database {
        Database::Sqlite(database) => Ok(&database.connection),
        Database::Postgres(_) => {
            Err(Error::Settings("query a PostgreSQL copy with its own clients".to_owned()))
        }
    }
}

fn prepare_query<'a>(connection: &'a Connection, query: &str) -> Result<rusqlite::Statement<'a>, Error> {
    let statement = connection.prepare(query).map_err(invalid)?;
    if statement.column_count() == 0 || !statement.readonly() {
        return Err(Error::Statement(
            "the copy is read-only: only a query, CREATE INDEX or DROP INDEX can be run".to_owned(),
        ));
    }
    Ok(statement)
}

fn invalid(error: rusqlite::Error) -> Error {
    use rusqlite::Error::{Empty, InvalidParameterCount, MultipleStatement, SqlInputError, SqliteFailure};
    Error::Statement(match error {
        SqlInputError { msg, .. } => msg,
        Empty => "the statement is empty".to_owned(),
        MultipleStatement => "only one statement can be run at a time".to_owned(),
        InvalidParameterCount(_, wanted) => {
            format!("the number of parameters must be {wanted}, as in the query")
        }
        SqliteFailure(failure, Some(message))
            if failure.extended_code.get() == rusqlite::ffi::SQLITE_ERROR =>
        {
            message
        }
        error => return error.into(),
    })
}
