//! Finds the values in one ledger that a selection matches.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures::TryStreamExt as _;
use futures::future::try_join_all;
use quorate_client::{
    Bytes, Error, Hash, Ledger, LogIndex, LogRecord, Micros, OpKind, OperationRecord, ReadOptions, Revision,
    TransactionRecord,
};
use quorate_keys::registry::is_protected;
use quorate_trail::EventRef;

use super::error::{MAX_VALUES, RetentionError};

/// A longer list is compared with the whole log.
const MAX_LOOKUPS: usize = 1_000;
const CONCURRENT_LOOKUPS: usize = 16;

/// The value that one revision of a key wrote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    /// The key.
    pub key: Bytes,
    /// The revision.
    pub revision: Revision,
}

/// Where a put is in its ledger's log, and the digest of its value. An erasure in a rotated ledger has to name both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub(super) index: LogIndex,
    pub(super) position: u32,
    pub(super) digest: [u8; 32],
}

/// A value that will be erased.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selected {
    /// Its key and revision.
    pub target: Target,
    /// `None` if the log could not be read and the list did not say.
    pub place: Option<Place>,
}

impl Selected {
    pub(super) fn event(&self, ledger: &str) -> Option<EventRef> {
        let Place { index, position, digest } = self.place?;
        Some(EventRef::new(ledger, index, position, &self.target.key, &Hash::new(digest)))
    }
}

/// Which values to erase. A value must meet every condition.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// The key begins with this.
    pub prefix: Vec<u8>,
    /// The commit time of the write is in this range.
    pub written: Option<Range<Micros>>,
    /// The value is one of these.
    pub listed: Option<BTreeSet<Target>>,
    /// The key was overwritten or deleted since.
    pub keep_current: bool,
    /// Whether the keys of Quorate's own applications may match too.
    pub include_protected: bool,
}

pub(super) struct Found {
    pub(super) place: Place,
    /// Whether it is the latest write of its key in this ledger.
    pub(super) is_current: bool,
}

/// What the part of a log that was read so far has for a selection, regardless of [`Selection::keep_current`].
pub(super) struct Scan<'a> {
    selection: &'a Selection,
    /// The entries of the list that the log has not shown so far, if there is a list.
    pub(super) unseen: Option<BTreeSet<&'a Target>>,
    pub(super) found: BTreeMap<Target, Found>,
    pub(super) protected: usize,
}

impl<'a> Scan<'a> {
    pub(super) const fn new(selection: &'a Selection, listed: Option<BTreeSet<&'a Target>>) -> Self {
        Self { selection, unseen: listed, found: BTreeMap::new(), protected: 0 }
    }

    /// Reads the log, and calls `written` with the key of every put and delete.
    pub(super) async fn read_log(
        &mut self,
        ledger: &Ledger,
        mut written: impl FnMut(&[u8]),
    ) -> Result<(), RetentionError> {
        // Every entry of a list is looked up, so a list needs the whole log.
        let from = match self.selection.written.as_ref().filter(|_| self.unseen.is_none()) {
            Some(written) => ledger.first_index_since(written.start).await?,
            None => LogIndex::default(),
        };
        let end = ledger.first_index_since(Micros::new(u64::MAX)).await?;
        let mut records = ledger.transactions(from, Some(end), false);
        while let Some(record) = records.try_next().await? {
            let LogRecord::Transaction(transaction) = record else { continue };
            transaction.operations.iter().filter(|it| it.kind.is_write()).for_each(|it| written(&it.key));
            self.add(transaction);
            if self.found.len() > MAX_VALUES {
                return Err(RetentionError::TooMany);
            }
        }
        Ok(())
    }

    /// Reads only the transactions that concern a short list, which the history of each key names. Returns `false`, and changes nothing,
    /// if the log has to be read instead.
    pub(super) async fn look_up(&mut self, ledger: &Ledger) -> Result<bool, Error> {
        let Some(listed) = self.unseen.as_ref().filter(|listed| listed.len() <= MAX_LOOKUPS) else {
            return Ok(false);
        };
        let listed: Vec<&Target> = listed.iter().copied().collect();
        let keys: Vec<_> = listed.chunk_by(|a, b| a.key == b.key).collect();
        let mut indexes = BTreeSet::new();
        for keys in keys.chunks(CONCURRENT_LOOKUPS) {
            let mut lookups = Vec::new();
            for revisions in keys {
                lookups.push(indexes_of(ledger, revisions));
            }
            match try_join_all(lookups).await {
                Ok(found) => indexes.extend(found.into_iter().flatten()),
                // A history comes with its values, which the role `auditor` may not read and an archive may have lost.
                Err(error) if error.denial().is_some() || error.is_missing_from_archive() => {
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        for index in indexes {
            self.add(ledger.transaction_without_values(index).await?.0);
        }
        Ok(true)
    }

    fn add(&mut self, transaction: TransactionRecord) {
        for operation in transaction.operations {
            self.apply(transaction.index, transaction.time, operation);
        }
    }

    fn apply(&mut self, index: LogIndex, time: Micros, operation: OperationRecord) {
        let Selection { prefix, written, include_protected, .. } = self.selection;
        let target = Target { key: operation.key, revision: operation.revision };
        if operation.kind == OpKind::Erase {
            self.found.remove(&target);
            return;
        }
        let previous =
            target.revision.previous().map(|revision| Target { key: target.key.clone(), revision });
        if let Some(previous) = previous.and_then(|previous| self.found.get_mut(&previous)) {
            previous.is_current = false;
        }
        let is_listed = self.unseen.as_mut().is_none_or(|unseen| unseen.remove(&target));
        let is_in_time = written.as_ref().is_none_or(|written| written.contains(&time));
        if operation.kind != OpKind::Put || !is_listed || !is_in_time || !target.key.starts_with(prefix) {
            return;
        }
        if !include_protected && is_protected(&target.key) {
            self.protected += 1;
        } else {
            let place =
                Place { index, position: operation.position, digest: *operation.value_digest.as_bytes() };
            self.found.insert(target, Found { place, is_current: true });
        }
    }
}

/// The transactions that wrote, replaced or erased these revisions of one key.
async fn indexes_of(ledger: &Ledger, revisions: &[&Target]) -> Result<Vec<LogIndex>, Error> {
    let is_listed = |revision| revisions.iter().any(|target| target.revision == revision);
    let mut history = ledger.history(&revisions[0].key).options(ReadOptions::new().linearizable()).stream();
    let mut indexes = Vec::new();
    while let Some(entry) = history.try_next().await? {
        if is_listed(entry.revision) || entry.revision.previous().is_some_and(is_listed) {
            indexes.push(entry.index);
            indexes.extend(entry.erased_at.filter(|_| !entry.erased_in_trail));
        }
        if entry.revision <= revisions[0].revision {
            break;
        }
    }
    Ok(indexes)
}
