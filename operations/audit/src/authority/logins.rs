//! The attested logins of all times, in bounded memory.
//!
//! A cluster gains a login with every CI job, and the check of a ledger can be years behind that of `_system`. Logins are therefore
//! grouped into pages. Only a few pages stay in memory, and the caller reads another from `_system` again when it is needed.

use std::collections::{BTreeMap, VecDeque};

use prost::Message as _;
use quorate_client::TransactionRecord;
use quorate_core::hash::Hash;
use quorate_core::name::ClusterId;
use quorate_core::position::LogIndex;
use quorate_core::system::login::{LOGIN_PREFIX, LoginRecord};

use crate::signing_keys::LEEWAY;

/// The number of logins after which a new page begins.
pub(super) const PAGE_LOGINS: usize = if cfg!(test) { 4 } else { 512 };
/// The number of full pages that stay in memory. More stay only if all have logins that are valid at the same time.
pub(super) const CACHED_PAGES: usize = if cfg!(test) { 2 } else { 32 };

#[derive(Debug)]
pub(super) struct Login {
    pub(super) cluster: ClusterId,
    pub(super) issuer: String,
    pub(super) principals: Vec<String>,
    from: u64,
    expires_at: u64,
}

/// Where the logins of a page are in `_system`, and when any of them is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    from: u64,
    expires_at: u64,
}

impl Extent {
    const fn covers(&self, time: u64) -> bool {
        is_valid(self.from, self.expires_at, time)
    }
}

const fn is_valid(from: u64, expires_at: u64, time: u64) -> bool {
    from <= time.saturating_add(LEEWAY) && time < expires_at
}

/// The logins that consecutive transactions of `_system` wrote.
#[derive(Debug, Default)]
pub(crate) struct Page {
    /// `None` while it is empty.
    extent: Option<Extent>,
    by_key: BTreeMap<Hash, Vec<Login>>,
    len: usize,
}

impl Page {
    /// Adds the logins of a transaction whose attestations have been verified.
    pub(crate) fn add(&mut self, transaction: &TransactionRecord) {
        let writes = transaction.operations.iter().filter(|write| write.key.starts_with(LOGIN_PREFIX));
        let records = writes.filter_map(|write| LoginRecord::decode(&*write.value.as_ref()?.value).ok());
        for record in records.filter(|record| !record.attestations.is_empty()) {
            let Ok(cluster) = ClusterId::try_from(&*record.cluster_id) else { continue };
            let (index, from, expires_at) = (transaction.index, transaction.time.get(), record.expires_at);
            let extent = self.extent.get_or_insert(Extent { first: index, last: index, from, expires_at });
            extent.last = index;
            extent.from = extent.from.min(from);
            extent.expires_at = extent.expires_at.max(expires_at);
            let (key, principals) = (record.credential(), record.principals().cloned().collect());
            let login = Login { cluster, issuer: record.issuer, principals, from, expires_at };
            self.by_key.entry(key).or_insert_with(|| Vec::with_capacity(1)).push(login);
            self.len += 1;
        }
    }

    fn covers(&self, time: u64) -> bool {
        self.extent.is_some_and(|extent| extent.covers(time))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Logins {
    newest: Page,
    /// The extents of all full pages.
    extents: Vec<Extent>,
    /// In the order in which they were cached.
    cached: VecDeque<Page>,
}

impl Logins {
    /// Adds the logins of the next transaction of `_system`.
    pub(super) fn add(&mut self, transaction: &TransactionRecord) {
        self.newest.add(transaction);
        if self.newest.len >= PAGE_LOGINS {
            let full = std::mem::take(&mut self.newest);
            self.extents.extend(full.extent);
            self.cache(full, transaction.time.get());
        }
    }

    /// The logins of a key that are valid at `time`, as far as they are in memory.
    pub(super) fn of(&self, key: &Hash, time: u64) -> impl Iterator<Item = &Login> {
        let pages = self.cached.iter().chain([&self.newest]).filter(move |page| page.covers(time));
        let logins = pages.filter_map(move |page| page.by_key.get(key)).flatten();
        logins.filter(move |login| is_valid(login.from, login.expires_at, time))
    }

    /// The pages that have logins for `time`, and are not in memory.
    pub(crate) fn missing(&self, time: u64) -> Vec<Extent> {
        let is_cached = |extent: &Extent| self.cached.iter().any(|page| page.extent == Some(*extent));
        self.extents.iter().filter(|extent| extent.covers(time) && !is_cached(extent)).copied().collect()
    }

    /// Keeps a page in memory, in place of others that have no logins for `time`.
    pub(crate) fn cache(&mut self, page: Page, time: u64) {
        while self.cached.len() >= CACHED_PAGES
            && let Some(unused) = self.cached.iter().position(|page| !page.covers(time))
        {
            self.cached.remove(unused);
        }
        self.cached.push_back(page);
    }

    #[cfg(test)]
    pub(super) fn in_memory(&self) -> usize {
        self.cached.iter().chain([&self.newest]).map(|page| page.len).sum()
    }
}
