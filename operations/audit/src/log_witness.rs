//! A witness for logs that are not recomputed: it vouches that each of them only grows (c2sp.org/tlog-witness).
//!
//! Contract: the file `witness.db` holds what was last cosigned for each origin. One transaction compares a
//! submission with it and replaces it, and is on disk before the cosignature is handed out. So of two
//! simultaneous submissions the second is judged against the first, and even after a crash no smaller size and
//! no other root is ever signed.

use std::fmt;
use std::path::{Path, PathBuf};

use quorate_base::time::clock;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::key::CosignerKey;
use quorate_core::policy::Policy;
use redb::{Database, ReadableTable as _, TableDefinition};

use crate::store::{Promise, StoreError};
use crate::submission::{Answer, Recorded, Refusal, Submission, signature_line};

/// origin → [`Promise`]
const LOGS: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("logs");
/// Cached pages of the database, bytes.
const CACHE: usize = 4 << 20;

/// A witness for the logs of a policy.
#[derive(Debug)]
pub struct LogWitness {
    key: CosignerKey,
    logs: Policy,
    records: Records,
}

impl LogWitness {
    /// Opens or creates the file in a directory. Only the logs of the policy matter.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(directory: &Path, key: CosignerKey, logs: Policy) -> Result<Self, StoreError> {
        Ok(Self { key, logs, records: Records::open(directory)? })
    }

    /// Answers one submission. Blocks until what is signed is on disk.
    ///
    /// # Errors
    /// [`StoreError`]: nothing was signed.
    pub fn add_checkpoint(&self, body: &[u8]) -> Result<Answer, StoreError> {
        let submission = match Submission::parse(body) {
            Ok(submission) => submission,
            Err(refusal) => return Ok(Answer::Refused(refusal)),
        };
        let judge = |recorded| submission.judge(&self.logs, recorded).cloned();
        let (checkpoint, time) = match self.records.replace(submission.origin(), judge)? {
            Ok(promised) => promised,
            Err(refusal) => return Ok(Answer::Refused(refusal)),
        };
        let line = signature_line(&self.key, checkpoint, time);
        line.map(Answer::Cosigned).map_err(|error| self.records.damaged(error))
    }
}

/// The database with what was last cosigned for each origin.
struct Records {
    database: Database,
    path: PathBuf,
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Records").field("path", &self.path).finish_non_exhaustive()
    }
}

impl Records {
    fn error(&self, source: impl Into<redb::Error>) -> StoreError {
        StoreError::Database { path: self.path.clone(), source: source.into() }
    }

    fn damaged(&self, problem: impl fmt::Display) -> StoreError {
        StoreError::Promises { path: self.path.clone(), problem: problem.to_string() }
    }

    fn open(directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join("witness.db");
        let opened = crate::store::open_database(&path, CACHE);
        let database =
            opened.map_err(|source| StoreError::Database { path: path.clone(), source: source.into() })?;
        Ok(Self { database, path })
    }

    /// Judges a submission against the record of its origin, and replaces the record if it passes. Gives the
    /// checkpoint and the time to sign it with; both are on disk then.
    fn replace(
        &self,
        origin: &str,
        judge: impl FnOnce(Option<Recorded>) -> Result<Checkpoint, Refusal>,
    ) -> Result<Result<(Checkpoint, u64), Refusal>, StoreError> {
        // One at a time: the next waits here until this one is on disk.
        let transaction = self.database.begin_write().map_err(|error| self.error(error))?;
        let promised = {
            let mut table = transaction.open_table(LOGS).map_err(|error| self.error(error))?;
            let before = match table.get(origin).map_err(|error| self.error(error))? {
                Some(row) => Some(
                    Promise::decode(row.value())
                        .ok_or_else(|| self.damaged(format!("the record of {origin} does not decode")))?,
                ),
                None => None,
            };
            let checkpoint = match judge(before.map(Promise::recorded)) {
                Ok(checkpoint) => checkpoint,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let time_secs = before.map_or(0, |before| before.time_secs).max(clock::now().as_secs());
            let promise = Promise { size: checkpoint.size, time_secs, root: checkpoint.root };
            table.insert(origin, promise.encode().as_slice()).map_err(|error| self.error(error))?;
            (checkpoint, time_secs)
        };
        transaction.commit().map_err(|error| self.error(error))?;
        Ok(Ok(promised))
    }
}
