//! The few operations that a copy needs of its database. Statements name their parameters `$1`, `$2` and so on.

mod libpq;
mod postgres;
mod postgres_catalog;
mod sqlite;

pub use libpq::{Replication, Server};
pub(crate) use postgres::Postgres;
pub(crate) use sqlite::Sqlite;
pub use sqlite::drop_derived;

use crate::cell::Cell;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{Dialect, Format, Table};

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
        self.run(&self.dialect().create(Format::CURRENT)).await?;
        match self {
            Self::Sqlite(database) => database.set_statistics(),
            Self::Postgres(_) => Ok(()),
        }
    }

    /// Converts the tables of format 1, whose rows belong to `ledger`. Must be called in a transaction.
    pub(crate) async fn convert_tables(&mut self, ledger: &str) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => database.convert_tables(ledger),
            Self::Postgres(database) => database.convert_tables(ledger).await,
        }
    }

    /// Replaces a table or view with a selection from it, for the later statements of this connection only.
    pub(crate) async fn shadow(&mut self, name: &str, columns: &str, condition: &str) -> Result<(), Error> {
        let schema = match self {
            Self::Sqlite(_) => "main",
            Self::Postgres(database) => &database.schema,
        };
        let statement = format!(
            "CREATE TEMPORARY VIEW {name} AS SELECT {columns} FROM {schema}.{name} WHERE {condition}"
        );
        self.run(&statement).await
    }

    /// Counts the rows of a table, which may be followed by a `WHERE` clause.
    pub(crate) async fn count(&mut self, from: &str) -> Result<u64, Error> {
        let rows = self.rows(&format!("SELECT count(*) FROM {from}"), &[]).await?;
        Ok(rows.iter().flatten().find_map(Cell::as_u64).unwrap_or_default())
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

    /// Looks for added objects that can change what readers see. Returns warnings about those that may be harmless.
    pub(crate) async fn inspect(&mut self) -> Result<Vec<String>, Error> {
        match self {
            Self::Sqlite(database) => database.inspect(),
            Self::Postgres(database) => database.inspect().await,
        }
    }

    /// Checks what lies between the stored rows and the result of a query: the views, columns and indexes. Must be called in a
    /// transaction that is rolled back.
    pub(crate) async fn verify_definitions(&mut self, format: Format) -> Result<(), Error> {
        match self {
            Self::Sqlite(database) => database.verify_definitions(format),
            Self::Postgres(database) => postgres_catalog::verify_definitions(&database.client, format).await,
        }
    }

    /// Checks the column `json` against the columns that it is derived from, which must have been verified.
    pub(crate) async fn verify_json(&mut self) -> Result<(), Error> {
        match self {
            Self::Sqlite(_) => Ok(()),
            Self::Postgres(database) => database.verify_json().await,
        }
    }
}
