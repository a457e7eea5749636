//! The ledgers that a client has proven to be dropped, and their open archives.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use quorate_core::name::LedgerName;
use quorate_core::note::SignedNote;
use quorate_core::system::dropped::DroppedLedger;

use super::index::Index;
use super::source::ArchiveSource;
use crate::credentials::Warnings;
use crate::error::Error;

/// How many archives stay open while no call uses them. Each holds a few files and megabytes.
const KEPT_OPEN: usize = 4;

/// A drop is final, so nothing here ever becomes stale.
#[derive(derive_more::Debug)]
#[debug("Archives {{ source: {source:?}, .. }}")]
pub(crate) struct Archives {
    source: Option<Arc<dyn ArchiveSource>>,
    pub(crate) offline: Option<Offline>,
    known: Mutex<BTreeMap<LedgerName, Arc<Known>>>,
    /// The archives that were used last, the latest first.
    recent: Mutex<VecDeque<Arc<Index>>>,
    warnings: Warnings,
}

/// The only ledger of a client that has no cluster.
#[derive(Clone)]
pub(crate) struct Offline {
    pub(crate) ledger: DroppedLedger,
    pub(crate) checkpoint: SignedNote,
}

/// A ledger whose drop is proven.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) ledger: Arc<DroppedLedger>,
    /// Locked while the archive is opened.
    index: tokio::sync::Mutex<Weak<Index>>,
}

impl Archives {
    pub(crate) fn new(
        source: Option<Arc<dyn ArchiveSource>>,
        offline: Option<Offline>,
        warnings: Warnings,
    ) -> Self {
        let archives = Self { source, offline, known: Mutex::default(), recent: Mutex::default(), warnings };
        if let Some(offline) = &archives.offline {
            archives.remember(offline.ledger.clone());
        }
        archives
    }

    /// Refuses a ledger that an offline client cannot read.
    pub(crate) fn check_available(&self, name: &str) -> Result<(), Error> {
        match self.offline.as_ref().map(|offline| offline.ledger.name()) {
            Some(only) if only.as_str() != name => {
                let message = format!(
                    "ledger {name} cannot be read offline, because the archive is that of ledger {only}"
                );
                Err(Error::rejected("offline", "ledger", message))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn known(&self, name: &LedgerName) -> Option<Arc<Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    pub(crate) fn remember(&self, ledger: DroppedLedger) -> Arc<Known> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let name = ledger.name().clone();
        let new = || Arc::new(Known { ledger: Arc::new(ledger), index: tokio::sync::Mutex::default() });
        Arc::clone(known.entry(name).or_insert_with(new))
    }

    /// Reads the whole archive if it has no index, however long that takes.
    pub(crate) async fn open(&self, known: &Known) -> Result<Arc<Index>, Error> {
        let source = self.source.clone().ok_or_else(|| Error::dropped(&known.ledger))?;
        let mut open = known.index.lock().await;
        let index = match open.upgrade() {
            Some(index) => index,
            None => {
                let ledger = Arc::clone(&known.ledger);
                let warnings = self.warnings.clone();
                Arc::new(blocking(move || Index::open(&*source, ledger, warnings)).await?)
            }
        };
        *open = Arc::downgrade(&index);
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|other| !Arc::ptr_eq(other, &index));
        recent.push_front(Arc::clone(&index));
        recent.truncate(KEPT_OPEN);
        Ok(index)
    }
}

/// Runs work that reads an archive.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(Error::unreadable_archive(format!("reading an archive was interrupted: {error}"))),
    }
}
