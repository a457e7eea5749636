//! Finds entries by digest or by signer.
//!
//! The scan of the index is proven complete, and a deleted or overwritten index key is an error. That every entry was indexed in
//! the first place is what [`Replay`](crate::Replay) checks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_base::time::rfc3339;
use quorate_client::{LogIndex, Micros, Query, ReadOptions};
use quorate_notary::{Artifact, other_digests};
use quorate_signature::HashAlgorithm;
use serde::{Serialize, Serializer};
use serde_json::json;

use super::handle::Log;
use super::layout::{self, written_once};
use crate::error::Error;
use crate::format::entry::Entry;
use crate::signer::credential::SignerId;
use crate::signer::registry::Signers;
use crate::signer::report::Signer;

/// Entries per read. With the largest entries, a response has 8 MiB.
pub(super) const PAGE: usize = 128;
const READS_IN_FLIGHT: usize = 32;

/// What to search for.
#[derive(Debug, Clone)]
pub enum Search {
    /// The entries with this [digest](Entry::digest).
    Digest(Vec<u8>),
    /// The entries of a key or identity.
    Signer(SignerId),
}

/// An entry that is proven to be in the ledger.
#[derive(Debug, Clone)]
pub struct LoggedEntry {
    /// Its index in the Sigstore log.
    pub index: u64,
    /// The ledger transaction that appended it, for which a receipt can be fetched.
    pub transaction: LogIndex,
    /// The ledger's time of that transaction, which a signer cannot backdate.
    pub time: Micros,
    /// The entry.
    pub entry: Entry,
    /// Its signers with their current status.
    pub signers: Vec<Signer>,
}

impl Search {
    /// Parses a SHA-256, SHA-384 or SHA-512 digest in hex.
    pub fn digest(hex: &str) -> Option<Self> {
        hex::decode(hex).ok().filter(|digest| matches!(digest.len(), 32 | 48 | 64)).map(Self::Digest)
    }

    fn matches(&self, entry: &Entry) -> bool {
        match self {
            Self::Digest(digest) => entry.digest() == digest,
            Self::Signer(signer) => entry.credentials().iter().any(|it| it.is(signer)),
        }
    }
}

impl Log {
    /// All matching entries that were logged within `times`, newest first.
    pub async fn search(&self, search: &Search, times: Range<Micros>) -> Result<Vec<LoggedEntry>, Error> {
        let (mut found, mut before) = (Vec::new(), u64::MAX);
        loop {
            let page = self.search_page(search, before, PAGE).await?;
            // Ledger time never decreases, so no older page can be in the range.
            let next =
                page.get(PAGE - 1).filter(|oldest| oldest.time >= times.start).map(|oldest| oldest.index);
            found.extend(page.into_iter().filter(|entry| times.contains(&entry.time)));
            let Some(next) = next else { return Ok(found) };
            before = next;
        }
    }

    /// All entries that sign an artifact's digest directly, newest first. A file is hashed with every supported algorithm.
    pub async fn search_artifact(
        &self,
        artifact: &Artifact,
        times: Range<Micros>,
    ) -> Result<Vec<LoggedEntry>, Error> {
        let mut digests: Vec<Vec<u8>> =
            artifact.content_digests().map(|digest| digest.as_bytes().into()).collect();
        let longer = [HashAlgorithm::Sha384, HashAlgorithm::Sha512].map(HashAlgorithm::hex_len);
        digests.extend(other_digests(artifact, &longer)?.iter().flat_map(hex::decode));
        let mut found = Vec::new();
        for digest in digests {
            found.extend(self.search(&Search::Digest(digest), times.clone()).await?);
        }
        found.sort_by_key(|entry| std::cmp::Reverse(entry.index));
        Ok(found)
    }

    /// The newest `limit` matching entries whose index is less than `before`.
    pub async fn search_page(
        &self,
        search: &Search,
        before: u64,
        limit: usize,
    ) -> Result<Vec<LoggedEntry>, Error> {
        let indexes = self.indexes(search, before, limit).await?;
        let (signers, mut entries) = (self.signers().await?, Vec::new());
        for page in indexes.chunks(PAGE) {
            entries.extend(self.entries(page, &signers).await?);
        }
        match entries.iter().find(|found| !search.matches(&found.entry)) {
            Some(other) => {
                Err(Error::Damaged(format!("the index lists entry {}, which does not match", other.index)))
            }
            None => Ok(entries),
        }
    }

    /// The newest `limit` indexes below `before` that the search index lists.
    pub(super) async fn indexes(
        &self,
        search: &Search,
        before: u64,
        limit: usize,
    ) -> Result<Vec<u64>, Error> {
        let (query, needed) = match search {
            // These keys are not in the order of the log, so all are needed.
            Search::Digest(digest) => (Query::Prefix(layout::digest_prefix(digest).into()), usize::MAX),
            Search::Signer(signer) => (
                Query::Range {
                    first: layout::signer_prefix(signer).into(),
                    end: Some(layout::by_signer(signer, before).into()),
                },
                limit,
            ),
        };
        let page_size = u32::try_from(needed).unwrap_or(u32::MAX).min(1_000);
        let mut scan = self
            .ledger
            .scan(query, ReadOptions::new())
            .with_absent()
            .reverse()
            .page_size(page_size)
            .stream()
            .take(needed);
        let mut indexes = BTreeSet::new();
        while let Some(found) = scan.try_next().await? {
            let key = found.key;
            let index = layout::decode_index(&written_once(&key, found.value)?.value);
            let fits = |index: &u64| !matches!(search, Search::Signer(signer) if layout::by_signer(signer, *index).as_ref() != key);
            indexes.insert(index.filter(fits).ok_or_else(|| Error::damaged_key(&key))?);
        }
        Ok(indexes.range(..before).rev().take(limit).copied().collect())
    }

    pub(super) async fn entries(
        &self,
        indexes: &[u64],
        signers: &Signers,
    ) -> Result<Vec<LoggedEntry>, Error> {
        let keys: Vec<_> = indexes.iter().copied().map(layout::entry).collect();
        let reads = self.ledger.get_many(&keys, ReadOptions::new()).await?;
        let values = keys
            .iter()
            .zip(reads)
            .map(|(key, read)| written_once(key, read.value))
            .collect::<Result<Vec<_>, _>>()?;
        let transactions: BTreeSet<LogIndex> = values.iter().map(|value| value.index).collect();
        let times: BTreeMap<LogIndex, Micros> = futures::stream::iter(transactions)
            .map(|index| async move { self.batch_at(index).await.map(|(_, time)| (index, time)) })
            .buffer_unordered(READS_IN_FLIGHT)
            .try_collect()
            .await?;
        let entries = indexes.iter().zip(values).map(|(&index, value)| {
            let entry = Entry::parse(&value.value).map_err(|_| Error::damaged_key(layout::entry(index)))?;
            let time = times[&value.index];
            Ok(LoggedEntry {
                index,
                transaction: value.index,
                time,
                signers: signers.assess(entry.credentials(), time),
                entry,
            })
        });
        entries.collect()
    }
}

impl Serialize for LoggedEntry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        json!({
            "entry": self.index.to_string(),
            "index": self.transaction.to_string(),
            "time": rfc3339(self.time),
            "type": self.entry.kind(),
            "digest": hex::encode(self.entry.digest()),
            "signers": self.signers,
        })
        .serialize(serializer)
    }
}
