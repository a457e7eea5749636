//! What a backup has to hold, and what it must not hold, according to its own `_system` and control ledgers.
//!
//! The manifest is not signed, so none of this is taken from it.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use quorate_core::{
    name::LedgerName,
    position::TreeSize,
    system::{
        dropped::{DROPPED_PREFIX, DropRecord, DroppedLedger, EXPIRED_PREFIX, ExpiryRecord},
        frozen::{FROZEN_PREFIX, FreezeRecord},
        hardening::{HARDENING_KEY, HardeningRecord},
    },
    trail::StandIn,
};

use crate::{block::Block, error::Gap, manifest::Manifest};

/// The records of `_system` and of control ledgers that concern other ledgers.
#[derive(Default)]
pub(crate) struct Obligations {
    pub(crate) dropped: BTreeMap<LedgerName, DroppedLedger>,
    expired: BTreeSet<String>,
    rotated: BTreeSet<String>,
    stand_ins: BTreeSet<StandIn>,
    /// Releases that leave gaps on purpose cannot run a cluster with signed writes.
    pub(crate) forbids_gaps: bool,
}

impl Obligations {
    /// Adds a block of `_system`.
    pub(crate) fn add_system(&mut self, block: &Block) {
        for transaction in block.transactions() {
            for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
                let Some(value) = content.map(|content| content.value.as_ref()) else { continue };
                match operation.key.as_slice() {
                    HARDENING_KEY => {
                        self.forbids_gaps |= HardeningRecord::decode(value).is_ok_and(|it| it.signed_writes)
                    }
                    key if key.starts_with(FROZEN_PREFIX) => {
                        let rotation = FreezeRecord::decode(value).ok().filter(FreezeRecord::is_rotation);
                        self.rotated.extend(rotation.map(|record| record.ledger));
                    }
                    key if key.starts_with(DROPPED_PREFIX) => {
                        let dropped =
                            DropRecord::decode(value).ok().and_then(|record| record.validate().ok());
                        self.dropped.extend(dropped.map(|ledger| (ledger.name().clone(), ledger)));
                    }
                    key if key.starts_with(EXPIRED_PREFIX) => {
                        self.expired.extend(ExpiryRecord::decode(value).map(|record| record.ledger));
                    }
                    _ => {}
                }
            }
        }
    }

    /// Adds a block of a control ledger, after all of `_system`.
    pub(crate) fn add_control(&mut self, control: &LedgerName, block: &Block) {
        let operations = block.transactions().iter().flat_map(|transaction| transaction.operations());
        let erased = operations.filter_map(|operation| StandIn::erased_by(control.as_str(), operation));
        self.stand_ins.extend(erased.filter(|stand_in| self.rotated.contains(&stand_in.ledger)));
    }

    /// Whether a ledger may have values that its trail has erased.
    pub(crate) fn is_rotated(&self, ledger: &LedgerName) -> bool {
        self.rotated.contains(ledger.as_str())
    }

    pub(crate) fn is_erased(&self, stand_in: &StandIn) -> bool {
        self.stand_ins.contains(stand_in)
    }

    /// The dropped ledgers that have not expired, and that the backup does not have completely.
    pub(crate) fn lacking(&self, manifest: &Manifest) -> Vec<Gap> {
        let kept = self.dropped.iter().filter(|(name, _)| !self.expired.contains(name.as_str()));
        let lacking = kept.filter_map(|(name, ledger)| {
            let held = manifest.ledger(name).map_or(TreeSize::ZERO, |copy| copy.checkpoint().size);
            (held < ledger.size()).then(|| Gap::Lacks { ledger: name.clone(), held, size: ledger.size() })
        });
        lacking.collect()
    }
}
