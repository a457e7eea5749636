//! The [`Notary`] type.

use std::fmt;
use std::sync::Arc;

use quorate_client::{Ledger, Read, ReadOptions, Value};
use quorate_verdict::{Artifact, GatePolicy, Record};

use super::allowance::Allowance;
use crate::observer::Observer;

/// Most artifacts in a transaction, or in a read.
pub(super) const BATCH: usize = 500;
/// Transactions, or reads, in flight at a time.
pub(super) const IN_FLIGHT: usize = 4;
/// Histories and scans that are read concurrently. Each needs a call of its own.
pub(super) const CALLS_IN_FLIGHT: usize = 32;
/// The largest page that a node sends.
pub(super) const PAGE: u32 = 1_000;
/// What the record and the alias entry of a file take, with room to spare.
const BYTES_PER_ALIAS: usize = 8 << 10;

/// Notarizes and authenticates artifacts in one ledger. Cloning is cheap.
#[derive(Clone)]
pub struct Notary {
    pub(super) ledger: Ledger,
    pub(super) read_options: ReadOptions,
    pub(super) observer: Arc<dyn Observer>,
    pub(super) max_memory: usize,
    /// That of the lookup for which this notary reads.
    pub(super) allowance: Arc<Allowance>,
}

impl Notary {
    /// Creates a notary that verifies every read. Its verdicts have an [age limit](Ledger::for_verdicts).
    pub fn new(ledger: Ledger) -> Self {
        let (max_memory, allowance) = (GatePolicy::MAX_MEMORY, Arc::default());
        Self { ledger, read_options: ReadOptions::new(), observer: Arc::new(()), max_memory, allowance }
    }

    /// Sets the memory that the facts about one artifact may take, in bytes: see [`GatePolicy::max_memory`].
    #[must_use]
    pub fn with_max_memory(self, max_memory: usize) -> Self {
        Self { max_memory, ..self }
    }

    /// The same notary for one series of reads, which fail if they need too much memory. `artifacts` are the user's own choice, so the
    /// files of a directory raise the limit.
    pub(super) fn bounded(&self, artifacts: &[Artifact]) -> Self {
        let aliases = artifacts.iter().map(|artifact| artifact.aliases.len()).max().unwrap_or(0);
        let limit = self.max_memory.max(aliases.saturating_mul(BYTES_PER_ALIAS));
        Self { allowance: Arc::new(Allowance::new(limit)), ..self.clone() }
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
