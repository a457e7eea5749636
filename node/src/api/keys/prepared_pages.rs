//! Pages of scans that are read before they are requested.
//!
//! A client learns where the next page begins only from the previous response. Without preparation, the node would therefore be idle
//! while each page is encoded, sent and decoded.
//!
//! Contract: a page is prepared from the view whose last log index is that of the scan, and is used only by a call that has opened
//! a view of the same size. Every write and every erasure adds a leaf to the ledger or to the control ledger of its trail, whose size
//! must be the same too. So the page never shows a value whose erasure that view contains.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use quorate_core::{
    answer::{Direction, KeyRange},
    name::LedgerName,
    position::{LogIndex, TreeSize},
};
use quorate_proto::reads::ScanPage;
use tokio::task::JoinHandle;

use crate::{
    api::validation::ScanQuestion,
    host,
    store::state::{LedgerView, ReadView},
};

/// Bounds the memory of prepared pages. Further scans read each page when it is requested.
pub(in crate::api) const MAX_PAGES: usize = 4;

/// A page that is not requested within this time is dropped. With [`MAX_PAGES`], this bounds the work that abandoned scans waste.
pub(in crate::api) const LIFETIME: Duration = Duration::from_secs(2);

/// Everything that determines the contents of a prepared page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PageId {
    ledger: LedgerName,
    at: LogIndex,
    control_size: Option<TreeSize>,
    range: KeyRange,
    direction: Direction,
    limit: usize,
    keys_only: bool,
}

impl PageId {
    /// `None` if the ledger has changed since `at`, or if the page has no proofs: then it depends on the clock.
    pub(super) fn of(
        newest: &ReadView,
        view: &LedgerView,
        question: &ScanQuestion,
        at: LogIndex,
    ) -> Option<Self> {
        let ScanQuestion { ledger, range, direction, limit, keys_only, options } = question.clone();
        let is_unchanged = view.size().last_index() == Some(at);
        let control_size = newest.control_for(&ledger).map(|control| control.size());
        (is_unchanged && options.prove).then_some(Self {
            ledger,
            at,
            control_size,
            range,
            direction,
            limit,
            keys_only,
        })
    }
}

type Pages = Vec<(PageId, JoinHandle<Option<ScanPage>>)>;

#[derive(Clone, Default)]
pub(in crate::api) struct PreparedPages(Arc<Mutex<Pages>>);

impl PreparedPages {
    /// Starts `read` in the background, unless there are too many pages already.
    pub(super) fn prepare(&self, id: PageId, read: impl FnOnce() -> Option<ScanPage> + Send + 'static) {
        let mut pages = self.lock();
        if pages.len() >= MAX_PAGES {
            return;
        }
        pages.push((id.clone(), host::blocking(read)));
        let this = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(LIFETIME).await;
            this.remove(&id);
        });
    }

    /// Waits for a page that was started. `None` also if reading it failed: the caller repeats the read, and reports the failure.
    pub(super) async fn take(&self, id: Option<PageId>) -> Option<ScanPage> {
        self.remove(&id?)?.await.ok()?
    }

    #[cfg(test)]
    pub(in crate::api) fn count(&self) -> usize {
        self.lock().len()
    }

    fn remove(&self, id: &PageId) -> Option<JoinHandle<Option<ScanPage>>> {
        let mut pages = self.lock();
        let position = pages.iter().position(|(prepared, _)| prepared == id)?;
        Some(pages.remove(position).1)
    }

    fn lock(&self) -> MutexGuard<'_, Pages> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
