//! Finds the values that a selection matches.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures::TryStreamExt as _;
use quorate_client::{
    Bytes, CheckpointOptions, Ledger, LogIndex, LogRecord, Micros, OpKind, OperationRecord, Revision,
};
use quorate_keys::registry::is_protected;

use super::error::{MAX_VALUES, RetentionError};

/// The value that one revision of a key wrote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    /// The key.
    pub key: Bytes,
    /// The revision.
    pub revision: Revision,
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

/// The values that will be erased.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// The values, in the order of the log if it was read.
    pub targets: Vec<Target>,
    /// The number of different keys among them.
    pub keys: usize,
    /// How many of them are the latest write of their key. `None` if the caller may not read the log, so that the list was taken
    /// as it is, and may include values that are erased already.
    pub current: Option<usize>,
    /// The number of values that match, but are left out because their keys are protected.
    pub protected: usize,
}

/// Finds the values that match and are not erased yet.
///
/// This reads the log without values, which the role `auditor` permits. A list alone needs no permission.
///
/// # Errors
/// [`RetentionError`].
pub async fn plan(ledger: &Ledger, selection: &Selection) -> Result<Plan, RetentionError> {
    match from_log(ledger, selection).await {
        Err(RetentionError::Client(error)) if error.denial() == Some("not_permitted") => {
            // Proofs need the least permission. If they are denied too, the caller has no role on this ledger.
            ledger.checkpoint(CheckpointOptions::latest()).await?;
            from_list(selection)
        }
        plan => plan,
    }
}

fn from_list(selection: &Selection) -> Result<Plan, RetentionError> {
    let listed = selection.listed.as_ref().filter(|_| selection.written.is_none() && !selection.keep_current);
    let matching = listed.ok_or(RetentionError::CannotReadLog)?.iter();
    let (targets, protected): (Vec<_>, Vec<_>) = matching
        .filter(|target| target.key.starts_with(&selection.prefix))
        .cloned()
        .partition(|target| selection.include_protected || !is_protected(&target.key));
    let keys = targets.chunk_by(|a, b| a.key == b.key).count();
    Ok(Plan { targets, keys, current: None, protected: protected.len() })
}

async fn from_log(ledger: &Ledger, selection: &Selection) -> Result<Plan, RetentionError> {
    // Every entry of a list is looked up, so a list needs the whole log.
    let from = match selection.written.as_ref().filter(|_| selection.listed.is_none()) {
        Some(written) => ledger.first_index_since(written.start).await?,
        None => LogIndex::default(),
    };
    let end = ledger.first_index_since(Micros::new(u64::MAX)).await?;
    let unseen = selection.listed.iter().flatten().collect();
    let mut scan = Scan { selection, unseen, found: BTreeMap::new(), protected: 0 };
    let mut records = ledger.transactions(from, Some(end), false);
    while let Some(record) = records.try_next().await? {
        let LogRecord::Transaction(transaction) = record else { continue };
        for operation in transaction.operations {
            scan.apply(transaction.index, transaction.time, operation);
        }
        if scan.found.len() > MAX_VALUES {
            return Err(RetentionError::TooMany);
        }
    }
    scan.finish()
}

struct Found {
    index: LogIndex,
    is_current: bool,
}

struct Scan<'a> {
    selection: &'a Selection,
    /// The entries of the list that the log has not shown so far.
    unseen: BTreeSet<&'a Target>,
    found: BTreeMap<Target, Found>,
    protected: usize,
}

impl Scan<'_> {
    fn apply(&mut self, index: LogIndex, time: Micros, operation: OperationRecord) {
        let Selection { prefix, written, listed, include_protected, .. } = self.selection;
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
        let is_listed = listed.is_none() || self.unseen.remove(&target);
        let is_in_time = written.as_ref().is_none_or(|written| written.contains(&time));
        if operation.kind != OpKind::Put || !is_listed || !is_in_time || !target.key.starts_with(prefix) {
            return;
        }
        if !include_protected && is_protected(&target.key) {
            self.protected += 1;
        } else {
            self.found.insert(target, Found { index, is_current: true });
        }
    }

    fn finish(self) -> Result<Plan, RetentionError> {
        // Such a list was made for another ledger or was altered, so its other entries may name the wrong values too.
        if let Some(target) = self.unseen.first() {
            return Err(RetentionError::NotWritten { name: target.key.to_vec(), revision: target.revision });
        }
        let is_kept = |found: &Found| self.selection.keep_current && found.is_current;
        let mut found: Vec<_> = self.found.into_iter().filter(|(_, found)| !is_kept(found)).collect();
        let keys = found.chunk_by(|(a, _), (b, _)| a.key == b.key).count();
        let current = found.iter().filter(|(_, found)| found.is_current).count();
        // Values that were written together are then erased together, which keeps the proof of an exported range short.
        found.sort_by_key(|(_, found)| found.index);
        let targets = found.into_iter().map(|(target, _)| target).collect();
        Ok(Plan { targets, keys, current: Some(current), protected: self.protected })
    }
}
