//! Writes records in batches. Each transaction holds records together with their alias entries; the operation as a whole is
//! not atomic.
//!
//! A transaction commits only if its keys are unchanged since they were read. Otherwise they are read again, so a concurrent
//! untrust is never overwritten unnoticed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::StreamExt as _;
use quorate_client::files::create_public_directory;
use quorate_client::{
    CertifiedCheckpoint, Committed, Error as ClientError, Hash, LogIndex, Micros, Revision, TreeSize,
};
use quorate_verdict::rule::{AdvisoryRange, Slot};
use quorate_verdict::{Artifact, Identity, Kind, Status};

use super::allowance::in_parts;
use super::attempt::{Done, Mode};
use super::change::{Change, Draft};
use super::handle::{BATCH, IN_FLIGHT, Notary};
use super::lookup::Lookup;
use super::receipts::save_receipts;
use super::replay::transaction_key;
use crate::error::{AdvisoryError, Error};
use crate::observer::{Notice, Progress, Stage};
use crate::source::{Artifacts, blocking};

/// One of the conflicting writers succeeds in each round, so this is also the number of them that can be served at once.
const MAX_CONFLICTS: usize = 256;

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
    /// The time of the last transaction.
    pub time: Option<Micros>,
    /// The checkpoint that proves the last transaction.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// The version ranges that were written. Their artifacts have no record.
    pub ranges: Vec<AdvisoryRange>,
    /// How many of the transactions an earlier attempt had committed.
    known: usize,
    pub(super) places: BTreeMap<Hash, (LogIndex, Revision)>,
}

/// What an operation writes, and how.
pub(super) struct Operation<'a> {
    pub(super) change: Change<'a>,
    pub(super) receipt_dir: Option<&'a Path>,
    /// Each transaction gets a key that is derived from it.
    pub(super) idempotency_key: Option<&'a [u8]>,
}

impl<'a> From<Change<'a>> for Operation<'a> {
    fn from(change: Change<'a>) -> Self {
        Self { change, receipt_dir: None, idempotency_key: None }
    }
}

impl Notary {
    /// Applies a change to all artifacts. Stops at the first error, which then says how many are certainly written.
    pub(super) async fn write(
        &self,
        artifacts: Artifacts,
        operation: Operation<'_>,
    ) -> Result<Recorded, Error> {
        let (all, status) = (artifacts.distinct().to_vec(), operation.change.status());
        match (self.admit(&all, &operation.change).await, operation.idempotency_key) {
            // A repetition lifts nothing. Each attempt checks again before it writes.
            (Err(Error::RetrustRequired { .. }), Some(key)) if self.committed_with(key).await?.is_some() => {}
            (result, _) => result?,
        }
        let marks_indexed = self.index_withdrawals(&operation.change).await?;
        if let Some(directory) = operation.receipt_dir {
            create_public_directory(directory)?;
        }
        let progress = Progress::start(&*self.observer, Stage::Writing(status), all.len());
        let (mut recorded, mut kept) = (Recorded::new(artifacts, status), BTreeSet::new());
        let batches: Vec<_> = all
            .chunks(BATCH)
            .enumerate()
            .map(|(number, batch)| {
                self.write_batch(batch, number * BATCH, &operation, marks_indexed && number == 0)
            })
            .collect();
        let mut batches = futures::stream::iter(batches).buffered(IN_FLIGHT);
        while let Some((done, mut result)) = batches.next().await {
            for (draft, committed) in done {
                progress.advance(draft.artifacts);
                if let Some(committed) = committed {
                    result = result.and(recorded.add(&draft, committed, operation.receipt_dir).await);
                }
                kept.extend(draft.kept);
                draft
                    .notices
                    .into_iter()
                    .for_each(|notice| recorded.artifacts.notify(&*self.observer, notice));
            }
            result.map_err(|error| Error::Incomplete {
                recorded: recorded.places.len(),
                total: all.len() - kept.len(),
                source: Box::new(error),
            })?;
        }
        if !kept.is_empty() {
            recorded.artifacts.notify(&*self.observer, Notice::ComponentsKept(kept.len()));
        }
        recorded.artifacts.remove(&kept);
        Ok(recorded)
    }

    /// Refuses to trust a version range, and to lift anything by accident, before anything is written.
    pub(super) async fn admit(&self, artifacts: &[Artifact], change: &Change<'_>) -> Result<(), Error> {
        if change.status() == Status::Trusted
            && let Some(range) = artifacts.iter().find(|it| is_range(it))
        {
            return Err(AdvisoryError::RangeNotTrustable(range.name.clone()).into());
        }
        if change.can_lift() && !change.retrusts() {
            let is_routine = change.is_routine();
            let judge = |part| async move {
                Lookup::new(&self.bounded(part)).shallow_if(is_routine).judge(part).await
            };
            let judgements = in_parts(artifacts, judge).await?;
            change.refuse_lifts(artifacts, &judgements)?;
        }
        Ok(())
    }

    /// Writes the alias entries that the withdrawals of earlier releases lack. Returns whether the ledger must be marked as indexed.
    async fn index_withdrawals(&self, change: &Change<'_>) -> Result<bool, Error> {
        if matches!(change, Change::Index { .. }) {
            return Ok(false);
        }
        let Some(withdrawn) = self.unindexed_withdrawals().await? else { return Ok(false) };
        for batch in withdrawn.chunks(BATCH) {
            self.write_batch(batch, 0, &Change::Index { seals: false }.into(), false).await.1?;
        }
        Ok(true)
    }

    /// Returns the transactions that were committed even if a later one fails. `position` is that of the batch in the operation.
    async fn write_batch(
        &self,
        mut artifacts: &[Artifact],
        mut position: usize,
        operation: &Operation<'_>,
        marks_indexed: bool,
    ) -> (Vec<Done>, Result<(), Error>) {
        let mut done = Vec::new();
        let mut conflicts = 0;
        let mut only_amends = false;
        while !artifacts.is_empty() {
            // An untrust only amends, so it cannot undo a concurrent write, and no other writer may hold it up.
            let is_unconditional = conflicts == MAX_CONFLICTS && !operation.change.can_lift();
            let key = operation.idempotency_key.map(|key| transaction_key(key, position));
            let mode = Mode {
                marks_indexed: marks_indexed && done.is_empty(),
                only_amends,
                is_unconditional,
                idempotency_key: key.as_deref(),
            };
            match self.attempt(artifacts, &operation.change, mode).await {
                Ok((draft, committed)) => {
                    artifacts = &artifacts[draft.artifacts..];
                    position += draft.artifacts;
                    done.push((draft, committed));
                }
                Err(Error::Client(error))
                    if !only_amends
                        && (error.needs_amendment()
                            || error.needs_signature()
                            || (error.is_sealed() && operation.change.retrusts())) =>
                {
                    only_amends = true;
                }
                Err(Error::Client(ClientError::Rejected(rejection))) if rejection.precondition.is_some() => {
                    conflicts += 1;
                    if conflicts > MAX_CONFLICTS {
                        return (done, Err(ClientError::Rejected(rejection).into()));
                    }
                }
                Err(error) => return (done, Err(error)),
            }
        }
        (done, Ok(()))
    }
}

fn is_range(artifact: &Artifact) -> bool {
    let (Kind::Package, Identity::Package(package)) = (artifact.kind, artifact.identity()) else {
        return false;
    };
    package.is_range()
}

impl Recorded {
    fn new(artifacts: Artifacts, status: Status) -> Self {
        let (size, places) = (TreeSize::default(), BTreeMap::new());
        Self {
            artifacts,
            status,
            transactions: 0,
            size,
            time: None,
            checkpoint: None,
            ranges: Vec::new(),
            known: 0,
            places,
        }
    }

    /// Adds what a transaction wrote, and saves its receipts.
    async fn add(
        &mut self,
        draft: &Draft,
        committed: Committed,
        receipt_dir: Option<&Path>,
    ) -> Result<(), Error> {
        let mut keys = Vec::new();
        for (slot, revision) in draft.writes.keys().zip(&committed.revisions) {
            if let Slot::Record(sha256) = slot {
                self.places.insert(*sha256, (committed.index, *revision));
                keys.push(sha256.to_string());
            }
        }
        let receipt = receipt_dir.and_then(|_| committed.receipt());
        self.add_transaction(committed);
        let (Some(directory), Some(receipt)) = (receipt_dir, receipt) else {
            return Ok(());
        };
        let (directory, expected): (PathBuf, _) = (directory.to_owned(), keys.len());
        let saved = blocking("saving receipts", move || save_receipts(&directory, &receipt, &keys)).await?;
        if saved < expected {
            return Err(Error::Internal(format!("only {saved} of {expected} receipts were saved")));
        }
        Ok(())
    }

    pub(super) fn add_transaction(&mut self, committed: Committed) {
        self.transactions += 1;
        self.known += usize::from(committed.known);
        self.size = self.size.max(committed.size);
        self.time = self.time.max(Some(committed.time));
        if self.checkpoint.as_ref().is_none_or(|old| old.checkpoint().size < committed.size) {
            self.checkpoint = committed.checkpoint;
        }
    }

    /// Whether an earlier attempt with the same idempotency key had committed everything. The status may have changed since.
    pub const fn is_replay(&self) -> bool {
        self.transactions > 0 && self.known == self.transactions
    }

    /// The log index and revision of the record that was written for an artifact.
    pub fn position(&self, artifact: &Artifact) -> Option<(LogIndex, Revision)> {
        self.places.get(&artifact.sha256).copied()
    }
}
