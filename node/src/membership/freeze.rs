//! Freezing and thawing ledgers, for operators. A frozen ledger accepts no transactions.
//!
//! Contract: as for the members ([`service`](super::service)). A request is judged on a state that has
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
};
use quorate_ledger::{
    outcome::{Rejection, RequestOutcome},
    system::{FreezeRecord, FreezeState, MAX_FREEZE_REASON, frozen_key},
};

use super::{MembershipService, refusal::Refusal};
use crate::store::{faults::StoreFault, state::Freeze};

/// What an operator asks for.
#[derive(Debug, Clone, Copy)]
pub struct Freezing<'a> {
    pub ledger: &'a LedgerName,
    /// Whether the ledger should be frozen.
    pub state: FreezeState,
    pub reason: &'a str,
    /// Refuse unless the ledger's newest document has this revision (0: it was never frozen).
    pub expected: Option<u64>,
}

/// The freeze of a ledger as it is now.
#[derive(Debug, Clone)]
pub struct Frozen {
    /// Its newest freeze document; `None` if it was never frozen.
    pub freeze: Option<Freeze>,
    /// Its size. A frozen ledger does not grow.
    pub size: TreeSize,
}

impl Frozen {
    fn is_frozen(&self) -> bool {
        self.freeze.as_ref().is_some_and(|freeze| freeze.record.is_frozen())
    }

    fn revision(&self) -> u64 {
        self.freeze.as_ref().map_or(0, |freeze| Revision::get(freeze.revision))
    }
}

impl MembershipService {
    /// Freezes or thaws a ledger.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn freeze(&self, asked: Freezing<'_>) -> Result<Frozen, Refusal> {
        let Freezing { ledger, state, reason, expected } = asked;
        if ledger.is_system() {
            return Err(Refusal::NotFreezable(ledger.clone()));
        }
        if reason.len() > MAX_FREEZE_REASON {
            return Err(Refusal::ReasonTooLong { bytes: reason.len(), most: MAX_FREEZE_REASON });
        }
        let _one_at_a_time = self.alone().await;
        self.lead().await?;
        let before = self.frozen(ledger)?.ok_or_else(|| Refusal::UnknownLedger(ledger.clone()))?;
        if let Some(dropped) = self.node().state.view().cluster().dropped.get(ledger) {
            return Err(Refusal::Dropped(Arc::clone(dropped)));
        }
        let found = before.revision();
        if let Some(expected) = expected.filter(|expected| *expected != found) {
            return Err(Refusal::Freeze { ledger: ledger.clone(), expected, found });
        }
        let wanted = state == FreezeState::Frozen;
        if before.is_frozen() == wanted {
            return Ok(before);
        }
        let record = FreezeRecord::new(ledger, state, reason);
        let unchanged = vec![Precondition::at_revision(frozen_key(ledger), found)];
        let written = vec![(frozen_key(ledger), record.encode_to_vec())];
        let outcome = self.proposer().submit(written, unchanged).await?;
        let after = self.frozen(ledger)?.ok_or_else(|| Refusal::UnknownLedger(ledger.clone()))?;
        match outcome {
            RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(after),
            // Another operator was faster, and wanted the same.
            RequestOutcome::Rejected(Rejection::Precondition { .. }) if after.is_frozen() == wanted => {
                Ok(after)
            }
            RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
                Err(Refusal::Freeze { ledger: ledger.clone(), expected: found, found: after.revision() })
            }
            RequestOutcome::Rejected(rejection) => Err(Refusal::Rules(rejection.to_string())),
        }
    }

    /// The freeze of a ledger as of the last applied block; `None` if there is no such ledger.
    fn frozen(&self, ledger: &LedgerName) -> Result<Option<Frozen>, StoreFault> {
        let view = self.node().state.view();
        let Some(head) = view.ledger(ledger) else {
            return Ok(None);
        };
        Ok(Some(Frozen { freeze: view.freeze(ledger)?, size: head.size() }))
    }
}
