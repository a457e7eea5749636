//! Commits a decision.

use quorate_client::{Ledger, Precondition};
use quorate_keys::registry::TABLE_DECISION;

use super::store::History;
use crate::error::Error;
use crate::format::{Action, Decision, FORMAT};
use crate::pending::Pending;
use crate::row::to_json;

impl History {
    /// The ledger that was current at the last update. A decision goes there or fails, so that its rows and the transactions that it
    /// depends on are in the same ledger.
    pub(crate) fn ledger(&self) -> Ledger {
        self.source.trail.current().clone()
    }

    /// Commits a decision with the last of its rows, unless another was made since the last update.
    pub(crate) async fn decide(
        &mut self,
        mut pending: Pending,
        reason: &str,
        action: Action,
    ) -> Result<(), Error> {
        let number = self.state.decision.max(self.state.ignored_decision).saturating_add(1);
        let key = TABLE_DECISION.key(format!("{number:012x}"));
        pending.put(
            key.clone(),
            to_json(&Decision { format: FORMAT, number, reason: reason.to_owned(), action }),
        );
        match Box::pin(self.ledger().commit(pending.take().precondition(Precondition::at_revision(key, 0))))
            .await
        {
            Err(quorate_client::Error::Rejected(why)) if why.precondition.is_some() => {
                return Err(Error::Busy("another acceptance or erasure was recorded meanwhile"));
            }
            committed => drop(committed?),
        }
        self.refresh().await?;
        if self.state.ignored_decision == number {
            return Err(Error::Refused(
                "the acceptance does not count, because the capture runs as the same principal".to_owned(),
            ));
        }
        Ok(())
    }
}
