//! The erasures that one ledger has lost, including those that a trail's control ledger had recorded for its rotated ledgers.
//!
//! The restored cluster may be at another point of a trail's rotations than the source. So an erasure is repeated in whichever way
//! its ledger needs now: in the ledger itself, or through a stand-in.

use std::collections::BTreeMap;
use std::future::pending;

use futures::TryStreamExt as _;
use quorate_client::{Error, Ledger, LogIndex, LogRecord, OpKind, ReadOptions};
use quorate_core::entry::Operation;
use quorate_trail::{Erasures, EventRef, names};

use super::error::ReconcileError;
use crate::retention::{Scope, Selection, Target, plan_trail, record_erasures};

/// The number of values that are erased again, by the principal that had erased them.
type Counts = BTreeMap<String, usize>;

/// Each erasure is kept with its author.
#[derive(Default)]
pub(super) struct LostErasures {
    /// Restored values of the ledger itself.
    own: BTreeMap<Target, String>,
    /// Puts of the trail whose control ledger this is, by ledger.
    stand_ins: BTreeMap<String, BTreeMap<EventRef, String>>,
}

impl LostErasures {
    /// Adds an operation that `ledger` has lost, if it is an erasure that still matters.
    pub(super) fn add(&mut self, ledger: &str, cut_off: LogIndex, operation: &Operation, author: &str) {
        if operation.kind != OpKind::Erase {
            return;
        }
        // An eraser of one trail must not reach the ledgers of another.
        let is_of_trail = |event: &EventRef| names::control(names::split(&event.ledger).0) == ledger;
        if let Some(event) = EventRef::of_stand_in(&operation.key).filter(is_of_trail) {
            self.stand_ins.entry(event.ledger.clone()).or_default().insert(event, author.to_owned());
        } else if operation.prev_index.is_some_and(|written| written < cut_off) {
            let target = Target { key: operation.key.clone().into(), revision: operation.revision };
            self.own.insert(target, author.to_owned());
        }
    }

    /// Repeats the erasures of the ledger's own values.
    pub(super) async fn reapply_own(
        &self,
        ledger: &Ledger,
        dry_run: bool,
        counts: &mut Counts,
    ) -> Result<(), ReconcileError> {
        if self.own.is_empty() {
            return Ok(());
        }
        erase(&Scope::open(ledger, true).await?, &self.own, dry_run, counts).await
    }

    /// Repeats the erasures in the other ledgers of the trail. The control ledger need not exist.
    pub(super) async fn reapply_stand_ins(
        &self,
        control: &Ledger,
        dry_run: bool,
        counts: &mut Counts,
    ) -> Result<(), ReconcileError> {
        for (name, events) in &self.stand_ins {
            let ledger = control.client().ledger(name).single_ledger();
            if !exists(&ledger).await? {
                continue;
            }
            let scope = Scope::open(&ledger, true).await?;
            if !scope.has_rotated() {
                erase(&scope, &restored_puts(&ledger, events).await?, dry_run, counts).await?;
                continue;
            }
            // A stand-in applies only to the put that it matches, so the ledger, which may be dropped, need not be read.
            let recorded = Erasures::read(scope.trail()).await?;
            let lost: Vec<_> =
                events.keys().filter(|event| recorded.erased_at(event).is_none()).cloned().collect();
            if !dry_run {
                record_erasures(&ledger, &lost, &mut || false, &mut |_| {}).await?;
            }
            count(counts, lost.iter().filter_map(|event| events.get(event)));
        }
        Ok(())
    }
}

async fn erase(
    scope: &Scope,
    values: &BTreeMap<Target, String>,
    dry_run: bool,
    counts: &mut Counts,
) -> Result<(), ReconcileError> {
    let listed = Some(values.keys().cloned().collect());
    let selection = Selection { listed, include_protected: true, ..Selection::default() };
    let plan = Box::pin(plan_trail(scope, &selection, None)).await?;
    if !dry_run {
        Box::pin(plan.execute(pending(), |_| {})).await?;
    }
    count(counts, plan.values().filter_map(|(_, value)| values.get(&value.target)));
    Ok(())
}

fn count<'a>(counts: &mut Counts, authors: impl Iterator<Item = &'a String>) {
    authors.for_each(|author| *counts.entry(author.clone()).or_default() += 1);
}

/// Finds the puts that the events name. Those after the cut-off are lost, and other transactions may have taken their places.
async fn restored_puts(
    ledger: &Ledger,
    events: &BTreeMap<EventRef, String>,
) -> Result<BTreeMap<Target, String>, Error> {
    let mut puts = BTreeMap::new();
    let end =
        ledger.current_checkpoint(ReadOptions::new().linearizable()).await?.checkpoint().size.next_index();
    let Some(first) = events.keys().next().filter(|first| first.index < end) else { return Ok(puts) };
    let mut records = ledger.transactions(first.index, Some(end), false);
    while let Some(record) = records.try_next().await? {
        let LogRecord::Transaction(transaction) = record else { continue };
        for put in transaction.operations.into_iter().filter(|operation| operation.kind == OpKind::Put) {
            if let Some(author) = events.get(&EventRef::of(ledger.name(), transaction.index, &put)) {
                puts.insert(Target { key: put.key, revision: put.revision }, author.clone());
            }
        }
    }
    Ok(puts)
}

pub(super) async fn exists(ledger: &Ledger) -> Result<bool, Error> {
    match ledger.policy().await {
        Err(Error::NotFound { .. }) => Ok(false),
        policy => policy.map(|_| true),
    }
}
