//! The [`Notary`] type, and the reads that its operations share.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Hash, Ledger, Read, ReadOptions, Value};

use crate::artifact::{Artifact, Kind};
use crate::error::Error;
use crate::observer::{Observer, Progress, Stage};
use crate::record::Record;
use crate::source::{blocking, key_of_wrapper};
use crate::verdict::Verdict;
use crate::wrapper;

/// Most artifacts in a transaction, or in a read.
pub(super) const BATCH: usize = 500;
/// Transactions, or reads, in flight at a time.
pub(super) const IN_FLIGHT: usize = 4;

/// Notarizes and authenticates artifacts in one ledger. Cloning is cheap.
#[derive(Clone)]
pub struct Notary {
    pub(super) ledger: Ledger,
    pub(super) read_options: ReadOptions,
    pub(super) observer: Arc<dyn Observer>,
}

impl Notary {
    /// Creates a notary that verifies every read.
    pub fn new(ledger: Ledger) -> Self {
        Self { ledger, read_options: ReadOptions::new(), observer: Arc::new(()) }
    }

    /// Sets the options for reading records and SBOMs. A verdict is only as fresh and as well proven as these reads.
    /// [`Notary::list`] ignores the options.
    #[must_use]
    pub fn with_read_options(self, read_options: ReadOptions) -> Self {
        Self { read_options, ..self }
    }

    /// Reports progress and notices to `observer`.
    #[must_use]
    pub fn with_observer(self, observer: impl Observer + 'static) -> Self {
        Self { observer: Arc::new(observer), ..self }
    }

    /// What the ledger holds about each artifact now.
    pub(super) async fn read_records(
        &self,
        artifacts: &[Artifact],
    ) -> Result<Vec<Read<Option<Value>>>, Error> {
        let progress = Progress::start(&*self.observer, Stage::Reading, artifacts.len());
        let batches: Vec<_> =
            artifacts.chunks(BATCH).map(|batch| self.read_batch(batch, &progress)).collect();
        futures::stream::iter(batches).buffered(IN_FLIGHT).try_concat().await
    }

    async fn read_batch(
        &self,
        batch: &[Artifact],
        progress: &Progress<'_>,
    ) -> Result<Vec<Read<Option<Value>>>, Error> {
        let keys: Vec<String> = batch.iter().map(Artifact::key).collect();
        let reads = self.ledger.get_many(&keys, self.read_options).await?;
        progress.advance(keys.len());
        if reads.len() != keys.len() {
            return Err(Error::Internal(format!(
                "asked for {} keys, and got {} answers",
                keys.len(),
                reads.len()
            )));
        }
        Ok(reads)
    }

    /// The key and the record of `immudb_wrapper` about a commit, if that counts in the place of the commit's `own`: there is no
    /// other, or the Python package wrote both and this one is no longer trusted. Only with a `repository` is the history walked.
    pub(super) async fn wrapper_record(
        &self,
        commit: &Artifact,
        own: &Read<Option<Value>>,
        repository: Option<&Path>,
    ) -> Result<Option<(Hash, Read<Option<Value>>)>, Error> {
        if commit.kind != Kind::Git {
            return Ok(None);
        }
        let key = match repository {
            Some(repository) if own.written.is_none() => {
                let (repository, commit) = (repository.to_owned(), commit.clone());
                blocking("hashing", move || Ok(key_of_wrapper(&repository, &commit))).await?
            }
            _ => record_in(commit.key().as_bytes(), own).as_ref().and_then(wrapper::link),
        };
        let Some(key) = key else {
            return Ok(None);
        };
        let read = self.ledger.get(key.to_string(), self.read_options).await?;
        let verdict = Verdict::of(key.to_string().as_bytes(), bytes_in(&read));
        let counts = match own.written {
            None => read.written.is_some(),
            Some(_) => wrapper::overrules(verdict, read.written.is_some()),
        };
        Ok(counts.then_some((key, read)))
    }
}

impl fmt::Debug for Notary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Notary").field("ledger", &self.ledger).finish_non_exhaustive()
    }
}

pub(super) fn bytes_in(read: &Read<Option<Value>>) -> Option<&[u8]> {
    read.value.as_ref().map(|value| &*value.value)
}

pub(super) fn record_in(key: &[u8], read: &Read<Option<Value>>) -> Option<Record> {
    Record::read(key, bytes_in(read)?)
}
