//! Reads the current state of keys with few calls.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{CertifiedCheckpoint, Entry, Query, ReadOptions, ScanPage};
use quorate_keys::Family;
use quorate_keys::registry::{ADVISORY, DIGEST_ALIAS, NAME_ALIAS, RANGE};

use super::allowance::Parts;
use super::handle::{BATCH, IN_FLIGHT, Notary, PAGE};
use crate::error::Error;
use crate::observer::{Observer, Progress, Stage};

/// A scan for alias entries is abandoned once it has returned one entry for this many wanted keys.
const KEYS_PER_SCANNED_ENTRY: usize = 8;
/// It is also abandoned beyond this length, so that large values of other artifacts cost a check little.
const MAX_SCANNED_BYTES: u32 = 2 << 20;
/// Enough for the largest value with its proof.
const LARGE_RESPONSE: u32 = 8 << 20;

/// The current state of keys.
#[derive(Debug, Default)]
pub(super) struct Current {
    pub(super) entries: BTreeMap<String, Entry>,
    /// The newest checkpoint of any read; `None` if reads were not verified.
    pub(super) checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

pub(super) fn footprint(entry: &Entry) -> usize {
    256 + entry.value.as_ref().map_or(0, |value| value.value.len() + value.attributes.len())
}

impl Current {
    /// Adds a page of a scan. A key that is not UTF-8 is left out, because no rule reads one.
    pub(super) fn add_page(&mut self, page: ScanPage) {
        let named = |entry: Entry| Some((str::from_utf8(&entry.key).ok()?.to_owned(), entry));
        self.entries.extend(page.entries.into_iter().filter_map(named));
        self.checkpoint = newest(self.checkpoint.take(), page.checkpoint);
    }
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
                for key in scanned {
                    self.ledger.record_read(|| Query::Key(key.clone().into()));
                    current.entries.extend(all.entries.remove_entry(key));
                }
                self.allowance.give_back(all.entries.values().map(footprint).sum());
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

    /// Reads one batch of keys. Their values count against the allowance.
    pub(super) async fn get<K: AsRef<str> + Sync>(&self, keys: &[K]) -> Result<(usize, Current), Error> {
        let get = |options| self.get_in_parts(keys, options);
        Ok((keys.len(), self.allowance.call(self.read_options, IN_FLIGHT, get).await?))
    }

    async fn get_in_parts<K: AsRef<str> + Sync>(
        &self,
        keys: &[K],
        options: ReadOptions,
    ) -> Result<Current, Error> {
        // Otherwise the caller has set a limit, and repeats the call without it.
        let is_final = options == self.read_options;
        let mut current = Current::default();
        let mut parts = Parts::new(keys.len());
        while let Some(part) = parts.next_part() {
            let keys: Vec<&str> = keys[part].iter().map(AsRef::as_ref).collect();
            let options =
                if is_final && keys.len() > 1 { options.max_bytes(LARGE_RESPONSE) } else { options };
            let reads = match self.ledger.get_many(&keys, options).await {
                Err(error) if error.is_too_large() && is_final && parts.split() => continue,
                reads => reads?,
            };
            if reads.len() != keys.len() {
                let message = format!("asked for {} keys, and got {} results", keys.len(), reads.len());
                return Err(Error::Internal(message));
            }
            for (key, read) in keys.into_iter().zip(reads) {
                current.checkpoint = newest(current.checkpoint, read.checkpoint);
                if read.written.is_some() {
                    let (value, state, written) = (read.value, read.state, read.written);
                    let entry = Entry { key: key.to_owned().into(), value, state, written };
                    self.allowance.take(footprint(&entry)).await?;
                    current.entries.insert(key.to_owned(), entry);
                }
            }
        }
        Ok(current)
    }

    /// Reads every key that was ever written with a prefix, unless there are `limit` or more. If a ledger has far fewer such keys
    /// than are wanted, one complete scan costs less than a proof of absence for each.
    ///
    /// The caller must record the part that it uses. Otherwise, every write with that prefix would end all decisions in a gate's cache.
    pub(super) async fn scan_if_few(
        &self,
        prefix: &str,
        limit: usize,
        with_values: bool,
    ) -> Result<Option<Current>, Error> {
        let page_size = u32::try_from(limit).unwrap_or(PAGE).min(PAGE);
        let query = Query::Prefix(prefix.into());
        let options = self.read_options.max_bytes(MAX_SCANNED_BYTES);
        let mut scan = self.ledger.unrecorded().scan(query, options).with_absent().page_size(page_size);
        if !with_values {
            scan = scan.keys_only();
        }
        let mut all = Current::default();
        let (mut count, mut bytes) = (0, 0);
        loop {
            let page = match scan.next_page().await {
                Ok(Some(page)) => page,
                Ok(None) => return self.allowance.take(bytes).await.map(|()| Some(all)),
                Err(error) if error.is_too_large() => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            count += page.entries.len();
            bytes += page.entries.iter().map(footprint).sum::<usize>();
            // An unverified scan omits deleted keys.
            if page.checkpoint.is_none()
                || count >= limit
                || bytes > MAX_SCANNED_BYTES as usize + 1_024 * count
            {
                return Ok(None);
            }
            all.add_page(page);
        }
    }
}
