//! A copy in an SQLite file.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::files::Readers;
use quorate_client::files::{FileError, create_directory};
use rusqlite::types::{Assign, ValueRef};
use rusqlite::{Connection, OpenFlags, OptionalExtension as _, Statement, ToSql, params_from_iter};

use crate::cell::Cell;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{Dialect, Format, LOG, OPERATIONS, Table};

/// With the write-ahead log, a long query does not block an update. `synchronous = NORMAL` can lose the last batches in a power
/// failure, together with their position, so they are fetched again.
const SETTINGS: &str = "PRAGMA page_size = 16384; PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; \
    PRAGMA cache_size = -32768; PRAGMA secure_delete = ON; PRAGMA journal_size_limit = 67108864;";
/// By default SQLite expects ten rows for each value of an index's first column. A query that names a ledger would then scan it by
/// the primary key, and ignore every other index. The total is SQLite's own default.
const STATISTICS: &str = "ANALYZE sqlite_schema; DELETE FROM sqlite_stat1 WHERE idx IN ('log', 'operations'); \
    INSERT INTO sqlite_stat1 VALUES ('log', 'log', '1048576 262144 1'), ('operations', 'operations', '1048576 262144 10 1'); \
    ANALYZE sqlite_schema;";
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) struct Sqlite {
    pub(crate) connection: Connection,
    /// A separate file, because closing any descriptor of the database would release SQLite's own POSIX locks.
    lock: File,
    lock_path: PathBuf,
}

impl Sqlite {
    /// Creates the file if necessary, readable only by its owner.
    pub(crate) async fn open(path: &Path) -> Result<Self, Error> {
        if let Some(directory) = path.parent() {
            create_directory(directory)?;
        }
        let open = |path: &Path| {
            quorate_base::files::options(Readers::Owner).open(path).map_err(FileError::io("open", path))
        };
        drop(open(path)?);
        let lock_path = path.with_added_extension("lock");
        // An absolute path is never taken for a URI or for `:memory:`.
        let absolute = std::path::absolute(path).map_err(FileError::io("open", path))?;
        let connection = Connection::open_with_flags(absolute, OpenFlags::default())?;
        let mut database = Self { connection, lock: open(&lock_path)?, lock_path };
        // SQLite does not wait for a concurrent change of the journal mode.
        database.lock().await?;
        database.connection.execute_batch(SETTINGS)?;
        database.unlock()?;
        Ok(database)
    }

    pub(super) async fn lock(&mut self) -> Result<(), Error> {
        loop {
            match self.lock.try_lock() {
                Ok(()) => return Ok(()),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_INTERVAL).await,
                Err(TryLockError::Error(error)) => {
                    return Err(FileError::io("lock", &self.lock_path)(error).into());
                }
            }
        }
    }

    pub(super) fn unlock(&self) -> Result<(), Error> {
        Ok(self.lock.unlock().map_err(FileError::io("unlock", &self.lock_path))?)
    }

    fn prepare(&self, statement: &str) -> Result<Statement<'_>, Error> {
        Ok(self.connection.prepare(&statement.replace('$', "?"))?)
    }

    pub(super) fn run_each(&self, statement: &str, parameters: &[Row]) -> Result<(), Error> {
        let mut statement = self.prepare(statement)?;
        for row in parameters {
            statement.execute(params_from_iter(row))?;
        }
        Ok(())
    }

    pub(super) fn insert(&self, table: &Table, rows: &[Row]) -> Result<(), Error> {
        let parameters = vec!["?"; table.columns.len()].join(", ");
        self.run_each(
            &format!("INSERT INTO {} ({}) VALUES ({parameters})", table.name, table.column_list()),
            rows,
        )
    }

    pub(super) fn for_each(
        &self,
        query: &str,
        parameters: &[Cell],
        visit: &mut dyn FnMut(Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut statement = self.prepare(query)?;
        let mut rows = statement.query_map(params_from_iter(parameters), Self::cells)?;
        rows.try_for_each(|row| visit(row?))
    }

    pub(crate) fn cells(row: &rusqlite::Row<'_>) -> rusqlite::Result<Row> {
        let cell = |value| match value {
            ValueRef::Null => Cell::Null,
            ValueRef::Integer(number) => Cell::Integer(number),
            ValueRef::Real(number) => Cell::Real(number),
            ValueRef::Text(bytes) if let Ok(text) = str::from_utf8(bytes) => Cell::Text(text.to_owned()),
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Cell::Blob(bytes.to_vec()),
        };
        (0..row.as_ref().column_count()).map(|column| row.get_ref(column).map(cell)).collect()
    }

    /// `secure_delete` overwrites a cleared value, but not the stale copies that splitting a page leaves behind. Only rewriting
    /// the file removes those.
    pub(super) fn purge(&self) -> Result<bool, Error> {
        drop_derived(&self.connection)?;
        let truncate_log = || {
            let busy =
                self.connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |row| row.get::<_, bool>(0));
            busy.map(|is_busy| !is_busy)
        };
        // While a reader holds an old snapshot, rewriting would only add the whole database to the write-ahead log.
        if !truncate_log()? {
            return Ok(false);
        }
        self.connection.execute_batch("VACUUM")?;
        Ok(truncate_log()?)
    }

    /// SQLite cannot change a primary key, so this copies the tables.
    pub(super) fn convert_tables(&self, ledger: &str) -> Result<(), Error> {
        let attached = self.texts(
            "SELECT sql FROM sqlite_schema WHERE lower(tbl_name) IN ('log', 'operations') AND type IN ('index', 'trigger') \
             AND sql IS NOT NULL",
        )?;
        // Otherwise users' views would follow the renamed tables.
        self.connection.execute_batch("PRAGMA legacy_alter_table = ON")?;
        for table in [LOG, OPERATIONS] {
            let (name, columns) = (table.name, table.in_format_1().column_list());
            let create = Dialect::Sqlite.create_table(&table);
            self.connection.execute_batch(&format!(
                "ALTER TABLE {name} RENAME TO format_1_{name}; {create} \
                 INSERT INTO {name} ({columns}, ledger) SELECT {columns}, '{ledger}' FROM format_1_{name}; \
                 DROP TABLE format_1_{name};"
            ))?;
        }
        self.connection.execute_batch("PRAGMA legacy_alter_table = OFF")?;
        for statement in attached {
            self.connection.execute(&statement, [])?;
        }
        self.set_statistics()
    }

    pub(super) fn set_statistics(&self) -> Result<(), Error> {
        Ok(self.connection.execute_batch(STATISTICS)?)
    }

    fn texts(&self, query: &str) -> Result<Vec<String>, Error> {
        Ok(self.connection.prepare(query)?.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?)
    }

    pub(super) fn inspect(&self) -> Result<Vec<String>, Error> {
        let shadows = self.texts(
            "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') \
             AND lower(name) IN ('json_each', 'json_tree', 'jsonb_each', 'jsonb_tree', 'generate_series')",
        )?;
        if let Some(name) = shadows.first() {
            return Err(Error::Modified(format!(
                "{name} replaces the built-in function of that name in queries"
            )));
        }
        self.texts(
            "SELECT format('the trigger %s on %s can change rows as they arrive, or keep erased values', name, tbl_name) \
             FROM sqlite_schema WHERE type = 'trigger' ORDER BY name",
        )
    }

    pub(super) fn verify_definitions(&self, format: Format) -> Result<(), Error> {
        let expected = Connection::open_in_memory()?;
        expected.execute_batch(&Dialect::Sqlite.create(format))?;
        let mut objects =
            expected.prepare("SELECT name, sql FROM sqlite_schema WHERE type IN ('table', 'view')")?;
        for object in objects.query_map([], |row| Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?)))? {
            let (name, definition) = object?;
            let query = "SELECT sql FROM sqlite_schema WHERE name = ?";
            let actual: Option<String> =
                self.connection.query_row(query, [&name], |row| row.get(0)).optional()?;
            if actual != Some(definition) {
                return Err(Error::Modified(format!("the definition of {name} was changed")));
            }
        }
        // A query that uses an index may never read the row, so each index must agree with its table.
        match self.connection.query_row("PRAGMA integrity_check(1)", [], |row| row.get::<_, String>(0))? {
            result if result == "ok" => Ok(()),
            problem => Err(Error::Modified(problem)),
        }
    }
}

/// Drops the tables whose names begin with `derived_`, in which [applications](crate::Mirror::hold) cache what they compute from a copy.
///
/// # Errors
/// [`Error::Sqlite`].
pub fn drop_derived(connection: &Connection) -> Result<(), Error> {
    let query = r#"SELECT group_concat(format('DROP %s main."%w";', type, name), '') FROM sqlite_schema
        WHERE type IN ('table', 'view') AND lower(name) GLOB 'derived_*'"#;
    let Some(statements) = connection.query_row(query, [], |row| row.get::<_, Option<String>>(0))? else {
        return Ok(());
    };
    Ok(connection.execute_batch(&format!("SAVEPOINT derived; {statements} RELEASE derived"))?)
}

impl ToSql for Cell {
    fn to_sql(&self, parameter: Assign<'_>) -> rusqlite::Result<()> {
        match self {
            Self::Null => parameter.assign_null(),
            Self::Integer(number) => parameter.assign_int(*number),
            Self::Real(number) => parameter.assign_real(*number),
            Self::Text(text) => parameter.assign_transient_text(text),
            Self::Blob(bytes) => parameter.assign_transient_blob(bytes),
        }
    }
}
