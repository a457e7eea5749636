//! Reads the histories of freezes.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _};
use prost::Message as _;
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, Micros, Revision};
use quorate_core::state_tree::Query;
use quorate_core::system::frozen::{FROZEN_PREFIX, FreezeRecord, frozen_key};
use quorate_proto::v1;
use quorate_verifier as verify;

use super::scan::{MAX_PAGE, ScanPage};
use super::system_records::unreadable;
use crate::client::Client;
use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::values::Value;

const HISTORIES_IN_FLIGHT: usize = 32;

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

impl FreezeChange {
    fn read(value: Value, time: Micros) -> Result<Self, Error> {
        let record = FreezeRecord::decode(value.value).map_err(unreadable)?;
        Ok(Self { frozen: record.is_frozen(), reason: record.reason, index: value.index, time })
    }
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

    /// The same for all ledgers whose freeze keys match a query. It takes two calls for each page of them, and one for each ledger
    /// that was frozen or thawed more than once.
    pub(super) async fn freeze_histories(
        &self,
        keys: Query,
    ) -> Result<BTreeMap<LedgerName, Vec<FreezeChange>>, Error> {
        let system = Self::sharing(self.shared.clone()).ledger(LedgerName::SYSTEM);
        let latest = ReadOptions::new().linearizable();
        let mut scan = system.scan(keys, latest).with_absent().page_size(MAX_PAGE);
        let (mut histories, mut longer) = (BTreeMap::new(), Vec::new());
        while let Some(page) = Box::pin(scan.next_page()).await? {
            let times = Box::pin(times_of_writes(&system, &page)).await?;
            for entry in page.entries {
                let name = String::from_utf8_lossy(entry.key.strip_prefix(FROZEN_PREFIX).unwrap_or_default());
                let name = LedgerName::new(&name).map_err(unreadable)?;
                let only = entry.value.filter(|value| value.revision == Revision::FIRST);
                match only.and_then(|value| Some((*times.get(&value.index)?, value))) {
                    Some((time, value)) => {
                        drop(histories.insert(name, vec![FreezeChange::read(value, time)?]))
                    }
                    None => longer.push(name),
                }
            }
        }
        let read = async |name| freezes_in(&system, &name, latest).await.map(|changes| (name, changes));
        let reads: Vec<_> = longer.into_iter().map(read).collect();
        let reads = futures::stream::iter(reads).buffer_unordered(HISTORIES_IN_FLIGHT);
        histories.extend(reads.try_collect::<Vec<_>>().await?);
        Ok(histories)
    }
}

/// The proven times of the writes that a page shows, by log index. A node may leave some out.
///
/// A scan proves no times, but the response to a read as of an index includes the transaction of each write.
async fn times_of_writes(system: &Ledger, page: &ScanPage) -> Result<BTreeMap<LogIndex, Micros>, Error> {
    let Some(index) = page.size.last_index().filter(|_| !page.entries.is_empty()) else {
        return Ok(BTreeMap::new());
    };
    let options = ReadOptions::new().linearizable().at(index);
    let mut session = system.begin_read(options).await?;
    let request = v1::GetManyRequest {
        ledger: session.state.name(),
        keys: page.entries.iter().map(|entry| entry.key.clone()).collect(),
        options: Some(session.read_options(options)),
    };
    let answered = session.call(&request).await?;
    let (replica, response) = (answered.replica, answered.response);
    let accepted = system.accept(&mut session, &replica, response.checkpoint, None).await?;
    let written = response.answers.into_iter().filter_map(|answer| answer.item?.written);
    let times = session.or_reject(&replica, verify::transaction_times(&accepted.checkpoint, written))?;
    session.finish(&accepted).await?;
    Ok(times)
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
        changes.push(FreezeChange::read(value, time)?);
    }
    Ok(changes)
}
