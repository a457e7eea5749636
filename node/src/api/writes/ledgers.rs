//! Creating and listing ledgers.
//!
//! A ledger is created by a transaction in `_system` that puts its record under a key never written before.
//! Every replica creates the ledger when it applies that block.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    entry::Operation,
    name::LedgerName,
    position::{LogIndex, TreeSize},
    precondition::Precondition,
};
use quorate_ledger::{
    block,
    outcome::{Rejection, RequestOutcome},
    system::{LedgerRecord, ledger_key},
};
use quorate_proto::v1;

use super::salts::draw;
use crate::{
    api::{
        auth::caller::Caller,
        callers::CallOrigin,
        errors::{Problem, Reason, key_reused},
        interface::Api,
        log::proofs::{self, misplaced},
        validation::CheckedCreate,
    },
    sequencer::system_records,
    store::state::{Freeze, StoredContent},
};

/// A snapshot offer is one peer message with a cosigned note for each ledger. This many fit, even with the longest names and the most
/// cosigners. Only the API enforces it, so that all releases apply a block alike, and a cluster that has more keeps working.
const MAX_LEDGERS: usize = 100_000;

fn check_ledger_count(existing: usize) -> Result<(), Problem> {
    if existing < MAX_LEDGERS {
        return Ok(());
    }
    let problem = format_args!(
        "the cluster has reached the limit of {MAX_LEDGERS} ledgers: use an existing ledger, or another cluster"
    );
    Err(Reason::QuotaExceeded.of("ledger", problem).into())
}

impl Api {
    pub(in crate::api) async fn answer_create_ledger(
        &self,
        request: v1::CreateLedgerRequest,
        caller: &Caller,
    ) -> Result<v1::CreateLedgerResponse, Problem> {
        let checked = CheckedCreate::new(request)?;
        let name = checked.ledger;
        let key = Bytes::from(ledger_key(&name));
        let put = block::Put {
            salt: Bytes::copy_from_slice(&draw()?),
            attributes: Bytes::new(),
            value: self.record_of(&name).encode_to_vec().into(),
            expires_at: 0,
        };
        let write = block::Write { key: key.clone(), put: Some(put), erase: None };
        let new = Precondition::Absent(key.clone());
        let once = (checked.idempotency_key, checked.not_after);
        let request = self.completed(&LedgerName::system(), once, vec![write], vec![new], caller)?;
        self.check_space()?;
        // A retry of the request that created the last ledger must still get its result.
        if self.view().ledger(&name).is_none() {
            check_ledger_count(self.view().ledgers().len())?;
        }
        let index = match self.backend().submit(request, Duration::MAX).await? {
            RequestOutcome::Committed(committed) => committed.index,
            RequestOutcome::Known { index } => index,
            RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
                let problem = format_args!("{name} exists already: a name is never used twice");
                return Err(Reason::LedgerExists.of("ledger", problem).into());
            }
            RequestOutcome::Rejected(rejection) => return Err(rejection.into()),
        };
        Ok(v1::CreateLedgerResponse {
            transaction: Some(self.registration(index, &key)?),
            ledger: Some(self.info(&name)?),
        })
    }

    /// The transaction of `_system` at `index`, if it is the one that put `key`.
    fn registration(&self, index: LogIndex, key: &[u8]) -> Result<v1::Transaction, Problem> {
        let view = self.view();
        let gone = || misplaced(index, "the transaction that registered a ledger has to be here");
        let system = view.ledger(&LedgerName::system()).ok_or_else(gone)?;
        let mut transaction = proofs::transaction(system, index)?.ok_or_else(gone)?;
        let [shown] = transaction.operations.as_mut_slice() else {
            return Err(key_reused(index).into());
        };
        if shown.operation.get(Operation::FIXED_LEN..) != Some(key) {
            return Err(key_reused(index).into());
        }
        if let StoredContent::Present(content) = system.content(index, 0)? {
            shown.contents = Some(proofs::contents(content, index)?);
        }
        Ok(transaction.into())
    }

    /// The ledgers that the caller has to do with.
    pub(in crate::api) async fn answer_list_ledgers(
        &self,
        origin: &CallOrigin,
    ) -> Result<v1::ListLedgersResponse, Problem> {
        self.read_barrier().await?;
        // Only now: a node that has just joined did not know the caller's key before it caught up.
        let caller = self.permit("ListLedgers", origin, &v1::ListLedgersRequest {})?;
        let view = self.view();
        let mut names: Vec<LedgerName> =
            view.ledgers().iter().map(|ledger| ledger.head().name.clone()).collect();
        names.retain(|name| caller.sees(&view.cluster().access, name));
        names.sort_unstable();
        let ledgers = names.iter().map(|name| self.info(name));
        Ok(v1::ListLedgersResponse { ledgers: ledgers.collect::<Result<_, _>>()? })
    }

    fn info(&self, name: &LedgerName) -> Result<v1::LedgerInfo, Problem> {
        let LedgerRecord { name: text, origin, log_vkey } = self.record_of(name);
        let view = self.view();
        let size = view.ledger(name).map_or(TreeSize::ZERO, |ledger| ledger.size()).get();
        let freeze = view.freeze(name)?.map(freeze);
        let archive = view.cluster().dropped.get(name).map(|dropped| dropped.location().to_owned());
        Ok(v1::LedgerInfo {
            name: text,
            origin,
            log_vkey,
            size,
            freeze,
            archive: archive.unwrap_or_default(),
        })
    }

    fn record_of(&self, name: &LedgerName) -> LedgerRecord {
        system_records::ledger_record(&self.parts().node, name, self.backend().log_vkey(name))
    }
}

/// Converts to the wire type.
pub(in crate::api) fn freeze(freeze: Freeze) -> v1::LedgerFreeze {
    let frozen = freeze.record.is_frozen();
    v1::LedgerFreeze { frozen, reason: freeze.record.reason, revision: freeze.revision.get() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_ledger_is_created_beyond_the_limit() {
        assert!(check_ledger_count(MAX_LEDGERS - 1).is_ok());
        assert!(matches!(check_ledger_count(MAX_LEDGERS), Err(Problem::Refused(_))));
    }
}
