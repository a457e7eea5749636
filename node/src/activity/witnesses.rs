//! How far each outside witness has come with each ledger, for `quorate status` and the metrics. Nothing is decided by
//! it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use quorate_core::{name::LedgerName, position::TreeSize};

use crate::sync::lock;

/// What a witness has cosigned of a ledger.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WitnessStatus {
    /// Largest size that it cosigned, as far as this node knows; zero: none.
    pub size: TreeSize,
    /// When it signed that, seconds since the Unix epoch.
    pub time_s: u64,
    /// Checkpoints that this node sent it.
    pub submitted: u64,
    /// How many of these it cosigned.
    pub accepted: u64,
    /// Why it did not cosign the last one; `None`: it did.
    pub problem: Option<String>,
}

/// The status of each witness, by the name of its key, and ledger. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct WitnessStatuses(Arc<Mutex<BTreeMap<(String, LedgerName), WitnessStatus>>>);

impl WitnessStatuses {
    /// A copy of the present state.
    #[must_use]
    pub fn now(&self) -> BTreeMap<(String, LedgerName), WitnessStatus> {
        lock(&self.0).clone()
    }

    pub(crate) fn change(&self, witness: &str, ledger: &LedgerName, change: impl FnOnce(&mut WitnessStatus)) {
        let mut all = lock(&self.0);
        change(all.entry((witness.to_owned(), ledger.clone())).or_default());
    }
}
