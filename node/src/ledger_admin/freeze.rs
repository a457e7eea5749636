//! Freezing and thawing ledgers, for operators. A frozen ledger accepts no transactions.
//!
//! Contract: as for the members ([`MembershipService`]). A request is judged on a state that has
//! everything agreed on before, and becomes one transaction that is conditional on the document it replaces.
//! Asking for what is already the case is no error and writes nothing; if two operators decide differently on
//! the same state, one of them is refused. Free disk space is not checked: freezing is what one does when the
//! disk is full.

use std::sync::Arc;

use prost::Message;
use quorate_core::{
    name::LedgerName,
    position::{Revision, TreeSize},
    precondition::Precondition,
    system::change::{ChangeError, Freezing},
};
use quorate_ledger::{
    outcome::{Rejection, RequestOutcome},
    system::{MAX_FREEZE_REASON, frozen_key},
};

use crate::{
    membership::{MembershipService, Refusal},
    store::{faults::StoreFault, state::Freeze},
};

/// The freeze of a ledger as it is now.
#[derive(Debug, Clone)]
pub(crate) struct Frozen {
    /// Its newest freeze document; `None` if it was never frozen.
    pub(crate) freeze: Option<Freeze>,
    /// Its size. A frozen ledger does not grow.
    pub(crate) size: TreeSize,
}

impl Frozen {
    fn is_frozen(&self) -> bool {
        self.freeze.as_ref().is_some_and(|freeze| freeze.record.is_frozen())
    }

    fn revision(&self) -> u64 {
        self.freeze.as_ref().map_or(0, |freeze| Revision::get(freeze.revision))
    }
}

/// Freezes or thaws a ledger.
pub(crate) async fn freeze(service: &MembershipService, asked: Freezing<'_>) -> Result<Frozen, Refusal> {
    let Freezing { ledger, reason, .. } = asked;
    if ledger.is_system() {
        return Err(Refusal::NotFreezable(ledger.clone()));
    }
    if reason.len() > MAX_FREEZE_REASON {
        return Err(Refusal::ReasonTooLong { bytes: reason.len(), most: MAX_FREEZE_REASON });
    }
    let _one_at_a_time = service.alone().await;
    service.lead().await?;
    let before = frozen(service, ledger)?.ok_or_else(|| Refusal::UnknownLedger(ledger.clone()))?;
    if let Some(dropped) = service.node().state.view().cluster().dropped.get(ledger) {
        return Err(Refusal::Dropped(Arc::clone(dropped)));
    }
    let found = before.revision();
    let Some(record) = asked.plan(before.is_frozen(), found)? else { return Ok(before) };
    let unchanged = vec![Precondition::at_revision(frozen_key(ledger), found)];
    let written = vec![(frozen_key(ledger), record.encode_to_vec())];
    let outcome = service.proposer().submit(written, unchanged).await?;
    let after = frozen(service, ledger)?.ok_or_else(|| Refusal::UnknownLedger(ledger.clone()))?;
    match outcome {
        RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(after),
        // Another operator was faster, and wanted the same.
        RequestOutcome::Rejected(Rejection::Precondition { .. })
            if after.is_frozen() == record.is_frozen() =>
        {
            Ok(after)
        }
        RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
            Err(ChangeError::Freeze { ledger: ledger.clone(), expected: found, found: after.revision() }
                .into())
        }
        RequestOutcome::Rejected(rejection) => Err(Refusal::Rules(rejection.to_string())),
    }
}

/// The freeze of a ledger as of the last applied block; `None` if there is no such ledger.
fn frozen(service: &MembershipService, ledger: &LedgerName) -> Result<Option<Frozen>, StoreFault> {
    let view = service.node().state.view();
    let Some(head) = view.ledger(ledger) else {
        return Ok(None);
    };
    Ok(Some(Frozen { freeze: view.freeze(ledger)?, size: head.size() }))
}
