//! Lists the records about artifacts in a span of time.
//!
//! Contract: they are read from the log, whose leaves are proven to have no gaps, so none can be withheld. The times of a log
//! never fall, so the ends of the span are found by bisection, and the work grows with the span and not with the ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use futures::TryStreamExt as _;
use quorate_client::{
    CertifiedCheckpoint, Hash, Ledger, LogIndex, LogRecord, Micros, ReadOptions, Revision, TransactionRecord,
};
use quorate_verdict::{Artifact, GatePolicy, Record, Review, Status, Support, Verdict, evaluate};

use super::allowance::Parts;
use super::authenticate::awaits_acceptance;
use super::handle::Notary;
use crate::error::Error;

/// The log can only be read forwards, so it is read in windows. They grow up to this many leaves...
const MAX_WINDOW: u64 = 1_024;
/// ...while they hold fewer records than this; so many keys are read at once, too.
const BATCH: usize = 500;
/// The artifacts of a batch are examined with about this many distinct SBOMs at a time.
const SBOMS_IN_MEMORY: usize = 16;
/// The most artifacts whose verdicts are kept for later pages.
const MAX_REPEATED: usize = 100_000;

/// Selects the records for [`Notary::list`]. The default selects all of them, newest first.
#[derive(Debug, Clone, Default)]
pub struct Filter {
    /// Only records written at or after this time.
    pub since: Option<Micros>,
    /// Only records written before this time.
    pub until: Option<Micros>,
    /// Only the latest record of each artifact.
    pub latest: bool,
    /// Only artifacts that currently have this status.
    pub status: Option<Status>,
    /// Only records whose name contains this text.
    pub name: Option<String>,
    /// Only records that claim this signer.
    pub signer: Option<String>,
    /// Only records that this principal wrote.
    pub author: Option<String>,
    /// Only records that have all of this metadata.
    pub attributes: Vec<(String, String)>,
    /// Starts with the oldest record.
    pub oldest_first: bool,
}

/// A record in the log, and the current state of its artifact.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ListedRecord {
    /// The record as it was written.
    pub record: Record,
    /// The log index of its transaction.
    pub index: LogIndex,
    /// The revision of the key that it created.
    pub revision: Revision,
    /// The time of its transaction.
    pub time: Micros,
    /// The principal that wrote it.
    pub author: Option<String>,
    /// The current verdict for the artifact under the default policy.
    pub current: Verdict,
    /// Whether this record is the current value.
    pub latest: bool,
}

/// A listing in progress.
#[derive(Debug)]
pub struct Records {
    notary: Notary,
    filter: Filter,
    checkpoint: Arc<CertifiedCheckpoint>,
    /// The log indexes that are still to be read.
    span: Range<u64>,
    leaves: u64,
    is_restore_pending: bool,
    /// What is known about the artifacts that have several records, so that the history of each is read once.
    repeated: BTreeMap<Hash, Present>,
}

/// The verdict for an artifact, and the transaction of its record if that is the current value.
type Present = (Verdict, Option<LogIndex>);

impl Notary {
    /// Starts a listing that is proven complete up to the current checkpoint.
    pub async fn list(&self, filter: Filter) -> Result<Records, Error> {
        let ledger = self.ledger.for_verdicts();
        let checkpoint = ledger.current_checkpoint(ReadOptions::new()).await?;
        let mut span = 0..checkpoint.checkpoint().size.get();
        if let Some(since) = filter.since {
            span.start = first_leaf_from(&ledger, since, span.clone()).await?;
        }
        if let Some(until) = filter.until {
            span.end = first_leaf_from(&ledger, until, span.clone()).await?;
        }
        let notary = self.for_verdicts().with_read_options(ReadOptions::new());
        let is_restore_pending = awaits_acceptance(ledger.client()).await?;
        Ok(Records {
            notary,
            filter,
            checkpoint,
            span,
            leaves: 16,
            is_restore_pending,
            repeated: BTreeMap::new(),
        })
    }
}

/// The first log index in a span whose leaf is not older than this; the end of the span if there is none.
async fn first_leaf_from(ledger: &Ledger, wanted: Micros, mut span: Range<u64>) -> Result<u64, Error> {
    while !span.is_empty() {
        let middle = span.start.midpoint(span.end);
        let mut leaf = ledger.transactions(LogIndex::new(middle), Some(LogIndex::new(middle + 1)), false);
        let time = match leaf.try_next().await? {
            Some(LogRecord::Transaction(transaction)) => transaction.time,
            Some(LogRecord::Commit(commit)) => commit.leaf.time,
            _ => {
                return Err(Error::UnknownLeaf(LogIndex::new(middle)));
            }
        };
        span = if time < wanted { middle + 1..span.end } else { span.start..middle };
    }
    Ok(span.start)
}

impl Records {
    /// The checkpoint at which the listing ends.
    pub fn checkpoint(&self) -> &CertifiedCheckpoint {
        &self.checkpoint
    }

    /// Returns the next records, or `None` at the end. A page may be empty. After an error, the next call retries the same page.
    pub async fn next_page(&mut self) -> Result<Option<Vec<ListedRecord>>, Error> {
        let (ledger, filter) = (&self.notary.ledger, &self.filter);
        let Range { start, end } = self.span;
        let leaves = self.leaves.min(end - start);
        if leaves == 0 {
            return Ok(None);
        }
        let first = if filter.oldest_first { start } else { end - leaves };
        let mut log = ledger.transactions(LogIndex::new(first), Some(LogIndex::new(first + leaves)), true);
        let mut rows = Vec::new();
        while let Some(leaf) = log.try_next().await? {
            if let LogRecord::Transaction(transaction) = leaf {
                rows.extend(filter.rows_of(&transaction));
            }
        }
        for batch in rows.chunks_mut(BATCH) {
            self.add_present(batch).await?;
        }
        let filter = &self.filter;
        self.span = if filter.oldest_first { start + leaves..end } else { start..first };
        self.leaves = if rows.len() < BATCH { MAX_WINDOW.min(leaves * 2) } else { leaves.div_ceil(2) };
        rows.retain(|row| {
            (row.latest || !filter.latest)
                && filter.status.is_none_or(|status| row.current == Verdict::from(status))
        });
        if !filter.oldest_first {
            rows.reverse();
        }
        Ok(Some(rows))
    }

    /// Fills in what the ledger says about these artifacts now.
    async fn add_present(&mut self, rows: &mut [ListedRecord]) -> Result<(), Error> {
        let key_of = |row: &ListedRecord| Hash::from_hex(&row.record.hash).ok();
        let keys: BTreeSet<_> =
            rows.iter().filter_map(key_of).filter(|it| !self.repeated.contains_key(it)).collect();
        let artifacts: Vec<_> = keys.into_iter().map(Artifact::from_hash).collect();
        let mut present = BTreeMap::new();
        let mut parts = Parts::new(artifacts.len());
        while let Some(part) = parts.next_part().filter(|part| !part.is_empty()) {
            match self.read_present(&artifacts[part.clone()]).await {
                Err(Error::TooLarge { .. }) if parts.split() => {}
                Err(Error::TooLarge { .. }) => {
                    let artifact = &artifacts[part.start];
                    let read = self.notary.ledger.get(artifact.key(), ReadOptions::new()).await?;
                    present.insert(artifact.sha256, (Verdict::Invalid, read.value.map(|value| value.index)));
                }
                read => present.extend(read?),
            }
        }
        for row in rows {
            let Some(key) = key_of(row) else { continue };
            let Some(&(verdict, index)) = present.get(&key).or_else(|| self.repeated.get(&key)) else {
                continue;
            };
            (row.current, row.latest) = (verdict, index == Some(row.index));
            if (!row.latest || row.revision > Revision::FIRST) && self.repeated.len() < MAX_REPEATED {
                self.repeated.insert(key, (verdict, index));
            }
        }
        Ok(())
    }

    async fn read_present(&self, artifacts: &[Artifact]) -> Result<Vec<(Hash, Present)>, Error> {
        let mut lookup = self.notary.lookup(artifacts).quiet();
        let mut reviews = lookup.review(artifacts).await?;
        reviews.sort_by(|one, other| one.background.sbom.cmp(&other.background.sbom));
        let by_sbom: Vec<_> =
            reviews.chunk_by(|one, other| one.background.sbom == other.background.sbom).collect();
        let mut present = Vec::new();
        for group in by_sbom.chunks(SBOMS_IN_MEMORY) {
            for profile in lookup.examine(&group.concat()).await? {
                let mut decision = evaluate(&GatePolicy::default(), &profile, &Support::default());
                if self.is_restore_pending {
                    decision.await_acceptance();
                }
                let Review { artifact, own, .. } = &profile.review;
                present.push((artifact.sha256, (decision.verdict(), own.value_sha256.and(own.decided_at))));
            }
            lookup.forget_files();
        }
        Ok(present)
    }
}

impl Filter {
    fn rows_of(&self, transaction: &TransactionRecord) -> impl Iterator<Item = ListedRecord> {
        let is_by_author = self.author.is_none() || self.author == transaction.author;
        transaction.operations.iter().filter(move |_| is_by_author).filter_map(move |operation| {
            let record = Record::read(&operation.key, &operation.value.as_ref()?.value)?;
            self.wants(&record).then(|| ListedRecord {
                record,
                index: transaction.index,
                revision: operation.revision,
                time: transaction.time,
                author: transaction.author.clone(),
                current: Verdict::Unknown,
                latest: false,
            })
        })
    }

    fn wants(&self, record: &Record) -> bool {
        // Python writes numbers as numbers.
        let as_text =
            |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.name.as_ref().is_none_or(|name| record.name.contains(name))
            && self.signer.as_ref().is_none_or(|signer| record.signer == *signer)
            && self
                .attributes
                .iter()
                .all(|(name, value)| record.metadata.get(name).map(as_text).as_ref() == Some(value))
    }
}
