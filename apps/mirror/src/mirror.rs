//! Opens a copy.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_time::clock::Stopwatch;
use quorate_trail::Erasures;

use crate::database::{Database, Postgres, Sqlite};
use crate::error::Error;

/// Where a copy is kept. It has no `Debug` implementation, because it can hold a password.
#[derive(Clone)]
pub enum Target {
    /// An SQLite file.
    Sqlite(PathBuf),
    /// A schema of a PostgreSQL database.
    Postgres {
        /// The connection URL.
        url: String,
        /// The password to use if the URL has none.
        password: Option<String>,
        /// The name of the schema.
        schema: String,
    },
}

impl Target {
    /// The SQLite file for a ledger in a directory of copies.
    #[must_use]
    pub fn in_directory(directory: &Path, origin: &str) -> Self {
        Self::Sqlite(directory.join(format!("{}.sqlite", Self::file_stem(origin))))
    }

    /// The start of the file names for an origin or a cluster. Neither contains a plus sign, so two ledgers never share a file.
    #[must_use]
    pub fn file_stem(origin: &str) -> String {
        origin.replace('/', "+")
    }
}

/// An open copy of one ledger or trail. After an error or a cancelled call, drop it and open it again.
pub struct Mirror {
    pub(crate) database: Database,
    /// The erasures of the trail that this connection has applied.
    pub(crate) erasures: Arc<Erasures>,
    /// The rotated ledgers that the copy was found to have in full, since the stopwatch was started.
    pub(crate) settled: BTreeSet<String>,
    pub(crate) settled_age: Stopwatch,
}

impl Mirror {
    /// Connects to the database. The tables are created by the first update.
    ///
    /// # Errors
    /// [`Error`] if the database cannot be reached or used.
    pub async fn open(target: &Target) -> Result<Self, Error> {
        let database = match target {
            Target::Sqlite(path) => Database::Sqlite(Sqlite::open(path).await?),
            Target::Postgres { url, password, schema } => {
                Database::Postgres(Postgres::connect(url, password.as_deref(), schema).await?)
            }
        };
        Ok(Self {
            database,
            erasures: Arc::default(),
            settled: BTreeSet::new(),
            settled_age: Stopwatch::start(),
        })
    }
}
