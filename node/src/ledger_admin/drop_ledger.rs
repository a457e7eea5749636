//! Dropping a frozen ledger, for operators.
//!
//! The caller has verified an archive and names the size and root that it found. Every replica compares them with the frozen
//! ledger, so a ledger that changed in the meantime is not dropped. Repeating a drop is not an error. Free disk space is not
//! checked, because a full disk is the reason for a drop.

use std::sync::Arc;

use prost::Message;
use quorate_core::{
    answer::LeafProof,
    hash::Hash,
    name::LedgerName,
    position::TreeSize,
    system::dropped::{DropRecord, DroppedLedger, dropped_key},
    trail,
};
use quorate_ledger::outcome::RequestOutcome;

use crate::{
    membership::{MembershipService, Refusal},
    store::{faults::StoreFault, state::LedgerView},
};

/// What an operator asks for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Dropping<'a> {
    pub(crate) ledger: &'a LedgerName,
    /// The size and the log root of the archive.
    pub(crate) archived: (TreeSize, Hash),
    pub(crate) location: &'a str,
}

/// Drops a ledger.
pub(crate) async fn drop_ledger(
    service: &MembershipService,
    asked: Dropping<'_>,
) -> Result<Arc<DroppedLedger>, Refusal> {
    let _one_at_a_time = service.alone().await;
    service.lead().await?;
    // These checks come first, so that a drop which cannot succeed does not enable the feature and prevent a downgrade.
    let ledger = droppable(service, asked)?;
    if let Some(dropped) = ledger.dropped() {
        return Ok(Arc::clone(dropped));
    }
    let record = DropRecord::new(asked.ledger, &ledger.head().frontier, last_leaf(&ledger)?, asked.location);
    drop(ledger);
    record.clone().validate().map_err(|error| Refusal::Rules(error.to_string()))?;
    let outcome = service
        .proposer()
        .submit(vec![(dropped_key(asked.ledger), record.encode_to_vec())], Vec::new())
        .await?;
    // After a rejection, this says what has changed.
    let dropped = droppable(service, asked)?.dropped().cloned();
    dropped.ok_or_else(|| match outcome {
        RequestOutcome::Rejected(rejection) => Refusal::Rules(rejection.to_string()),
        _ => Refusal::System("the drop is committed, but not applied here".to_owned()),
    })
}

/// The ledger, if it is frozen and is what was archived.
fn droppable(
    service: &MembershipService,
    Dropping { ledger: name, archived, .. }: Dropping<'_>,
) -> Result<Arc<LedgerView>, Refusal> {
    let view = service.node().state.view();
    let ledger = view.ledger(name).ok_or_else(|| Refusal::UnknownLedger(name.clone()))?;
    if !view.cluster().frozen.contains_key(name) {
        return Err(Refusal::NotFrozen(name.clone()));
    }
    if let Some(trail) = trail::of_control(name.as_str())
        && let Ok(first) = LedgerName::new(trail)
        && view.rotation(&first)?.is_some()
    {
        return Err(Refusal::Rules(format!(
            "ledger {name} records the erasures of the trail {trail}, and cannot be dropped"
        )));
    }
    if archived != (ledger.size(), ledger.head().frontier.root()) {
        return Err(Refusal::OtherArchive {
            ledger: name.clone(),
            size: ledger.size(),
            archived: archived.0,
        });
    }
    Ok(Arc::clone(ledger))
}

fn last_leaf(ledger: &LedgerView) -> Result<LeafProof, StoreFault> {
    let index = ledger.size().last_index().unwrap_or_default();
    let found = ledger.leaf(index)?.zip(ledger.inclusion_path(index, ledger.size())?);
    let missing =
        || StoreFault::damaged(format!("ledger {}", ledger.head().name), "its last leaf is missing");
    found.map(|(leaf, path)| LeafProof { leaf, path }).ok_or_else(missing)
}
