//! The record with which a ledger commits to its predecessor's final checkpoint.

use std::future::ready;

use futures::TryStreamExt as _;
use quorate_client::{Checkpoint, Error, Hash, Ledger, LogIndex, ReadOptions, TreeSize};
use quorate_core::answer::IncludedTransaction;
use quorate_keys::registry::TRAIL_LINK;
use serde::{Deserialize, Serialize};

/// The size and root that a ledger had when it was rotated. It has no origin, because a restore changes that and keeps the roots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub ledger: String,
    pub size: TreeSize,
    pub root: Hash,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    ledger: String,
    size: u64,
    root: String,
}

impl Link {
    #[must_use]
    pub fn to(ledger: &str, checkpoint: &Checkpoint) -> Self {
        Self { ledger: ledger.to_owned(), size: checkpoint.size, root: checkpoint.root }
    }

    #[must_use]
    pub fn encode(&self) -> String {
        let stored =
            Stored { ledger: self.ledger.clone(), size: self.size.get(), root: self.root.to_base64() };
        serde_json::json!(stored).to_string()
    }

    #[must_use]
    pub fn decode(value: &[u8]) -> Option<Self> {
        let Stored { ledger, size, root } = serde_json::from_slice(value).ok()?;
        Some(Self { ledger, size: TreeSize::new(size), root: Hash::from_base64(&root).ok()? })
    }

    /// The link that a transaction wrote.
    #[must_use]
    pub fn in_transaction(transaction: &IncludedTransaction) -> Option<Self> {
        Self::decode(&transaction.operation_on(TRAIL_LINK.root().as_ref())?.contents()?.value)
    }

    /// Reads the links in `successor` with their log indexes, oldest first. Any writer can add one, so a link counts only if it agrees
    /// with the predecessor.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn read_all(successor: &Ledger) -> Result<Vec<(LogIndex, Self)>, Error> {
        let history = successor.history(TRAIL_LINK.root()).options(ReadOptions::new().linearizable());
        let links = history.oldest_first().stream().try_filter_map(|entry| {
            let link = entry.value.and_then(|value| Self::decode(&value.value));
            ready(Ok(link.map(|link| (entry.index, link))))
        });
        links.try_collect().await
    }
}
