//! Opens a copy.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::time::clock::Stopwatch;
use quorate_trail::Erasures;

use crate::database::{Database, Postgres, Server, Sqlite};
use crate::error::Error;
use crate::scope::Scope;

/// Where a copy is kept. It has no `Debug` implementation, because it can hold a password.
#[derive(Clone)]
pub enum Target {
    /// An SQLite file.
    Sqlite(PathBuf),
    /// A schema of a PostgreSQL database.
    Postgres {
        /// The database.
        server: Box<Server>,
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
    /// What the caller needs, and what a new copy will store.
    pub(crate) needed: Scope,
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
        Self::open_for(target, Scope::Everything).await
    }

    /// Opens a copy in which to search for artifacts. A new one stores only their records, SBOMs and attestations, and cannot be
    /// opened with [`Mirror::open`].
    ///
    /// # Errors
    /// As [`Mirror::open`].
    pub async fn open_for_artifacts(target: &Target) -> Result<Self, Error> {
        Self::open_for(target, Scope::Artifacts).await
    }

    async fn open_for(target: &Target, needed: Scope) -> Result<Self, Error> {
        let mut database = match target {
            Target::Sqlite(path) => Database::Sqlite(Sqlite::open(path).await?),
            Target::Postgres { server, schema } => {
                Database::Postgres(Postgres::connect(server, schema).await?)
            }
        };
        Scope::read(&mut database, needed).await?;
        Ok(Self {
            database,
            needed,
            erasures: Arc::default(),
            settled: BTreeSet::new(),
            settled_age: Stopwatch::start(),
        })
    }
}
