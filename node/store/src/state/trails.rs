//! Destroys the values of rotated ledgers whose [stand-ins](quorate_core::trail) are erased.
//!
//! Contract: a value is destroyed in the batch that stores the erase operation, and its own ledger gets no leaf. This happens only in
//! a cluster with signed writes, where every erase was signed by an administrator key, and every node can read the resulting rows.
//! An earlier erasure takes effect on the nodes when an administrator repeats it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::{
    entry::Operation,
    name::LedgerName,
    position::{LogIndex, Revision},
    system::frozen::{FreezeRecord, frozen_key},
    trail::{self, StandIn},
};
use quorate_ledger::{
    effects::{Effects, LedgerEffects},
    view::LedgerId,
};

use super::{
    batch::{self, ErasedParts},
    contents::StoredContent,
    database::Batch,
    erased,
    ledger::LedgerView,
    system_records,
    view::ReadView,
};
use crate::faults::StoreFault;

/// A put: its ledger, the log index of its transaction, and its key.
pub(super) type Put = (LedgerId, LogIndex, Vec<u8>);

impl ReadView {
    /// The log index in `_system` of the freeze that rotated a ledger. A later thaw does not undo it.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn rotation(&self, ledger: &LedgerName) -> Result<Option<LogIndex>, StoreFault> {
        let Some(system) = self.system() else { return Ok(None) };
        let key = frozen_key(ledger);
        for revision in (1..).map(Revision::new) {
            let Some(write) = system.write(&key, revision)? else { break };
            if system_records::document::<FreezeRecord>(system, &write, &key)?.is_rotation() {
                return Ok(Some(write.index()));
            }
        }
        Ok(None)
    }

    /// The control ledger of the trail that a ledger belongs to, if there is one.
    pub fn control_for(&self, ledger: &LedgerName) -> Option<&Arc<LedgerView>> {
        self.ledger(&LedgerName::new(&trail::control_for(ledger.as_str())?).ok()?)
    }

    /// Every stand-in that a control ledger has erased, with the log index of its first erasure. It reads the logs of those ledgers.
    ///
    /// # Errors
    /// A fault of the store.
    pub fn erased_in_trails(&self) -> Result<BTreeMap<StandIn, LogIndex>, StoreFault> {
        let mut erased = BTreeMap::new();
        for control in self.ledgers().iter().filter(|ledger| ledger.dropped().is_none()) {
            let name = &control.head().name;
            if trail::of_control(name.as_str()).is_none() {
                continue;
            }
            for record in control.records(LogIndex::new(0))? {
                let record = record?;
                for stand_in in record.operations.iter().filter_map(|bytes| erased_by(name, bytes)) {
                    erased.entry(stand_in).or_insert(record.index);
                }
            }
        }
        Ok(erased)
    }
}

fn erased_by(control: &LedgerName, operation: &[u8]) -> Option<StandIn> {
    StandIn::erased_by(control.as_str(), &Operation::decode(operation).ok()?)
}

/// Destroys the values whose stand-ins a block erases. Call it after the block's own rows were added to `batch`.
pub(super) fn apply(
    before: &ReadView,
    block: &Effects,
    entry: u64,
    batch: &mut Batch<'_>,
) -> Result<(), StoreFault> {
    if !before.cluster.access.has_signed_writes() {
        return Ok(());
    }
    let mut stand_ins = BTreeSet::new();
    for control in
        block.ledgers.iter().filter(|ledger| trail::of_control(ledger.head.name.as_str()).is_some())
    {
        let operations = control.transactions.iter().flat_map(|transaction| &transaction.operations);
        stand_ins.extend(operations.filter_map(|bytes| erased_by(&control.head.name, bytes)));
    }
    destroy(before, &Vec::from_iter(stand_ins), &block.ledgers, entry, batch, |_| true)
}

/// Destroys the values that these sorted stand-ins name, if `select` accepts their puts. Any other stand-in has no effect: it may name
/// a history that a restore lost. `block` is what `batch` changes in the ledgers already.
pub(super) fn destroy(
    view: &ReadView,
    stand_ins: &[StandIn],
    block: &[LedgerEffects],
    entry: u64,
    batch: &mut Batch<'_>,
    mut select: impl FnMut(&Put) -> bool,
) -> Result<(), StoreFault> {
    for stand_ins in stand_ins.chunk_by(|a, b| a.ledger == b.ledger) {
        let ledger = LedgerName::new(&stand_ins[0].ledger).ok().and_then(|name| view.ledger(&name));
        let Some(ledger) = ledger.filter(|ledger| ledger.dropped().is_none()) else { continue };
        if view.rotation(&ledger.head().name)?.is_none() {
            continue;
        }
        // A rotated ledger that was thawed can erase other values of the same rows in this block.
        let mut parts = match block.iter().find(|effects| effects.id() == ledger.id()) {
            Some(effects) => batch::erased_parts(ledger, effects)?,
            None => ErasedParts::default(),
        };
        for stand_ins in stand_ins.chunk_by(|a, b| a.index == b.index) {
            let index = stand_ins[0].index;
            let Some(record) = ledger.record(index)? else { continue };
            for stand_in in stand_ins {
                let Ok(position) = u16::try_from(stand_in.position) else { continue };
                let put = record
                    .operations
                    .get(usize::from(position))
                    .and_then(|bytes| Operation::decode(bytes).ok());
                if let Some(put) = put.filter(|put| stand_in.stands_for(put))
                    && select(&(ledger.id(), index, put.key.clone()))
                    && parts.erase(ledger.part_at(index, position)?, StoredContent::ErasedInTrail)
                {
                    erased::list(batch, ledger.id(), index, &put.key, entry)?;
                }
            }
        }
        parts.put(batch)?;
    }
    Ok(())
}
