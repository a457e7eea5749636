//! Reads everything that the [rule](crate::rule) needs for a set of artifacts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{CertifiedCheckpoint, Entry, KeyState, OpKind, Query, Value, Written};

use super::handle::{BATCH, IN_FLIGHT, Notary};
use crate::artifact::Artifact;
use crate::error::Error;
use crate::observer::{Observer, Progress, Stage};
use crate::rule::{Judgement, Slot, Stored, View};

/// A scan for alias entries is abandoned once it has returned one entry for this many wanted keys.
const KEYS_PER_SCANNED_ENTRY: usize = 8;
/// Histories that are read concurrently. Each needs a call of its own.
pub(super) const HISTORIES_IN_FLIGHT: usize = 32;

/// The keys that have been read so far.
#[derive(Debug, Default)]
pub(super) struct Lookup {
    pub(super) view: View,
    /// The keys that have ever been written.
    pub(super) keys: BTreeMap<Slot, Key>,
    /// The newest checkpoint of any read; `None` if reads were not verified.
    pub(super) checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

/// The current state of a key that has been written.
#[derive(Debug, Clone)]
pub(super) struct Key {
    pub(super) state: KeyState,
    pub(super) value: Option<Value>,
    pub(super) written: Written,
}

impl Lookup {
    fn add(&mut self, slot: Slot, state: KeyState, value: Option<Value>, written: Option<Written>) {
        let stored = match (&value, written) {
            (_, None) => Stored::Never,
            (Some(value), _) => Stored::Present(&value.value),
            // For a deleted or expired key, this stands only until its history has been read.
            (None, _) => Stored::Erased,
        };
        self.view.insert(slot, stored);
        self.keys.extend(written.map(|written| (slot, Key { state, value, written })));
    }

    fn add_checkpoint(&mut self, checkpoint: Option<Arc<CertifiedCheckpoint>>) {
        let both = self.checkpoint.take().into_iter().chain(checkpoint);
        self.checkpoint = both.max_by_key(|checkpoint| checkpoint.checkpoint().size);
    }
}

impl Notary {
    /// Applies the rule to each artifact, and reads what `lookup` lacks for that. The judgements are in the artifacts' order.
    pub(super) async fn judge(
        &self,
        lookup: &mut Lookup,
        artifacts: &[Artifact],
        observer: &dyn Observer,
    ) -> Result<Vec<Judgement>, Error> {
        let mut judgements = vec![None; artifacts.len()];
        loop {
            let mut missing = BTreeSet::new();
            for (artifact, judgement) in artifacts.iter().zip(&mut judgements).filter(|(_, it)| it.is_none())
            {
                *judgement = lookup.view.judge(artifact).map_err(|slots| missing.extend(slots)).ok();
            }
            if missing.is_empty() {
                return Ok(judgements.into_iter().flatten().collect());
            }
            self.read(lookup, &Vec::from_iter(missing), observer).await?;
        }
    }

    /// Adds these keys, which must be sorted, to the lookup.
    async fn read(&self, lookup: &mut Lookup, slots: &[Slot], observer: &dyn Observer) -> Result<(), Error> {
        let mut unread = Vec::new();
        for group in slots.chunk_by(|one, other| one.prefix() == other.prefix()) {
            if !self.scan_aliases(lookup, group).await? {
                unread.extend_from_slice(group);
            }
        }
        let progress = Progress::start(observer, Stage::Reading, unread.len());
        let batches: Vec<_> = unread.chunks(BATCH).map(|batch| self.get(batch)).collect();
        let mut batches = futures::stream::iter(batches).buffered(IN_FLIGHT);
        while let Some((batch, reads)) = batches.try_next().await? {
            for (slot, read) in batch.iter().zip(reads) {
                lookup.add(*slot, read.state, read.value, read.written);
                lookup.add_checkpoint(read.checkpoint);
            }
            progress.advance(batch.len());
        }
        let keys = slots.iter().filter_map(|slot| Some((*slot, lookup.keys.get(slot)?)));
        let removed = keys.filter(|(_, key)| matches!(key.state, KeyState::Deleted | KeyState::Expired));
        let histories: Vec<_> = removed.map(|(slot, key)| self.last_value(slot, key.written)).collect();
        let mut histories = futures::stream::iter(histories).buffer_unordered(HISTORIES_IN_FLIGHT);
        while let Some((slot, last)) = histories.try_next().await? {
            match last {
                LastValue::None => lookup.view.insert(slot, Stored::Never),
                LastValue::Kept(value) => lookup.view.insert(slot, Stored::Removed(&value.value)),
                LastValue::Erased => lookup.view.insert(slot, Stored::Erased),
            }
        }
        Ok(())
    }

    async fn get<'a>(&self, slots: &'a [Slot]) -> Result<(&'a [Slot], Reads), Error> {
        let keys: Vec<String> = slots.iter().map(Slot::to_string).collect();
        let reads = self.ledger.get_many(&keys, self.read_options).await?;
        if reads.len() != keys.len() {
            let message = format!("asked for {} keys, and got {} results", keys.len(), reads.len());
            return Err(Error::Internal(message));
        }
        Ok((slots, reads))
    }

    /// Most identities have no alias entry. If the ledger has far fewer entries than are wanted, one complete scan costs less
    /// than a proof of absence for each. Returns whether that was the case.
    async fn scan_aliases(&self, lookup: &mut Lookup, slots: &[Slot]) -> Result<bool, Error> {
        let prefix = slots.first().map_or("", |slot| slot.prefix());
        if prefix.is_empty() || slots.len() < BATCH / 2 {
            return Ok(false);
        }
        let budget = slots.len() / KEYS_PER_SCANNED_ENTRY;
        let page_size = u32::try_from(budget).unwrap_or(u32::MAX).min(1_000);
        let query = Query::Prefix(prefix.into());
        let mut scan = self.ledger.scan(query, self.read_options).with_absent().page_size(page_size);
        let mut entries = BTreeMap::new();
        while let Some(page) = scan.next_page().await? {
            entries.extend(page.entries.into_iter().map(|entry| (entry.key.clone(), entry)));
            // An unverified scan omits deleted keys.
            if page.checkpoint.is_none() || entries.len() >= budget {
                return Ok(false);
            }
            lookup.add_checkpoint(page.checkpoint);
        }
        for slot in slots {
            match entries.remove(slot.to_string().as_bytes()) {
                Some(Entry { state, value, written, .. }) => lookup.add(*slot, state, value, written),
                None => lookup.view.insert(*slot, Stored::Never),
            }
        }
        Ok(true)
    }

    /// Finds the last value that a key had up to the write that was read.
    async fn last_value(&self, slot: Slot, read: Written) -> Result<(Slot, LastValue), Error> {
        let mut history =
            self.ledger.history(slot.to_string()).options(self.read_options).page_size(4).stream();
        while let Some(write) = history.try_next().await? {
            if write.kind == OpKind::Put && write.revision <= read.revision {
                return Ok((slot, write.value.map_or(LastValue::Erased, LastValue::Kept)));
            }
        }
        Ok((slot, LastValue::None))
    }
}

type Reads = Vec<quorate_client::Read<Option<Value>>>;

enum LastValue {
    None,
    Kept(Value),
    Erased,
}
