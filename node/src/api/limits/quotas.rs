//! Rates and quotas: which requests count, and what they cost (docs/operations/limits.md).
//!
//! Contract: the leader judges a write before it goes into a block; without quotas that costs nothing. A request that is
//! committed already is never told that a quota is used up. The cluster's own ledgers and erases are free, so no quota keeps
//! anybody from logging in, verifying, running the cluster or destroying a value.

use quorate_core::{entry::request_id, name::LedgerName, system::access::ANONYMOUS};
use quorate_ledger::block::Request;

use super::accounts::{Cost, Reserved};
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
    },
    consensus::Role,
    store::{
        faults::StoreFault,
        state::{LedgerView, Usage},
    },
};

/// The calls that count as reads. Those for proofs do not: clients need them to verify what they have.
const READS: [&str; 7] =
    ["Get", "GetMany", "Scan", "History", "GetTransaction", "ListTransactions", "Subscribe"];

impl Api {
    /// Refuses a call that is one read too many.
    pub(in crate::api) fn charge_read(
        &self,
        call: &str,
        ledger: Option<&str>,
        principal: &str,
    ) -> Result<(), Problem> {
        let is_free =
            || ledger.and_then(|name| LedgerName::new(name).ok()).is_none_or(|name| name.is_system());
        let Some(quotas) = self.parts().quotas.now().filter(|_| READS.contains(&call) && !is_free()) else {
            return Ok(());
        };
        let (cost, now) = (Cost { reads: 1, ..Cost::default() }, self.parts().node.clock.monotonic());
        let charged = self.0.accounts.charge(principal, cost, (&quotas, &self.view()), now)?;
        charged.map(drop).map_err(|over| over.refuse().into())
    }

    /// Refuses a write that is too much. Keep what it returns until the write is applied.
    pub(in crate::api) async fn charge_write<'a>(
        &'a self,
        request: &Request,
        ledger: &LedgerName,
        principal: &'a str,
    ) -> Result<Option<Reserved<'a>>, Problem> {
        let Some(quotas) = self.parts().quotas.now() else { return Ok(None) };
        if ledger.is_system() || self.backend().consensus().role != Role::Leader {
            return Ok(None);
        }
        let charge = |look_up: bool| {
            let view = self.view();
            let keys =
                view.ledger(ledger).filter(|ledger| look_up && ledger.dropped().is_none()).map(AsRef::as_ref);
            let cost = Cost { writes: usage(request, keys)?, reads: 0 };
            self.0.accounts.charge(principal, cost, (&quotas, &view), self.parts().node.clock.monotonic())
        };
        let charged = match charge(false)? {
            Err(over) if over.limit == "keys" => charge(true)?,
            charged => charged,
        };
        match charged {
            Ok(reserved) => Ok(Some(reserved)),
            Err(over) if over.reason == Reason::QuotaExceeded && self.is_known(request, ledger).await? => {
                Ok(None)
            }
            Err(over) => Err(over.refuse().into()),
        }
    }

    /// Whether a request is committed already.
    async fn is_known(&self, request: &Request, ledger: &LedgerName) -> Result<bool, Problem> {
        // The leader before this one may have committed it.
        self.read_barrier().await?;
        let view = self.view();
        let Some(ledger) = view.ledger(ledger).filter(|ledger| ledger.dropped().is_none()) else {
            return Ok(false);
        };
        for author in [request.author.as_str(), ANONYMOUS] {
            if let Ok(id) = request_id(author, &request.idempotency_key)
                && ledger
                    .request(&id)?
                    .is_some_and(|known| self.parts().node.clock.agreed() <= known.not_after)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// What a request would add. Without a `ledger` to look in, which costs a read for each, every key that it puts counts as new.
fn usage(request: &Request, ledger: Option<&LedgerView>) -> Result<Usage, StoreFault> {
    let mut sum = Usage::default();
    for write in request.writes.iter().filter(|write| write.erase.is_none()) {
        let bytes = write.put.as_ref().map(|put| put.value.len() + put.attributes.len());
        let is_new =
            bytes.is_some() && ledger.map_or(Ok(None), |ledger| ledger.newest(&write.key))?.is_none();
        sum = sum + Usage::of_write(write.key.len() + bytes.unwrap_or(0), is_new);
    }
    Ok(sum)
}
