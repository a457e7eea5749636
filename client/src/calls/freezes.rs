//! Reads the history of a ledger's freezes.

use prost::Message as _;
use quorate_core::frozen::{FreezeRecord, frozen_key};
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, Micros};

use super::system_records::unreadable;
use crate::client::Client;
use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::ReadOptions;

/// A freeze or thaw of a ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreezeChange {
    /// Whether it is a freeze.
    pub frozen: bool,
    /// The reason that the operator gave.
    pub reason: String,
    /// The log index of the change in `_system`.
    pub index: LogIndex,
    /// The time of its block.
    pub time: Micros,
}

impl Client {
    /// Returns every freeze and thaw of a ledger, oldest first, with proof that none is missing.
    ///
    /// # Errors
    /// [`Error`], also if the policy does not include `_system`.
    pub async fn freeze_history(&self, ledger: &str) -> Result<Vec<FreezeChange>, Error> {
        let name = LedgerName::new(ledger).map_err(|error| Error::invalid("ledger", error.to_string()))?;
        // This read is a detail of other calls, so it does not appear among the caller's first contacts.
        let system = Self::sharing(self.shared.clone()).ledger(LedgerName::SYSTEM);
        freezes_in(&system, &name, ReadOptions::new().linearizable()).await
    }
}

pub(super) async fn freezes_in(
    system: &Ledger,
    name: &LedgerName,
    options: ReadOptions,
) -> Result<Vec<FreezeChange>, Error> {
    let history = system.history(frozen_key(name)).options(options);
    let mut changes = Vec::new();
    for entry in Box::pin(history.oldest_first().all()).await? {
        let (value, time) =
            entry.value.zip(entry.time).ok_or_else(|| unreadable("a freeze is incomplete"))?;
        let record = FreezeRecord::decode(value.value).map_err(unreadable)?;
        changes.push(FreezeChange {
            frozen: record.is_frozen(),
            reason: record.reason,
            index: entry.index,
            time,
        });
    }
    Ok(changes)
}
