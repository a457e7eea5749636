//! Refers a caller from a checkpoint that lacks cosignatures to the next one that has them.
//!
//! A skipped checkpoint cannot be signed later, because a smaller size with a later time is evidence of a rollback.

use quorate_core::position::TreeSize;
use quorate_proto::{convert, v1::ErrorDetail};

use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
    },
    signer::Requirement,
    store::{faults::StoreFault, state::LedgerView},
};

/// The most stored checkpoints that one call examines.
const SEARCHED: usize = 256;

impl Api {
    /// Adds the next certified checkpoint to a `not_certified` refusal of `size`.
    pub(super) fn with_next_certified(
        &self,
        problem: Problem,
        ledger: &LedgerView,
        size: TreeSize,
        need: Requirement,
    ) -> Problem {
        let Problem::Refused(status) = &problem else { return problem };
        if convert::detail(status).is_none_or(|detail| detail.reason != Reason::NotCertified.row().0) {
            return problem;
        }
        match self.next_certified(ledger, size, need) {
            Ok(Some(next)) => {
                let message = format!("{}; the next certified checkpoint has size {next}", status.message());
                let detail = ErrorDetail { index: next.get().checked_sub(1), ..ErrorDetail::default() };
                Reason::NotCertified.detailed(message, detail).into()
            }
            Ok(None) => problem,
            Err(fault) => fault.into(),
        }
    }

    fn next_certified(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
        need: Requirement,
    ) -> Result<Option<TreeSize>, StoreFault> {
        let enough = need.enough(self.backend().majority());
        let stored = self.view().cosignatures_from(ledger.id(), size, SEARCHED)?;
        // The cosignatures of witnesses are not stored.
        let certified = stored
            .into_iter()
            .filter(|(_, cosignatures)| need.witnesses == 0 && cosignatures.len() >= enough);
        let newest = self.backend().newest_meeting(&ledger.head().name, need);
        Ok(certified.map(|(size, _)| size).chain([newest]).find(|next| *next > size))
    }
}
