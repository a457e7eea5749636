//! The few operations that a copy needs of its database. Statements name their parameters `$1`, `$2` and so on.

mod postgres;
mod postgres_url;
mod sqlite;

pub(crate) use postgres::Postgres;
pub(crate) use sqlite::Sqlite;

use crate::cell::Cell;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{Dialect, Table};

pub(crate) enum Database {
    Sqlite(Sqlite),
    Postgres(Postgres),
}

impl Database {
    pub(crate) const fn dialect(&self) -> Dialect {
        match self {
            Self::Sqlite(_) => Dialect::Sqlite,
            Self::Postgres(_) => Dialect::Postgres,
        }
    }

    /// Waits until no other process is updating the copy.
    pub(crate) async fn lock(&mut self) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => database.lock().await,
            Self::Postgres(database) => database.lock().await,
        }
    }

    pub(crate) async fn unlock(&mut self) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => database.unlock(),
            Self::Postgres(database) => database.unlock().await,
        }
    }

    /// Whether the tables have been created.
    pub(crate) async fn has_copy(&mut self) -> Result<bool, Error> {
        self.has_table("copy_status").await
    }

    pub(crate) async fn has_table(&mut self, name: &'static str) -> Result<bool, Error> {
        let query = match self {
            Self::Sqlite(_) => format!("SELECT name FROM sqlite_schema WHERE name = '{name}'"),
            Self::Postgres(_) => format!("SELECT 1::bigint WHERE to_regclass('{name}') IS NOT NULL"),
        };
        Ok(!self.rows(&query, &[]).await?.is_empty())
    }

    /// Creates the tables. Must be called in a transaction.
    pub(crate) async fn create(&mut self) -> Result<(), Error> {
        if let Self::Postgres(database) = self {
            database.create_schema().await?;
        }
        self.run(&self.dialect().create()).await
    }

    pub(crate) async fn begin_write(&mut self) -> Result<(), Error> {
        self.run(match self {
            Self::Sqlite(_) => "BEGIN IMMEDIATE",
            // While a new copy grows, its statistics still describe an empty table, for which a scan looks cheapest.
            Self::Postgres(_) => "BEGIN; SET LOCAL enable_seqscan = off",
        })
        .await
    }

    /// Begins a transaction in which every query sees the copy as it is now.
    pub(crate) async fn begin_read(&mut self) -> Result<(), Error> {
        self.run(match self {
            Self::Sqlite(_) => "BEGIN",
            Self::Postgres(_) => "BEGIN ISOLATION LEVEL REPEATABLE READ",
        })
        .await?;
        // Both databases take the snapshot at the first query.
        self.has_copy().await.map(drop)
    }

    /// Runs statements without parameters.
    pub(crate) async fn run(&mut self, statements: &str) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => Ok(database.connection.execute_batch(statements)?),
            Self::Postgres(database) => Ok(database.client.batch_execute(statements).await?),
        }
    }

    /// Runs a statement once for each list of parameters, in order.
    pub(crate) async fn run_each(&mut self, statement: &str, parameters: &[Row]) -> Result<(), Error> {
        match self {
            _ if parameters.is_empty() => Ok(()),
            Self::Sqlite(database) => database.run_each(statement, parameters),
            Self::Postgres(database) => database.run_each(statement, parameters).await,
        }
    }

    pub(crate) async fn insert(&mut self, table: &Table, rows: &[Row]) -> Result<(), Error> {
        match self {
            _ if rows.is_empty() => Ok(()),
            Self::Sqlite(database) => database.insert(table, rows),
            Self::Postgres(database) => database.insert(table, rows).await,
        }
    }

    /// Passes the rows of a query to `visit` without holding them in memory.
    pub(crate) async fn for_each(
        &mut self,
        query: &str,
        parameters: &[Cell],
        visit: &mut dyn FnMut(Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => database.for_each(query, parameters, visit),
            Self::Postgres(database) => database.for_each(query, parameters, visit).await,
        }
    }

    pub(crate) async fn rows(&mut self, query: &str, parameters: &[Cell]) -> Result<Vec<Row>, Error> {
        let mut rows = Vec::new();
        let mut collect = |row| {
            rows.push(row);
            Ok(())
        };
        self.for_each(query, parameters, &mut collect).await?;
        Ok(rows)
    }

    /// Removes what remains of erased values from the database's files, as far as that is this program's task. Returns false if a
    /// reader still needs them.
    pub(crate) fn purge(&mut self) -> Result<bool, Error> {
        match self {
            Self::Sqlite(database) => database.purge(),
            Self::Postgres(_) => Ok(true),
        }
    }

    /// Checks what lies between the stored rows and the result of a query: the views, generated columns and indexes.
    pub(crate) async fn verify_definitions(&mut self) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => database.verify_definitions(),
            Self::Postgres(database) => database.verify_definitions().await,
        }
    }
}
