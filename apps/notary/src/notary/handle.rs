//! The [`Notary`] type.

use std::fmt;
use std::sync::Arc;

use quorate_client::{Ledger, Read, ReadOptions, Value};
use quorate_verdict::Record;

use crate::observer::Observer;

/// Most artifacts in a transaction, or in a read.
pub(super) const BATCH: usize = 500;
/// Transactions, or reads, in flight at a time.
pub(super) const IN_FLIGHT: usize = 4;

/// Notarizes and authenticates artifacts in one ledger. Cloning is cheap.
#[derive(Clone)]
pub struct Notary {
    pub(super) ledger: Ledger,
    pub(super) read_options: ReadOptions,
    pub(super) observer: Arc<dyn Observer>,
}

impl Notary {
    /// Creates a notary that verifies every read. Its verdicts have an [age limit](Ledger::for_verdicts).
    pub fn new(ledger: Ledger) -> Self {
        Self { ledger, read_options: ReadOptions::new(), observer: Arc::new(()) }
    }

    /// Sets the options for reading records and SBOMs. A verdict is only as fresh and as well proven as these reads.
    /// [`Notary::list`] ignores the options.
    #[must_use]
    pub fn with_read_options(self, read_options: ReadOptions) -> Self {
        Self { read_options, ..self }
    }

    /// The same notary with the age limit for verdicts. Writes do without it, so that it can never block an untrust.
    pub(super) fn for_verdicts(&self) -> Self {
        Self { ledger: self.ledger.for_verdicts(), ..self.clone() }
    }

    /// Reports progress and notices to `observer`.
    #[must_use]
    pub fn with_observer(self, observer: impl Observer + 'static) -> Self {
        Self { observer: Arc::new(observer), ..self }
    }
}

impl fmt::Debug for Notary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Notary").field("ledger", &self.ledger).finish_non_exhaustive()
    }
}

pub(super) fn record_in(key: &[u8], read: &Read<Option<Value>>) -> Option<Record> {
    Record::read(key, &read.value.as_ref()?.value)
}
