//! Records in the ledger: read and written many at a time.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::{Stream, StreamExt as _, TryStreamExt as _};
use quorate_client::{
    CertifiedCheckpoint, Committed, Hash, LogIndex, Precondition, PutOptions, Read, Revision, Transaction,
    TreeSize, Value,
};

use super::{Artifact, Kind, Record, Status, git, receipt_file, save_receipts};
use crate::error::CliError;
use crate::files::create_directory;
use crate::output::{json, text};
use crate::session::Session;

/// Most artifacts in a transaction, or in a read.
const BATCH: usize = 500;
/// Most bytes of records in a transaction, unless a single record has more.
const BATCH_BYTES: usize = 1 << 20;
/// Transactions, or reads, in flight at a time.
const IN_FLIGHT: usize = 4;

/// What the ledger holds about each artifact now.
pub(crate) async fn read_records(
    session: &Session,
    artifacts: &[Artifact],
) -> Result<Vec<Read<Option<Value>>>, CliError> {
    let bar = session.output.progress_bar("reading", artifacts.len());
    let batches: Vec<Vec<String>> =
        artifacts.chunks(BATCH).map(|batch| batch.iter().map(Artifact::key).collect()).collect();
    let read = async |keys: Vec<String>| {
        let read = session.ledger.get_many(&keys, session.read_options(None)).await?;
        bar.inc(u64::try_from(keys.len()).unwrap_or(0));
        if read.len() != keys.len() {
            let message = format!("asked for {} keys, and got {} answers", keys.len(), read.len());
            return Err(CliError::other(message));
        }
        Ok(read)
    };
    let reads = futures::stream::iter(batches).map(read).buffered(IN_FLIGHT).try_collect::<Vec<_>>().await;
    bar.finish_and_clear();
    Ok(reads?.concat())
}

/// The key and the record of `immudb_wrapper` about a commit, if that counts in the place of the commit's `own`: there is no
/// other, or the Python package wrote both and this one is no longer trusted. Only with a `repository` is the history walked.
pub(crate) async fn wrapper_record(
    session: &Session,
    commit: &Artifact,
    own: &Read<Option<Value>>,
    repository: Option<&Path>,
) -> Result<Option<(Hash, Read<Option<Value>>)>, CliError> {
    if commit.kind != Kind::Git {
        return Ok(None);
    }
    let trusted =
        |key: Hash, read| Record::of_read(key, read).filter(|record| record.status == Status::Trusted);
    let key = match own.written {
        None => repository.and_then(|repository| git::key_of_wrapper(repository, commit)),
        Some(_) => trusted(commit.sha256, own)
            .and_then(|own| Hash::from_hex(own.metadata.get("git.record")?.as_str()?).ok()),
    };
    let Some(key) = key else {
        return Ok(None);
    };
    let read = session.ledger.get(key.to_string(), session.read_options(None)).await?;
    let counts = read.written.is_some() && (own.written.is_none() || trusted(key, &read).is_none());
    Ok(counts.then_some((key, read)))
}

/// A record to be written.
pub(crate) struct NewRecord {
    artifact: Artifact,
    value: Vec<u8>,
    /// What must hold for it to be written.
    precondition: Option<Precondition>,
}

impl NewRecord {
    pub(crate) fn new(
        artifact: Artifact,
        record: &Record,
        precondition: Option<Precondition>,
    ) -> Result<Self, CliError> {
        let value = record.to_bytes().map_err(|error| {
            CliError::other(format!("the record of {} cannot be written as JSON: {error}", artifact.name))
        })?;
        Ok(Self { artifact, value, precondition })
    }
}

/// What was written.
#[derive(Default)]
pub(crate) struct Recorded {
    /// Index and revision by artifact.
    places: BTreeMap<Hash, (LogIndex, Revision)>,
    pub(crate) transactions: usize,
    /// The largest size, and its checkpoint.
    pub(crate) size: TreeSize,
    pub(crate) checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

/// Writes all records. Stops at the first error, which then says how many are certainly written.
pub(crate) async fn write_records(
    session: &Session,
    records: Vec<NewRecord>,
    receipt_dir: Option<&Path>,
    what: &'static str,
) -> Result<Recorded, CliError> {
    if let Some(directory) = receipt_dir {
        create_directory(directory)?;
    }
    let all = records.len();
    let bar = session.output.progress_bar(what, all);
    let mut recorded = Recorded::default();
    let mut answers = std::pin::pin!(commits(session, records));
    while let Some((batch, answer)) = answers.next().await {
        let noted = match answer {
            Ok(committed) => recorded.add(&batch, committed, receipt_dir).await,
            Err(error) => Err(error.into()),
        };
        if let Err(error) = noted {
            bar.finish_and_clear();
            return Err(partly(error, recorded.places.len(), all));
        }
        bar.inc(u64::try_from(batch.len()).unwrap_or(0));
    }
    bar.finish_and_clear();
    Ok(recorded)
}

/// The transactions with their answers, in order.
fn commits(
    session: &Session,
    records: Vec<NewRecord>,
) -> impl Stream<Item = (Vec<Artifact>, Result<Committed, quorate_client::Error>)> {
    let commit = async |batch: Vec<NewRecord>| {
        let mut transaction = Transaction::new();
        let mut artifacts = Vec::with_capacity(batch.len());
        for record in batch {
            let options = PutOptions::new().content_type(Record::CONTENT_TYPE);
            transaction = transaction.put_with(record.artifact.key(), record.value, options);
            if let Some(precondition) = record.precondition {
                transaction = transaction.precondition(precondition);
            }
            artifacts.push(record.artifact);
        }
        (artifacts, session.ledger.commit(transaction).await)
    };
    futures::stream::iter(batches(records)).map(commit).buffered(IN_FLIGHT)
}

/// Splits the records, in their order, by number and bytes.
fn batches(records: Vec<NewRecord>) -> Vec<Vec<NewRecord>> {
    let mut batches: Vec<Vec<NewRecord>> = Vec::new();
    let mut bytes = 0;
    for record in records {
        let full = |batch: &Vec<NewRecord>| batch.len() == BATCH || bytes + record.value.len() > BATCH_BYTES;
        match batches.last_mut().filter(|batch| !full(batch)) {
            Some(batch) => {
                bytes += record.value.len();
                batch.push(record);
            }
            None => {
                bytes = record.value.len();
                batches.push(vec![record]);
            }
        }
    }
    batches
}

impl Recorded {
    /// Adds what a transaction wrote, and saves its receipts.
    async fn add(
        &mut self,
        batch: &[Artifact],
        committed: Committed,
        receipt_dir: Option<&Path>,
    ) -> Result<(), CliError> {
        for (artifact, revision) in batch.iter().zip(&committed.revisions) {
            self.places.insert(artifact.sha256, (committed.index, *revision));
        }
        self.transactions += 1;
        self.size = self.size.max(committed.size);
        let receipt = receipt_dir.and_then(|_| committed.receipt());
        let newer = |old: &Arc<CertifiedCheckpoint>| old.checkpoint().size < committed.size;
        if self.checkpoint.as_ref().is_none_or(newer) {
            self.checkpoint = committed.checkpoint;
        }
        let (Some(directory), Some(receipt)) = (receipt_dir, receipt) else {
            return Ok(());
        };
        let directory: PathBuf = directory.to_owned();
        let keys: Vec<String> = batch.iter().map(Artifact::key).collect();
        let work = tokio::task::spawn_blocking(move || save_receipts(&directory, &receipt, &keys));
        let saved =
            work.await.map_err(|error| CliError::other(format!("saving receipts failed: {error}")))??;
        if saved < batch.len() {
            return Err(CliError::other(format!("only {saved} of {} receipts were saved", batch.len())));
        }
        Ok(())
    }

    /// The documents of the artifacts, in the order in which they were named.
    pub(crate) fn documents(
        &self,
        all: &[Artifact],
        status: Status,
        signer: &str,
        receipt_dir: Option<&Path>,
    ) -> Vec<json::Artifact> {
        let document = |artifact: &Artifact| {
            let place = self.places.get(&artifact.sha256);
            json::Artifact {
                name: artifact.name.clone(),
                artifact: artifact.kind.word(),
                sha256: artifact.key(),
                status: status.word(),
                claimed_signer: Some(signer.to_owned()).filter(|signer| !signer.is_empty()),
                index: place.map(|(index, _)| index.to_string()),
                revision: place.map(|(_, revision)| revision.to_string()),
                receipt: receipt_dir.map(|dir| receipt_file(dir, &artifact.key()).display().to_string()),
            }
        };
        all.iter().map(document).collect()
    }
}

fn partly(error: CliError, done: usize, all: usize) -> CliError {
    CliError::Partly {
        done: format!("{} of {} are certainly recorded", text::thousands(done), text::count(all, "artifact")),
        next: "run the same command again once the cause is gone; artifacts that are already recorded get one more record, \
               which does no harm"
            .to_owned(),
        source: Box::new(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(bytes: usize) -> NewRecord {
        let artifact = Artifact {
            name: String::new(),
            kind: Kind::Hash,
            size: 0,
            sha256: Hash::ZERO,
            metadata: BTreeMap::new(),
        };
        NewRecord { artifact, value: vec![0; bytes], precondition: None }
    }

    #[test]
    fn batches_are_bounded_by_number_and_by_bytes() {
        let sizes = |records: Vec<NewRecord>| batches(records).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(sizes((0..1_001).map(|_| record(10)).collect()), [500, 500, 1]);
        assert_eq!(
            sizes(vec![record(BATCH_BYTES + 1), record(1), record(BATCH_BYTES), record(1)]),
            [1, 1, 1, 1]
        );
        assert_eq!(sizes(vec![record(BATCH_BYTES / 2), record(BATCH_BYTES / 2), record(1)]), [2, 1]);
        assert!(sizes(Vec::new()).is_empty());
    }
}
