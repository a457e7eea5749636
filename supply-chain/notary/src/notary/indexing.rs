//! Finds the withdrawals of a ledger that is not marked as [indexed](quorate_verdict::rule::Facts::is_indexed).
//!
//! The first write of a record stores their alias entries and sets the marker. Until then, each reader searches for them itself.

use quorate_client::{Hash, Query};
use quorate_verdict::Artifact;
use quorate_verdict::rule::{Facts, RecordScan};

use super::handle::{Notary, PAGE};
use super::lookup::Lookup;
use crate::error::Error;

impl Lookup {
    /// Whether the reads so far have shown that no withdrawal can be missed.
    pub fn is_indexed(&self) -> bool {
        self.facts.is_indexed().unwrap_or(false)
    }

    /// Stands in for missing alias entries, unless the ledger is indexed or too large. Returns whether that added anything.
    pub(super) async fn index_in_memory(&mut self) -> Result<bool, Error> {
        if self.complete(Facts::is_indexed).await? || std::mem::replace(&mut self.has_searched, true) {
            return Ok(false);
        }
        let Some(withdrawn) = self.withdrawn(RecordScan::LIMIT_FOR_VERDICTS).await? else { return Ok(false) };
        self.facts.index_in_memory(&withdrawn);
        Ok(!withdrawn.is_empty())
    }

    /// All withdrawn artifacts, unless the ledger has more than `limit` keys that can be those of records.
    async fn withdrawn(&mut self, limit: usize) -> Result<Option<Vec<Artifact>>, Error> {
        let scans = RecordScan::all(limit).map(|scan| self.notary.possible_withdrawals(scan));
        let Some(found) = futures::future::try_join_all(scans).await?.into_iter().collect::<Option<Vec<_>>>()
        else {
            return Ok(None);
        };
        let keys = found.concat();
        self.complete(|facts| facts.withdrawn(&keys)).await.map(Some)
    }
}

impl Notary {
    /// The withdrawn artifacts that may lack alias entries; `None` if the ledger is indexed.
    pub(super) async fn unindexed_withdrawals(&self) -> Result<Option<Vec<Artifact>>, Error> {
        let mut lookup = Lookup::new(self).quiet();
        if lookup.complete(Facts::is_indexed).await? { Ok(None) } else { lookup.withdrawn(usize::MAX).await }
    }

    /// The keys in a range whose history can hold a withdrawal. Returns `None` if the range has too many keys.
    async fn possible_withdrawals(&self, mut records: RecordScan) -> Result<Option<Vec<Hash>>, Error> {
        let (first, end) = records.range;
        let query = Query::Range { first: first.into(), end: Some(end.into()) };
        let mut scan = self.ledger.scan(query, self.read_options).with_absent().page_size(PAGE);
        while !records.is_abandoned()
            && let Some(page) = scan.next_page().await?
        {
            for entry in page.entries {
                let is_only_write = entry.written.is_some_and(|written| written.prev_index.is_none());
                records.add(&entry.key, entry.value.as_ref().map(|value| &*value.value), is_only_write);
            }
        }
        Ok(records.finish())
    }
}
