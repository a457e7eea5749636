//! The result of reading a key.

use std::sync::Arc;

use quorate_core::answer::{Reading, TrailErasures};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;
use quorate_proto::v1;
use quorate_verifier::{Distrust, Entry, KeyState, Value, Written, unverified_entry};

/// What a key holds.
#[derive(Debug, Clone)]
pub struct Read<T> {
    /// The value, if there is one.
    pub value: T,
    /// Whether there is a value, and why not if there is none.
    pub state: KeyState,
    /// The newest write of the key; `None` if it was never written.
    pub written: Option<Written>,
    /// The size of the ledger when it was read.
    pub size: TreeSize,
    /// The checkpoint that the answer was proven under; `None` for an unverified read.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Read<Option<Value>> {
    pub(crate) fn proven(reading: Reading, checkpoint: &Arc<CertifiedCheckpoint>) -> Self {
        let Entry { value, state, written, .. } = reading.into();
        Self {
            value,
            state,
            written,
            size: checkpoint.checkpoint().size,
            checkpoint: Some(Arc::clone(checkpoint)),
        }
    }

    /// From an answer without proofs.
    pub(crate) fn claimed(
        item: Option<v1::Item>,
        size: u64,
        erased: &TrailErasures,
    ) -> Result<Self, Distrust> {
        let entry = item.map(|item| unverified_entry(item, erased)).transpose()?;
        let size = TreeSize::new(size);
        Ok(match entry {
            Some(Entry { value, state, written, .. }) => {
                Self { value, state, written, size, checkpoint: None }
            }
            None => {
                Self { value: None, state: KeyState::NeverWritten, written: None, size, checkpoint: None }
            }
        })
    }
}
