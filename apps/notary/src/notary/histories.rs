//! Reads the histories of keys with few calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{
    Authority, CertifiedCheckpoint, Entry, HistoryEntry, KeyState, LogIndex, Mark, OpKind, OperationRecord,
    Query, Revision, ScanPage, Value,
};
use quorate_keys::Family;
use quorate_keys::registry::{ADVISORY, DIGEST_ALIAS, NAME_ALIAS, RANGE, RETRACTIONS};
use quorate_verdict::rule::{Content, Write};

use super::handle::{BATCH, IN_FLIGHT, Notary};
use crate::error::Error;
use crate::observer::{Observer, Progress, Stage};

/// A scan for alias entries is abandoned once it has returned one entry for this many wanted keys.
const KEYS_PER_SCANNED_ENTRY: usize = 8;
/// Histories and scans that are read concurrently. Each needs a call of its own.
pub(super) const CALLS_IN_FLIGHT: usize = 32;
/// The largest page that a node sends.
pub(super) const PAGE: u32 = 1_000;
/// If this many keys were last written together, reading that transaction costs less than a proof for each.
const SHARED_TRANSACTION: usize = 16;

/// The current state of keys.
#[derive(Debug, Default)]
pub(super) struct Current {
    pub(super) entries: BTreeMap<String, Entry>,
    /// The newest checkpoint of any read; `None` if reads were not verified.
    pub(super) checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Current {
    /// Adds a page of a scan. A key that is not UTF-8 is left out, because no rule reads one.
    pub(super) fn add_page(&mut self, page: ScanPage) {
        let named = |entry: Entry| Some((str::from_utf8(&entry.key).ok()?.to_owned(), entry));
        self.entries.extend(page.entries.into_iter().filter_map(named));
        self.checkpoint = newest(self.checkpoint.take(), page.checkpoint);
    }
}

/// The part of a history that has been read, newest first, and the transaction of the write before it.
struct Partial {
    key: String,
    writes: Vec<Write>,
    previous: LogIndex,
}

/// The newer of two checkpoints.
pub(super) fn newest(
    one: Option<Arc<CertifiedCheckpoint>>,
    other: Option<Arc<CertifiedCheckpoint>>,
) -> Option<Arc<CertifiedCheckpoint>> {
    one.into_iter().chain(other).max_by_key(|checkpoint| checkpoint.checkpoint().size)
}

impl Notary {
    /// Reads keys. The result has only those that were ever written.
    pub(super) async fn read_current(
        &self,
        keys: &[String],
        observer: &dyn Observer,
    ) -> Result<Current, Error> {
        let mut current = Current::default();
        let mut unread: Vec<&String> = keys.iter().collect();
        for prefix in [DIGEST_ALIAS, NAME_ALIAS, RANGE, ADVISORY].map(Family::prefix) {
            let wanted = unread.iter().filter(|key| key.starts_with(prefix)).count();
            if wanted >= BATCH / 2
                && let Some(mut all) = self.scan_if_few(prefix, wanted / KEYS_PER_SCANNED_ENTRY, true).await?
            {
                let scanned = unread.extract_if(.., |key| key.starts_with(prefix));
                current.entries.extend(scanned.filter_map(|key| all.entries.remove_entry(key)));
                current.checkpoint = newest(current.checkpoint, all.checkpoint);
            }
        }
        if unread.is_empty() {
            return Ok(current);
        }
        let progress = Progress::start(observer, Stage::Reading, unread.len());
        let batches: Vec<_> = unread.chunks(BATCH).map(|batch| self.get(batch)).collect();
        let mut batches = futures::stream::iter(batches).buffered(IN_FLIGHT);
        while let Some((count, batch)) = batches.try_next().await? {
            current.entries.extend(batch.entries);
            current.checkpoint = newest(current.checkpoint, batch.checkpoint);
            progress.advance(count);
        }
        Ok(current)
    }

    async fn get(&self, keys: &[&String]) -> Result<(usize, Current), Error> {
        let reads = self.ledger.get_many(keys, self.read_options).await?;
        if reads.len() != keys.len() {
            let message = format!("asked for {} keys, and got {} results", keys.len(), reads.len());
            return Err(Error::Internal(message));
        }
        let mut current = Current::default();
        for (&key, read) in keys.iter().zip(reads) {
            current.checkpoint = newest(current.checkpoint, read.checkpoint);
            if read.written.is_some() {
                let entry = Entry {
                    key: key.clone().into(),
                    value: read.value,
                    state: read.state,
                    written: read.written,
                };
                current.entries.insert(key.clone(), entry);
            }
        }
        Ok((keys.len(), current))
    }

    /// Reads every key that was ever written with a prefix, unless there are `limit` or more. If a ledger has far fewer such keys
    /// than are wanted, one complete scan costs less than a proof of absence for each.
    pub(super) async fn scan_if_few(
        &self,
        prefix: &str,
        limit: usize,
        with_values: bool,
    ) -> Result<Option<Current>, Error> {
        let page_size = u32::try_from(limit).unwrap_or(PAGE).min(PAGE);
        let query = Query::Prefix(prefix.into());
        let mut scan = self.ledger.scan(query, self.read_options).with_absent().page_size(page_size);
        if !with_values {
            scan = scan.keys_only();
        }
        let mut all = Current::default();
        let mut count = 0;
        while let Some(page) = scan.next_page().await? {
            count += page.entries.len();
            // An unverified scan omits deleted keys.
            if page.checkpoint.is_none() || count >= limit {
                return Ok(None);
            }
            all.add_page(page);
        }
        Ok(Some(all))
    }

    /// Reads the history of each key up to its current state, oldest first. For a current value that `suffices`, it is only that.
    pub(super) async fn read_histories(
        &self,
        current: &Current,
        suffices: impl Fn(&str, &Value) -> bool,
    ) -> Result<BTreeMap<String, Vec<Write>>, Error> {
        let mut histories = BTreeMap::new();
        let mut partial = Vec::new();
        let mut separate = Vec::new();
        for (key, entry) in &current.entries {
            let Some(value) = &entry.value else {
                separate.push(key.clone());
                continue;
            };
            let writes = vec![write_of_value(value, false)];
            // A history is always verified, which a caller that asks for unverified reads may be unable to do.
            // These keys hold only part of their facts in each value, so they need one regardless.
            let accumulates = [RETRACTIONS, RANGE, ADVISORY].iter().any(|it| key.starts_with(it.prefix()));
            let is_unverified = current.checkpoint.is_none() && !accumulates;
            match entry.written.and_then(|written| written.prev_index) {
                Some(previous) if !is_unverified && !suffices(key, value) => {
                    partial.push(Partial { key: key.clone(), writes, previous });
                }
                _ => drop(histories.insert(key.clone(), writes)),
            }
        }
        separate.extend(self.follow_shared_transactions(partial, &mut histories).await?);
        let reads: Vec<_> = separate.into_iter().map(|key| self.read_history(key, current)).collect();
        let mut reads = futures::stream::iter(reads).buffer_unordered(CALLS_IN_FLIGHT);
        while let Some((key, history)) = reads.try_next().await? {
            histories.insert(key, history);
        }
        Ok(histories)
    }

    /// Completes the histories of keys that were always written together, such as the unchanged files of a repeated build.
    /// Returns the other keys.
    async fn follow_shared_transactions(
        &self,
        mut partial: Vec<Partial>,
        histories: &mut BTreeMap<String, Vec<Write>>,
    ) -> Result<Vec<String>, Error> {
        let mut others = Vec::new();
        while !partial.is_empty() {
            let mut groups = BTreeMap::<LogIndex, Vec<Partial>>::new();
            for history in partial.drain(..) {
                groups.entry(history.previous).or_default().push(history);
            }
            let (shared, small): (Vec<_>, Vec<_>) =
                groups.into_iter().partition(|(_, group)| group.len() >= SHARED_TRANSACTION);
            others.extend(small.into_iter().flat_map(|(_, group)| group).map(|history| history.key));
            let read = async |(index, group): (LogIndex, Vec<Partial>)| {
                self.ledger.transaction(index).await.map(|transaction| (transaction, group))
            };
            let reads: Vec<_> = shared.into_iter().map(read).collect();
            let mut reads = futures::stream::iter(reads).buffer_unordered(IN_FLIGHT);
            while let Some((transaction, group)) = reads.try_next().await? {
                let operations: BTreeMap<&[u8], &OperationRecord> =
                    transaction.operations.iter().map(|operation| (&*operation.key, operation)).collect();
                for Partial { key, mut writes, .. } in group {
                    let operation = operations.get(key.as_bytes());
                    // Only a history proves why a value is missing.
                    let Some((value, previous)) =
                        operation.and_then(|it| Some((it.value.as_ref()?, it.prev_index)))
                    else {
                        others.push(key);
                        continue;
                    };
                    writes.push(Write { time: Some(transaction.time), ..write_of_value(value, true) });
                    if let Some(previous) = previous {
                        partial.push(Partial { key, writes, previous });
                    } else {
                        writes.reverse();
                        histories.insert(key, writes);
                    }
                }
            }
        }
        Ok(others)
    }

    /// Reads the author of each transaction, and the authority of its puts that have no mark.
    pub(super) async fn provenances(
        &self,
        transactions: BTreeSet<LogIndex>,
    ) -> Result<BTreeMap<LogIndex, (Option<String>, Authority)>, Error> {
        let read = async |index| Ok::<_, Error>((index, self.ledger.provenance(index).await?));
        let reads: Vec<_> = transactions.into_iter().map(read).collect();
        futures::stream::iter(reads).buffer_unordered(CALLS_IN_FLIGHT).try_collect().await
    }

    async fn read_history(&self, key: String, current: &Current) -> Result<(String, Vec<Write>), Error> {
        let entry = &current.entries[&key];
        let newest = entry.written.map_or(Revision::FIRST, |written| written.revision);
        let history = self.ledger.history(&key).options(self.read_options).page_size(PAGE).all().await?;
        let read = history.iter().rev().filter(|write| write.revision <= newest);
        let is_current = |write: &HistoryEntry| write.revision == newest && entry.state == KeyState::Present;
        let writes: Vec<_> = read.map(|write| write_of_history(write, is_current(write))).collect();
        if writes.last().is_none_or(|write| write.revision != newest) {
            return Err(Error::Internal(format!("the history of {key} ends before the write that was read")));
        }
        Ok((key, writes))
    }
}

fn write_of_value(value: &Value, is_past: bool) -> Write {
    let content = Content::Put {
        value: value.value.clone(),
        is_amendment: value.is_amendment(),
        has_lapsed: is_past && value.expires_at.is_some(),
        authority: value.mark().map(Mark::authority),
    };
    Write { index: value.index, revision: value.revision, time: None, content }
}

fn write_of_history(entry: &HistoryEntry, is_current: bool) -> Write {
    let content = match &entry.value {
        Some(value) => write_of_value(value, !is_current).content,
        None if entry.erased_in_trail => Content::ERASED_IN_TRAIL,
        None if entry.kind == OpKind::Put => Content::Erased { at: entry.erased_at.unwrap_or(entry.index) },
        None => Content::Delete,
    };
    Write { index: entry.index, revision: entry.revision, time: entry.time, content }
}
