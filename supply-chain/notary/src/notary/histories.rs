//! Reads the histories of keys with few calls, and without what is retracted.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{
    Authority, Entry, History, HistoryEntry, KeyState, LogIndex, Mark, OpKind, OperationRecord, ReadOptions,
    Revision, Value,
};
use quorate_core::name::LedgerName;
use quorate_keys::registry::{ADVISORY, INDEXED, RANGE, RETRACTIONS};
use quorate_verdict::rule::{Content, Retractions, Sieve, Slot, Write};

use super::handle::{CALLS_IN_FLIGHT, IN_FLIGHT, Notary, PAGE};
use super::provenance::{Provenance, Provenances};
use crate::error::Error;

/// If this many keys were last written together, reading that transaction costs less than a proof for each.
const SHARED_TRANSACTION: usize = 16;

/// What a caller needs of the histories.
#[derive(Clone, Copy)]
pub(super) struct HistoryReader<'a> {
    pub(super) notary: &'a Notary,
    /// What these cover is left out, as far as a verdict does not depend on it.
    pub(super) retractions: &'a Retractions,
    /// Whether the history of a key with this current value can be left unread.
    pub(super) suffices: &'a (dyn Fn(&str, &Value) -> bool + Sync),
    /// Whether the reads were verified. A history always is, which a caller that asks for unverified reads may be unable to do.
    pub(super) is_verified: bool,
    /// The name of the ledger, if the signatures of records are wanted.
    pub(super) signed_for: Option<&'a LedgerName>,
}

/// The writes count against the allowance, except the newest of each key, which was counted with its current state.
#[derive(Debug, Default)]
pub(super) struct Histories {
    /// Oldest first.
    pub(super) writes: BTreeMap<String, Vec<Write>>,
    /// What the responses have shown about the authors.
    pub(super) provenances: Provenances,
}

/// The part of a history that has been read, newest first, and the transaction of the write before it.
struct Partial<'a> {
    key: &'a str,
    entry: &'a Entry,
    writes: Vec<Write>,
    previous: LogIndex,
}

type Keyed<'a> = (&'a str, &'a Entry);

impl<'a> HistoryReader<'a> {
    /// Reads the history of each key up to its current state.
    pub(super) async fn read(self, current: &'a [(String, Entry)]) -> Result<Histories, Error> {
        let mut histories = Histories::default();
        let mut partial = Vec::new();
        let mut separate = Vec::new();
        for (key, entry) in current {
            let Some(value) = &entry.value else {
                separate.push((key.as_str(), entry));
                continue;
            };
            let writes = vec![write_of_value(value, false)];
            // These keys hold only part of their facts in each value, so they need a history in any case.
            let accumulates = [RETRACTIONS, RANGE, ADVISORY].iter().any(|it| key.starts_with(it.prefix()));
            let suffices =
                (self.suffices)(key, value) || (key == INDEXED.prefix() && self.sets_marker(value));
            match entry.written.and_then(|written| written.prev_index) {
                Some(previous) if (self.is_verified || accumulates) && !suffices => {
                    partial.push(Partial { key, entry, writes, previous });
                }
                _ => drop(histories.writes.insert(key.clone(), writes)),
            }
        }
        separate.extend(self.follow_shared_transactions(partial, &mut histories).await?);
        let concurrent = separate.len().min(CALLS_IN_FLIGHT);
        let reads: Vec<_> = separate.into_iter().map(|keyed| self.read_one(keyed, concurrent)).collect();
        let mut reads = futures::stream::iter(reads).buffer_unordered(CALLS_IN_FLIGHT);
        while let Some(one) = reads.try_next().await? {
            histories.writes.extend(one.writes);
            histories.provenances.extend(one.provenances);
        }
        Ok(histories)
    }

    /// Completes the histories of keys that were always written together, such as the unchanged files of a repeated build.
    /// Returns the other keys.
    async fn follow_shared_transactions(
        self,
        mut partial: Vec<Partial<'a>>,
        histories: &mut Histories,
    ) -> Result<Vec<Keyed<'a>>, Error> {
        let Notary { ledger, allowance, read_options, .. } = self.notary;
        let mut others = Vec::new();
        let mut give_up = |Partial { key, entry, writes, .. }| {
            allowance.give_back(writes.iter().skip(1).map(Write::footprint).sum());
            others.push((key, entry));
        };
        while !partial.is_empty() {
            let mut groups = BTreeMap::<LogIndex, Vec<Partial<'_>>>::new();
            for history in partial.drain(..) {
                groups.entry(history.previous).or_default().push(history);
            }
            // Each transaction takes a round trip, so a long history of few keys is read in pages.
            let is_shared = |(index, group): &(LogIndex, Vec<Partial<'_>>)| {
                let remaining = group[0].writes.last().map_or(0, |write| write.revision.get());
                group.len() >= SHARED_TRANSACTION
                    && group.len() as u64 >= remaining
                    && !self.retractions.covers(*index)
            };
            let (shared, small): (Vec<_>, Vec<_>) = groups.into_iter().partition(is_shared);
            small.into_iter().flat_map(|(_, group)| group).for_each(&mut give_up);
            let read = |(index, group): (LogIndex, Vec<Partial<'a>>)| async move {
                let call =
                    |options| async move { Ok(ledger.attributed_transaction(index, true, options).await?) };
                let (transaction, attribution) = allowance.call(*read_options, IN_FLIGHT, call).await?;
                let written =
                    |it: &OperationRecord| Some((it.key.clone(), (it.value.clone()?, it.prev_index)));
                let mut values: BTreeMap<_, _> = transaction.operations.iter().filter_map(written).collect();
                let mut found = Vec::new();
                for history in group {
                    let write = values.remove(history.key.as_bytes()).map(|(value, previous)| {
                        (Write { time: Some(transaction.time), ..write_of_value(&value, true) }, previous)
                    });
                    allowance.take(write.as_ref().map_or(0, |(write, _)| write.footprint())).await?;
                    found.push((history, write));
                }
                Ok::<_, Error>((index, Provenance::new(index, &attribution, self.signed_for)?, found))
            };
            let reads: Vec<_> = shared.into_iter().map(read).collect();
            let mut reads = futures::stream::iter(reads).buffer_unordered(IN_FLIGHT);
            while let Some((index, provenance, found)) = reads.try_next().await? {
                histories.provenances.insert(index, provenance);
                for (mut history, write) in found {
                    // Only a history proves why a value is missing.
                    let Some((write, previous)) = write else {
                        give_up(history);
                        continue;
                    };
                    history.writes.push(write);
                    if let Some(previous) = previous {
                        partial.push(Partial { previous, ..history });
                    } else {
                        history.writes.reverse();
                        histories.writes.insert(history.key.to_owned(), history.writes);
                    }
                }
            }
        }
        Ok(others)
    }

    async fn read_one(self, (key, entry): Keyed<'_>, concurrent: usize) -> Result<Histories, Error> {
        if key == INDEXED.prefix() {
            return self.read_marker(key, concurrent).await;
        }
        let newest = entry.written.map_or(Revision::FIRST, |written| written.revision);
        let (mut writes, mut provenances) = (Vec::new(), Provenances::new());
        let mut sieve = Sieve::new(key, self.retractions);
        let start = || self.notary.ledger.history(key).page_size(PAGE);
        let (mut history, mut options) = (start(), self.notary.read_options);
        while let Some(page) = self.next_page(&mut history, options, concurrent).await? {
            for past in page.iter().filter(|past| past.revision <= newest) {
                let write =
                    write_of_history(past, past.revision == newest && entry.state == KeyState::Present);
                if sieve.keeps(&write) {
                    let bytes = if writes.is_empty() { 0 } else { write.footprint() };
                    self.notary.allowance.take(bytes + Provenance::FOOTPRINT).await?;
                    provenances.extend(self.provenance(key, past)?.map(|it| (past.index, it)));
                    writes.push(write);
                }
            }
            let last = page.last().filter(|last| last.revision <= newest && last.revision > Revision::FIRST);
            if let Some(first) = last.and_then(|last| sieve.skips_to(last.index)) {
                let Some(before) = first.previous() else { break };
                (history, options) = (start(), options.at(before));
            }
        }
        if writes.first().is_none_or(|write| write.revision != newest) {
            return Err(Error::Internal(format!("the history of {key} ends before the write that was read")));
        }
        self.notary.allowance.give_back(writes.len() * Provenance::FOOTPRINT);
        writes.reverse();
        Ok(Histories { writes: [(key.to_owned(), writes)].into(), provenances })
    }

    /// Every check depends on this key, and any writer can add to it. Only a write that sets it matters, and that is usually the first.
    async fn read_marker(self, key: &str, concurrent: usize) -> Result<Histories, Error> {
        let mut history = self.notary.ledger.history(key).oldest_first().page_size(1);
        let mut found = None;
        while found.is_none()
            && let Some(page) = self.next_page(&mut history, self.notary.read_options, concurrent).await?
        {
            found = page.into_iter().filter_map(|past| past.value).find(|value| self.sets_marker(value));
            history = history.page_size(PAGE);
        }
        let writes = found.iter().map(|value| write_of_value(value, true)).collect();
        Ok(Histories { writes: [(key.to_owned(), writes)].into(), ..Histories::default() })
    }

    fn sets_marker(self, value: &Value) -> bool {
        value.mark().is_some_and(|mark| mark.authority() >= Authority::Approve)
            && !self.retractions.covers(value.index)
    }

    async fn next_page(
        self,
        history: &mut History,
        options: ReadOptions,
        concurrent: usize,
    ) -> Result<Option<Vec<HistoryEntry>>, Error> {
        let call = |options| {
            let mut attempt = history.clone().options(options);
            async move { Ok((attempt.next_page().await?, attempt)) }
        };
        let page;
        (page, *history) = self.notary.allowance.call(options, concurrent, call).await?;
        Ok(page.map(|page| page.entries))
    }

    /// The author of a record, or of a put whose authority depends on its transaction. A replica may leave that out.
    fn provenance(self, key: &str, past: &HistoryEntry) -> Result<Option<Provenance>, Error> {
        let record = match Slot::parse(key) {
            Some(Slot::Record(digest)) => Some(digest),
            _ if past.value.as_ref().is_some_and(|value| value.mark().is_none())
                && self.signed_for.is_none() =>
            {
                None
            }
            _ => return Ok(None),
        };
        let Some(attribution) = &past.attribution else { return Ok(None) };
        Ok(Some(Provenance { record, ..Provenance::new(past.index, attribution, self.signed_for)? }))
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
