//! Commits a decision and its rows.

use quorate_client::{Ledger, Precondition};
use quorate_keys::Key;
use quorate_keys::registry::TABLE_DECISION;

use super::store::History;
use crate::error::Error;
use crate::format::{Action, Decision, FORMAT, Kind, Unit};
use crate::name::TableName;
use crate::pending::Pending;
use crate::row::to_json;

/// A decision whose rows are being written. They count only once it closes their units.
pub(crate) struct Draft {
    /// The ledger that was current at the last update. The decision goes there or fails, so that its rows and the transactions that
    /// it depends on are in the same ledger.
    ledger: Ledger,
    number: i64,
    pending: Pending,
}

impl Draft {
    /// The capture counts its own units from 1, and never gets this far.
    pub(crate) fn new_unit() -> Result<Unit, Error> {
        let random = getrandom::u64().map_err(Error::Random)?;
        Ok(Unit::new((random >> 12 | 1 << 52).cast_signed()))
    }

    fn key(&self) -> Key {
        TABLE_DECISION.key(format!("{:012x}", self.number))
    }

    pub(crate) async fn add(
        &mut self,
        unit: &mut Unit,
        kind: Kind,
        table: &TableName,
        value: &impl serde::Serialize,
    ) -> Result<(), Error> {
        for (key, part) in unit.add(kind, table, &to_json(value)) {
            if self.pending.is_full() {
                self.commit().await?;
            }
            self.pending.put(key, part);
        }
        Ok(())
    }

    /// Every part requires that no other decision was made. Otherwise a baseline could record rows that were erased meanwhile.
    async fn commit(&mut self) -> Result<(), Error> {
        let transaction = self.pending.take().precondition(Precondition::at_revision(self.key(), 0));
        match Box::pin(self.ledger.commit(transaction)).await {
            Err(quorate_client::Error::Rejected(why)) if why.precondition.is_some() => {
                Err(Error::Busy("another acceptance or erasure was recorded meanwhile"))
            }
            committed => Ok(committed.map(drop)?),
        }
    }
}

impl History {
    pub(crate) fn draft(&self) -> Draft {
        let number = self.state.decision.max(self.state.ignored_decision).saturating_add(1);
        Draft { ledger: self.source.trail.current().clone(), number, pending: Pending::default() }
    }

    pub(crate) async fn decide(
        &mut self,
        mut draft: Draft,
        reason: &str,
        action: Action,
    ) -> Result<(), Error> {
        let decision = Decision { format: FORMAT, number: draft.number, reason: reason.to_owned(), action };
        draft.pending.put(draft.key(), to_json(&decision));
        draft.commit().await?;
        self.refresh().await?;
        if self.state.ignored_decision == draft.number {
            return Err(Error::Refused(
                "the acceptance does not count, because the capture runs as the same principal".to_owned(),
            ));
        }
        Ok(())
    }
}
