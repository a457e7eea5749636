//! Reads a ledger's freeze and drop records from receipts of `_system`.

use prost::Message as _;
use quorate_core::answer::Reading;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::name::LedgerName;
use quorate_core::receipt::Receipt;
use quorate_core::system::dropped::{DropRecord, dropped_key};
use quorate_core::system::frozen::{FreezeRecord, frozen_key};
use quorate_trail::names;
use quorate_trail::offline::{ProofError, System};

use super::coverage::Status;
use crate::summary::idle_until;

/// The revisions of a ledger's freeze record, oldest first. None may be left out, because the first rotation counts.
pub(super) struct Freezes<'a> {
    ledger: &'a LedgerName,
    revisions: u64,
}

impl<'a> Freezes<'a> {
    pub(super) const fn new(ledger: &'a LedgerName) -> Self {
        Self { ledger, revisions: 0 }
    }

    /// Adds the next revision, and returns the ledger's status if that is a rotation.
    pub(super) fn add(
        &mut self,
        system: &System<'_>,
        receipt: &Receipt,
    ) -> Result<Option<Status>, ProofError> {
        self.revisions += 1;
        let transaction = system.transaction(receipt)?;
        let put = transaction.operation_on(&frozen_key(self.ledger));
        let put = put.filter(|put| put.operation().revision.get() == self.revisions);
        let record = put.and_then(|put| FreezeRecord::decode(&*put.contents()?.value).ok());
        let record =
            record.ok_or(ProofError::Invalid("this is not the next revision of its freeze record"))?;
        let successor = names::successor(self.ledger.as_str(), &record.reason).filter(|_| record.is_frozen());
        Ok(successor.map(|successor| Status::Rotated {
            successor: successor.to_owned(),
            time: transaction.leaf().time,
        }))
    }

    /// The status of a ledger that no revision has rotated. `None` if the receipt shows another number of revisions.
    pub(super) fn close(&self, system: &System<'_>, receipt: &Receipt) -> Result<Option<Status>, ProofError> {
        let state = system.state(receipt)?;
        let reading = state.get(&frozen_key(self.ledger));
        let reading = reading.map_err(|_| ProofError::Invalid("the receipt is not of its freeze record"))?;
        let revisions = reading.write().map_or(0, |write| write.operation().revision.get());
        let until = state.state().time().max(idle_until(state.state().checkpoint()));
        Ok((revisions == self.revisions).then_some(Status::Current { until }))
    }
}

/// Verifies that a ledger was dropped at this checkpoint.
pub(super) fn check_drop(
    system: &System<'_>,
    ledger: &LedgerName,
    receipt: &Receipt,
    checkpoint: &Checkpoint,
) -> Result<(), ProofError> {
    let record = match system.state(receipt)?.get(&dropped_key(ledger)) {
        Ok(Reading::Value(value)) => DropRecord::decode(value.bytes()).ok(),
        _ => None,
    };
    let record = record.ok_or(ProofError::Invalid("the receipt is not of its drop record"))?;
    if record.size != checkpoint.size.get() || record.root.as_ref() != checkpoint.root.as_bytes() {
        return Err(ProofError::Invalid(
            "its checkpoint is not the final one in its drop record, so its end is missing",
        ));
    }
    Ok(())
}
