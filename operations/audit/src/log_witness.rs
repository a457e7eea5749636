//! A witness for logs that are not recomputed: it vouches that each of them only grows (c2sp.org/tlog-witness).
//!
//! Contract: the file `witness.db` holds what was last cosigned for each origin. One transaction compares a
//! submission with it and replaces it, and is on disk before the cosignature is handed out. So of two
//! simultaneous submissions the second is judged against the first, and even after a crash no smaller size and
//! no other root is ever signed.

use std::path::Path;

use quorate_base::time::clock;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::key::CosignerKey;
use quorate_core::policy::Policy;
use redb::{ReadableTable as _, TableDefinition};

use crate::store::{Promise, Store, StoreError};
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
    /// What was last cosigned for each origin.
    store: Store,
}

impl LogWitness {
    /// Opens or creates the file in a directory. Only the logs of the policy matter.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn open(directory: &Path, key: CosignerKey, logs: Policy) -> Result<Self, StoreError> {
        Ok(Self { key, logs, store: Store::without_tables(&directory.join("witness.db"), CACHE)? })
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
        let (checkpoint, time) = match self.replace(submission.origin(), judge)? {
            Ok(promised) => promised,
            Err(refusal) => return Ok(Answer::Refused(refusal)),
        };
        let line = signature_line(&self.key, checkpoint, time);
        line.map(Answer::Cosigned).map_err(|error| self.store.unknown_promises(error))
    }

    /// Judges a submission against the record of its origin, and replaces the record if it passes. Gives the
    /// checkpoint and the time to sign it with; both are on disk then.
    fn replace(
        &self,
        origin: &str,
        judge: impl FnOnce(Option<Recorded>) -> Result<Checkpoint, Refusal>,
    ) -> Result<Result<(Checkpoint, u64), Refusal>, StoreError> {
        // One at a time: the next waits here until this one is on disk.
        let transaction = self.store.begin()?;
        let promised = {
            let mut table = transaction.open_table(LOGS).map_err(|error| self.store.error(error))?;
            let before = match table.get(origin).map_err(|error| self.store.error(error))? {
                Some(row) => Some(Promise::decode(row.value()).ok_or_else(|| {
                    self.store.unknown_promises(format!("the record of {origin} does not decode"))
                })?),
                None => None,
            };
            let checkpoint = match judge(before.map(Promise::recorded)) {
                Ok(checkpoint) => checkpoint,
                Err(refusal) => return Ok(Err(refusal)),
            };
            let time_secs = before.map_or(0, |before| before.time_secs).max(clock::now().as_secs());
            let promise = Promise { size: checkpoint.size, time_secs, root: checkpoint.root };
            table.insert(origin, promise.encode().as_slice()).map_err(|error| self.store.error(error))?;
            (checkpoint, time_secs)
        };
        transaction.commit().map_err(|error| self.store.error(error))?;
        Ok(Ok(promised))
    }
}
