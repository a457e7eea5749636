//! The epochs: which cosigner set was in force when, and the proof that an epoch began.
//!
//! Revision r of the document `cosigners` is the set of epoch r: it is written once per epoch, and never deleted. The
//! state proof of that document, at the checkpoint of the block that wrote it, is kept permanently in the row
//! `epoch/<n>` of the table `meta`: `size u64 ‖ proof`. (The state tree changes, so an old proof cannot be made again.)
//! The row is written right after the block. **If we crash** between the two, the block is applied again; or it was
//! flushed and the row is missing, but other nodes have it. The proof is checked against the commit leaf whenever it is
//! used.

use std::sync::Arc;

use quorate_core::{
    position::{Epoch, Revision, TreeSize},
    state_tree::{Query, verify},
};
use quorate_ledger::{
    registry::{COSIGNERS_KEY, CosignerSet},
    view::LedgerId,
};

use super::{ledger::LedgerView, options::Table, rows, system_records::document, view::ReadView};
use crate::faults::StoreFault;

/// The beginning of an epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EpochStart {
    /// The size of `_system` after the block that began it.
    pub size: TreeSize,
    /// The state proof of the document `cosigners` at that size.
    pub state_proof: Vec<u8>,
}

impl ReadView {
    /// The first epoch of this cluster: 1, or in a cluster that continues another, the one after the last epoch of
    /// that. If this cluster has no set yet, the one after the present epoch.
    pub fn first_epoch(&self) -> Result<Epoch, StoreFault> {
        let (mut first, mut after) = (1, self.cluster().epoch.get().saturating_add(1));
        while first < after {
            let middle = first.midpoint(after);
            match self.cosigner_set(Epoch::new(middle))? {
                Some(_) => after = middle,
                None => first = middle.saturating_add(1),
            }
        }
        Ok(Epoch::new(first))
    }

    /// The cosigner set of an epoch up to the present one; `None` for epoch 0, for later ones, and for those of a
    /// previous cluster that this one continues.
    pub fn cosigner_set(&self, epoch: Epoch) -> Result<Option<Arc<CosignerSet>>, StoreFault> {
        let present = self.cluster().registry.cosigners();
        if let Some(present) = present.filter(|set| set.epoch == epoch.get()) {
            return Ok(Some(Arc::clone(present)));
        }
        let Some(system) = self.system().filter(|_| epoch.get() > 0) else {
            return Ok(None);
        };
        let Some(write) = system.write(COSIGNERS_KEY, Revision::new(epoch.get()))? else {
            return Ok(None);
        };
        let set: CosignerSet = document(system, &write, COSIGNERS_KEY)?;
        if self.cluster().origin.as_ref().is_none_or(|origin| !set.is_of(origin)) {
            return Ok(None);
        }
        if set.epoch != epoch.get() {
            return Err(
                system.damaged_leaf(write.index(), format!("the set of epoch {epoch} has to be here"))
            );
        }
        Ok(Some(Arc::new(set)))
    }

    /// The sets that certify the checkpoint of this size, a majority of each: the set in force, and a new one that the block
    /// introduces. Empty before the first set, and where there is no checkpoint.
    pub fn certifiers(
        &self,
        ledger: &LedgerView,
        size: TreeSize,
    ) -> Result<Vec<Arc<CosignerSet>>, StoreFault> {
        let Some(commit) = ledger.commit_leaf(size)? else {
            return Ok(Vec::new());
        };
        let mut sets: Vec<_> = self.cosigner_set(commit.epoch)?.into_iter().collect();
        let begun = Epoch::new(commit.epoch.get().saturating_add(1));
        if ledger.id() == LedgerId::SYSTEM && self.epoch_size(begun)? == Some(size) {
            sets.extend(self.cosigner_set(begun)?);
        }
        Ok(sets)
    }

    /// The size of `_system` after the block that began an epoch.
    pub fn epoch_size(&self, epoch: Epoch) -> Result<Option<TreeSize>, StoreFault> {
        let Some(system) = self.system().filter(|_| epoch.get() > 0) else {
            return Ok(None);
        };
        match system.revision_index(COSIGNERS_KEY, Revision::new(epoch.get()))? {
            Some(index) => system.checkpoint_with(index),
            None => Ok(None),
        }
    }

    /// The stored beginning of an epoch, if it is here and right.
    pub fn epoch_start(&self, epoch: Epoch) -> Result<Option<EpochStart>, StoreFault> {
        let Some(row) = self.database.get(Table::Meta, &rows::epoch(epoch))? else {
            return Ok(None);
        };
        let Some((size, proof)) = row.split_first_chunk::<8>() else {
            return Ok(None);
        };
        let start = EpochStart { size: TreeSize::from_be_bytes(*size), state_proof: proof.to_vec() };
        Ok(self.proves(epoch, &start)?.then_some(start))
    }

    /// Whether the size is right, and the proof leads to the state root of the commit leaf at that size.
    fn proves(&self, epoch: Epoch, start: &EpochStart) -> Result<bool, StoreFault> {
        if self.epoch_size(epoch)? != Some(start.size) {
            return Ok(false);
        }
        let commit = match self.system() {
            Some(system) => system.commit_leaf(start.size)?,
            None => None,
        };
        let query = Query::Key(COSIGNERS_KEY.to_vec());
        Ok(commit.is_some_and(|commit| verify(&commit.state_root, &query, &start.state_proof).is_ok()))
    }
}

/// Stores what another node has of the beginning of an epoch; `false` if it proves nothing.
pub(super) fn put_proven(view: &ReadView, epoch: Epoch, start: &EpochStart) -> Result<bool, StoreFault> {
    let is_proven = view.proves(epoch, start)?;
    if is_proven {
        put(view, epoch, start)?;
    }
    Ok(is_proven)
}

/// Stores the beginning of the view's epoch, which its newest block began.
pub(super) fn record(view: &ReadView) -> Result<(), StoreFault> {
    let Some(system) = view.system() else {
        return Ok(());
    };
    let state_proof = system.state_proof(&Query::Key(COSIGNERS_KEY.to_vec()))?;
    put(view, view.cluster().epoch, &EpochStart { size: system.size(), state_proof })
}

fn put(view: &ReadView, epoch: Epoch, start: &EpochStart) -> Result<(), StoreFault> {
    let mut batch = view.database.batch(0);
    let row = [&start.size.to_be_bytes()[..], &start.state_proof].concat();
    batch.put(Table::Meta, &rows::epoch(epoch), &row)?;
    view.database.write(batch)
}

/// Checks the stored beginnings of epochs in a received snapshot. They may be missing, but not wrong.
pub(super) fn check(view: &ReadView) -> Result<(), StoreFault> {
    let mut scan = view.database.scan_prefix(Table::Meta, rows::EPOCHS)?;
    let mut found = Vec::new();
    while let Some(epoch) = scan.next(|key, _| Ok(key.last_chunk::<8>().copied()))? {
        found.push(Epoch::new(epoch.map_or(0, u64::from_be_bytes)));
    }
    for epoch in found {
        if view.epoch_start(epoch)?.is_none() {
            let problem = "it is not the proof of the beginning of this epoch";
            return Err(view.database.damaged(Table::Meta, &rows::epoch(epoch), problem));
        }
    }
    Ok(())
}
