//! Opens a log, and reads and changes its signers.

use quorate_client::{
    Ledger, LogIndex, Micros, Precondition, PutOptions, ReadOptions, Revision, Transaction, Value,
};
use quorate_core::tree::Frontier;
use quorate_keys::Key;

use super::descriptor::Descriptor;
use super::layout;
use crate::error::{Error, is_conflict};
use crate::format::json;
use crate::signer::registry::Signers;

/// A transparency log in a ledger. Reading it needs the role `reader`, and changing it the role `notary`.
#[derive(Debug, Clone)]
pub struct Log {
    pub(super) ledger: Ledger,
    pub(super) descriptor: Descriptor,
}

impl Log {
    /// The ledger that holds the log unless another is named.
    pub const DEFAULT_LEDGER: &str = "sigstore";

    /// Opens the log in a ledger, or fails with [`Error::NoLog`].
    pub async fn open(ledger: Ledger) -> Result<Self, Error> {
        let read = match ledger.get(layout::DESCRIPTOR, ReadOptions::new()).await {
            Ok(read) if read.written.is_some() => read,
            Ok(_) | Err(quorate_client::Error::NotFound { .. }) => {
                return Err(Error::NoLog(ledger.name().to_owned()));
            }
            Err(error) => return Err(error.into()),
        };
        let descriptor = Descriptor::decode(&written_once(layout::DESCRIPTOR, read.value)?.value)?;
        Ok(Self { ledger, descriptor })
    }

    /// The log's URL and public key.
    pub const fn descriptor(&self) -> &Descriptor {
        &self.descriptor
    }

    /// The current rules and untrusts. Verdicts depend on them, so the read has an [age limit](Ledger::for_verdicts).
    pub async fn signers(&self) -> Result<Signers, Error> {
        let log = Self { ledger: self.ledger.for_verdicts(), descriptor: self.descriptor.clone() };
        decode_signers(&log.require(layout::SIGNERS, ReadOptions::new()).await?.value)
    }

    /// Changes the signers atomically, and returns the result. No gateway appends an entry under the old rules afterwards.
    pub async fn change_signers(
        &self,
        change: impl Fn(&mut Signers) -> Result<(), Error>,
    ) -> Result<Signers, Error> {
        loop {
            let stored = self.require(layout::SIGNERS, ReadOptions::new()).await?;
            let mut signers = decode_signers(&stored.value)?;
            change(&mut signers)?;
            let unchanged = Precondition::at_revision(layout::SIGNERS, stored.revision.get());
            match self
                .ledger
                .commit(
                    Transaction::new()
                        .put_reserved(layout::SIGNERS, json::encode(&signers), PutOptions::new())
                        .precondition(unchanged),
                )
                .await
            {
                Ok(_) => return Ok(signers),
                Err(error) if is_conflict(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    pub(super) async fn require(&self, key: Key, options: ReadOptions) -> Result<Value, Error> {
        self.ledger.get(&key, options).await?.value.ok_or_else(|| Error::damaged_key(key))
    }

    pub(super) async fn tree(&self) -> Result<Frontier, Error> {
        layout::decode_head(&self.require(layout::HEAD, ReadOptions::new()).await?.value)
    }

    /// The tree that a transaction produced, and the ledger's time of that transaction.
    pub(super) async fn batch_at(&self, transaction: LogIndex) -> Result<(Frontier, Micros), Error> {
        let (head, time) = write_at(&self.ledger, &layout::HEAD, transaction).await?;
        Ok((layout::decode_head(&head.value)?, time))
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
    value.filter(|value| value.revision == Revision::FIRST).ok_or_else(|| Error::damaged_key(key))
}

pub(super) fn decode_signers(value: &[u8]) -> Result<Signers, Error> {
    serde_json::from_slice(value).map_err(|_| Error::damaged_key(layout::SIGNERS))
}
