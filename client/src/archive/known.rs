//! The ledgers that a client has proven to be dropped, and their open archives.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_core::dropped::DroppedLedger;
use quorate_core::name::LedgerName;
use tokio::sync::OnceCell;

use super::index::Index;
use super::source::ArchiveSource;
use crate::error::Error;

/// A drop is final, so nothing here ever becomes stale.
#[derive(Debug, Default)]
pub(crate) struct Archives {
    source: Option<Arc<dyn ArchiveSource>>,
    known: Mutex<BTreeMap<LedgerName, Arc<Known>>>,
}

/// A ledger whose drop is proven.
#[derive(Debug)]
pub(crate) struct Known {
    pub(crate) ledger: Arc<DroppedLedger>,
    index: OnceCell<Arc<Index>>,
}

impl Archives {
    pub(crate) fn new(source: Option<Arc<dyn ArchiveSource>>) -> Self {
        Self { source, known: Mutex::default() }
    }

    pub(crate) fn known(&self, name: &LedgerName) -> Option<Arc<Known>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    pub(crate) fn remember(&self, ledger: DroppedLedger) -> Arc<Known> {
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let name = ledger.name().clone();
        let new = || Arc::new(Known { ledger: Arc::new(ledger), index: OnceCell::new() });
        Arc::clone(known.entry(name).or_insert_with(new))
    }

    /// Reads the whole archive the first time, however long that takes.
    pub(crate) async fn open(&self, known: &Known) -> Result<Arc<Index>, Error> {
        let source = self.source.clone().ok_or_else(|| Error::dropped(&known.ledger))?;
        let ledger = Arc::clone(&known.ledger);
        known
            .index
            .get_or_try_init(|| blocking(move || Index::open(&*source, ledger).map(Arc::new)))
            .await
            .cloned()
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
