//! What the cluster has done for a client, so that a program that fails afterwards can say so.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::position::LogIndex;

/// The transactions and administrative changes that the cluster has acknowledged to a client and its clones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Changes {
    /// How many there are. Requests of unknown outcome are not counted.
    pub count: u64,
    /// The ledger and the log index of the transaction that was returned last.
    pub last_commit: Option<(Arc<str>, LogIndex)>,
}

#[derive(Debug, Default)]
pub(crate) struct ChangeCounter(Mutex<Changes>);

impl ChangeCounter {
    pub(crate) fn count_one(&self) {
        self.lock().count += 1;
    }

    pub(crate) fn set_last_commit(&self, ledger: Arc<str>, index: LogIndex) {
        self.lock().last_commit = Some((ledger, index));
    }

    pub(crate) fn get(&self) -> Changes {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Changes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
