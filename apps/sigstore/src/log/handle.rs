//! Opens a log, and reads the keys of its tree.
//!
//! A gateway never marks a write as an amendment, whereas a builder can rewrite the head in no other way. Such a value is damage,
//! and so is every entry of the transaction that wrote it.

use quorate_client::{Client, Ledger, LogIndex, Micros, ReadOptions, Revision, TreeSize, Value};
use quorate_core::tree::Frontier;
use quorate_keys::Key;

use super::descriptor::Descriptor;
use super::layout;
use super::succession::{ClosedLog, Restore, Succession};
use crate::error::Error;

/// A transparency log in a ledger. Reading it needs the role `reader`, and changing it the role `notary`.
#[derive(Debug, Clone)]
pub struct Log {
    pub(super) ledger: Ledger,
    /// The keys when the log was opened.
    pub(super) opened: Succession,
    pub(super) restore: Option<Restore>,
}

impl Log {
    /// The ledger that holds the log unless another is named.
    pub const DEFAULT_LEDGER: &str = "sigstore";

    /// Opens the log in the ledger with this name, or fails with [`Error::NoLog`].
    pub async fn open_in(client: &Client, ledger: &str) -> Result<Self, Error> {
        Ok(Self { restore: Some(Restore::of(client)), ..Self::open(client.ledger(ledger)).await? })
    }

    /// Like [`Self::open_in`], for readers. This handle cannot ask the cluster whether it was restored, so do not append with it.
    pub async fn open(ledger: Ledger) -> Result<Self, Error> {
        match Succession::read(&ledger, ReadOptions::new()).await {
            Ok(Some(opened)) => Ok(Self { ledger, opened, restore: None }),
            Ok(None) | Err(Error::Client(quorate_client::Error::NotFound { .. })) => {
                Err(Error::NoLog(ledger.name().to_owned()))
            }
            Err(error) => Err(error),
        }
    }

    /// The log's URL and public key when it was opened.
    pub const fn descriptor(&self) -> &Descriptor {
        &self.opened.current
    }

    /// The keys before that one, oldest first.
    pub fn closed(&self) -> &[ClosedLog] {
        &self.opened.closed
    }

    /// The number of entries.
    pub async fn size(&self) -> Result<TreeSize, Error> {
        Ok(self.tree().await?.size())
    }

    pub(super) async fn tree(&self) -> Result<Frontier, Error> {
        tree_in(self.ledger.get(layout::HEAD, ReadOptions::new()).await?.value.as_ref())
    }

    /// The tree that a transaction produced, and the ledger's time of that transaction.
    pub(super) async fn batch_at(&self, transaction: LogIndex) -> Result<(Frontier, Micros), Error> {
        let (head, time) = write_at(&self.ledger, &layout::HEAD, transaction).await?;
        Ok((tree_in(Some(&head))?, time))
    }
}

/// The value that a transaction wrote to a key, with its time.
pub(crate) async fn write_at(
    ledger: &Ledger,
    key: &Key,
    transaction: LogIndex,
) -> Result<(Value, Micros), Error> {
    let page =
        ledger.history(key).options(ReadOptions::new().at(transaction)).page_size(1).next_page().await?;
    let write = page.into_iter().flat_map(|page| page.entries).find(|write| write.index == transaction);
    write
        .and_then(|write| write.value.zip(write.time))
        .ok_or_else(|| Error::Damaged(format!("transaction {transaction} did not write {key}")))
}

/// Requires that a key still holds the first value that was written to it.
pub(super) fn written_once(key: impl AsRef<[u8]>, value: Option<Value>) -> Result<Value, Error> {
    value
        .filter(|value| value.revision == Revision::FIRST && !value.is_amendment())
        .ok_or_else(|| Error::damaged_key(key))
}

/// Decodes a value of the head, which must exist.
pub(super) fn tree_in(head: Option<&Value>) -> Result<Frontier, Error> {
    let head = head.filter(|head| !head.is_amendment()).ok_or_else(|| Error::damaged_key(layout::HEAD))?;
    layout::decode_head(&head.value)
}
