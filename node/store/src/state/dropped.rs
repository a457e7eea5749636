//! The views of dropped ledgers.
//!
//! A dropped ledger keeps its id, its head and the cosignatures of its last checkpoint. Its view answers for that checkpoint from
//! the system record, so the signer treats it like any idle ledger: new members and restored clusters certify it again. The view
//! never reads another row, so it does not matter whether they were [deleted](super::reclaim) before a crash or a snapshot.

use std::sync::{Arc, Weak};

use quorate_core::system::dropped::{DropRecord, DroppedLedger, dropped_key};
use quorate_ledger::{
    state_tree::StateTrees,
    view::{LedgerHead, LedgerId},
};

use super::{
    database::Batch,
    ledger::{LedgerView, Rows},
    meta,
    options::Table,
    rows, system_records,
    tiles::Edge,
    view::ReadView,
};
use crate::faults::StoreFault;

/// Replaces the views of the ledgers that a block has dropped, and lists their rows for deletion.
pub(super) fn apply(
    before: &ReadView,
    after: &mut ReadView,
    state_trees: &mut StateTrees,
    batch: &mut Batch<'_>,
) -> Result<(), StoreFault> {
    let all = Arc::clone(&after.cluster.dropped);
    if all.len() == before.cluster.dropped.len() {
        return Ok(());
    }
    for dropped in all.values() {
        let Some(old) = before.ledger(dropped.name()) else { continue };
        if let Rows::Stored(readers) = &old.rows {
            batch.put(Table::Meta, &rows::reclaim(old.id()), &[])?;
            after.put(view_of(old, state_trees, old.id(), Arc::clone(dropped), Arc::downgrade(readers))?)?;
        }
    }
    Ok(())
}

/// The view of a stored ledger, if `system` says that it was dropped.
pub(super) fn load(
    system: Option<&Arc<LedgerView>>,
    state_trees: &mut StateTrees,
    head: &Arc<LedgerHead>,
) -> Result<Option<LedgerView>, StoreFault> {
    let Some(system) = system else { return Ok(None) };
    let Some(record) = system_records::newest::<DropRecord>(system, &dropped_key(&head.name))? else {
        return Ok(None);
    };
    let damaged =
        |problem: &dyn std::fmt::Display| system.database.damaged(Table::Meta, &rows::head(head.id), problem);
    let dropped = record.validate().map_err(|error| damaged(&error))?;
    let view = view_of(system, state_trees, head.id, Arc::new(dropped), Weak::new())?;
    if view.head != *head {
        return Err(damaged(&"it is not the head that the ledger was dropped with"));
    }
    Ok(Some(view))
}

/// Adds the dropped ledgers to an imported state, in which `_system` is complete.
pub(super) fn import(view: &mut ReadView, state_trees: &mut StateTrees) -> Result<(), StoreFault> {
    let Some(system) = view.system().cloned() else { return Ok(()) };
    let mut batch = system.database.batch(0);
    for (name, dropped) in system_records::dropped(view)? {
        if view.ledger(&name).is_some() {
            continue;
        }
        let id = view.cluster.next_ledger;
        view.cluster.next_ledger = LedgerId(id.0.saturating_add(1));
        let ledger = view_of(&system, state_trees, id, dropped, Weak::new())?;
        batch.put(Table::Meta, &rows::head(id), &meta::encode_head(&ledger.head))?;
        view.put(ledger)?;
    }
    system.database.write(batch)
}

/// `sibling` is any view of the same database. The ledger's state tree is replaced by an empty one, which frees its memory.
fn view_of(
    sibling: &LedgerView,
    state_trees: &mut StateTrees,
    id: LedgerId,
    ledger: Arc<DroppedLedger>,
    readers: Weak<()>,
) -> Result<LedgerView, StoreFault> {
    let (name, frontier, commit) = (ledger.name().clone(), ledger.frontier().clone(), ledger.commit());
    state_trees.create(id);
    let state_tree = state_trees.snapshot(id);
    Ok(LedgerView {
        database: Arc::clone(&sibling.database),
        cache: Arc::clone(&sibling.cache),
        state_tree: state_tree
            .ok_or_else(|| StoreFault::diverged(name.to_string(), "a state tree", "none"))?,
        head: Arc::new(LedgerHead { id, name, frontier, time: commit.time, state_root: commit.state_root }),
        edge: Edge::default(),
        rows: Rows::Dropped { ledger, readers },
    })
}
