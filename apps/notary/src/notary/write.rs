//! Writes records in batches. Each batch is one transaction; the operation as a whole is not atomic.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::StreamExt as _;
use quorate_client::files::create_directory;
use quorate_client::{
    CertifiedCheckpoint, Committed, Hash, LogIndex, Precondition, PutOptions, Revision, Transaction, TreeSize,
};

use super::handle::{BATCH, IN_FLIGHT, Notary};
use super::receipts::save_receipts;
use crate::artifact::Artifact;
use crate::error::Error;
use crate::observer::{Progress, Stage};
use crate::record::{Record, Status};
use crate::source::{Artifacts, blocking};

/// Most bytes of records in a transaction, unless a single record has more.
const BATCH_BYTES: usize = 1 << 20;

/// A record to be written.
pub(super) struct NewRecord {
    pub(super) sha256: Hash,
    pub(super) value: Vec<u8>,
    /// What must hold for it to be written.
    pub(super) precondition: Option<Precondition>,
}

/// The result of recording a status.
#[derive(Debug, Clone)]
pub struct Recorded {
    /// The artifacts that received a record, with all notices. Components that kept their record are omitted.
    pub artifacts: Artifacts,
    /// The status that was recorded.
    pub status: Status,
    /// The number of transactions that were committed.
    pub transactions: usize,
    /// The size of the ledger after the last transaction; 0 if nothing was written.
    pub size: TreeSize,
    /// The checkpoint that proves the last transaction.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
    places: BTreeMap<Hash, (LogIndex, Revision)>,
}

impl Notary {
    /// Writes all records. Stops at the first error, which then says how many are certainly written.
    pub(super) async fn write_records(
        &self,
        artifacts: Artifacts,
        status: Status,
        records: Vec<NewRecord>,
        receipt_dir: Option<&Path>,
    ) -> Result<Recorded, Error> {
        if let Some(directory) = receipt_dir {
            create_directory(directory)?;
        }
        let total = records.len();
        let progress = Progress::start(&*self.observer, Stage::Writing(status), total);
        let mut recorded = Recorded {
            artifacts,
            status,
            transactions: 0,
            size: TreeSize::default(),
            checkpoint: None,
            places: BTreeMap::new(),
        };
        let commits = futures::stream::iter(batches(records)).map(|batch| self.commit(batch));
        let mut results = commits.buffered(IN_FLIGHT);
        while let Some((batch, result)) = results.next().await {
            let added = match result {
                Ok(committed) => recorded.add(&batch, committed, receipt_dir).await,
                Err(error) => Err(error.into()),
            };
            added.map_err(|error| Error::Incomplete {
                recorded: recorded.places.len(),
                total,
                source: Box::new(error),
            })?;
            progress.advance(batch.len());
        }
        Ok(recorded)
    }

    async fn commit(&self, batch: Vec<NewRecord>) -> (Vec<Hash>, Result<Committed, quorate_client::Error>) {
        let digests = batch.iter().map(|record| record.sha256).collect();
        let mut transaction = Transaction::new();
        for record in batch {
            let options = PutOptions::new().content_type(Record::CONTENT_TYPE);
            transaction = transaction.put_with(record.sha256.to_string(), record.value, options);
            if let Some(precondition) = record.precondition {
                transaction = transaction.precondition(precondition);
            }
        }
        (digests, self.ledger.commit(transaction).await)
    }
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
        batch: &[Hash],
        committed: Committed,
        receipt_dir: Option<&Path>,
    ) -> Result<(), Error> {
        for (sha256, revision) in batch.iter().zip(&committed.revisions) {
            self.places.insert(*sha256, (committed.index, *revision));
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
        let keys: Vec<String> = batch.iter().map(Hash::to_string).collect();
        let saved = blocking("saving receipts", move || save_receipts(&directory, &receipt, &keys)).await?;
        if saved < batch.len() {
            return Err(Error::Internal(format!("only {saved} of {} receipts were saved", batch.len())));
        }
        Ok(())
    }

    /// The log index and revision of the record that was written for an artifact.
    pub fn position(&self, artifact: &Artifact) -> Option<(LogIndex, Revision)> {
        self.places.get(&artifact.sha256).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(bytes: usize) -> NewRecord {
        NewRecord { sha256: Hash::ZERO, value: vec![0; bytes], precondition: None }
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
