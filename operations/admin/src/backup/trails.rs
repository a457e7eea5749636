//! The erasures in rotated ledgers that a backup can prove, because it holds both the rotation and the erasure.

use std::collections::BTreeMap;

use quorate_archive::TrailErasure;
use quorate_client::{Client, Error, LogIndex, TreeSize};
use quorate_core::name::LedgerName;
use quorate_core::trail::StandIn;
use quorate_trail::{Erasures, Trail, names};

use super::copy::LedgerCopy;

/// What has been read of the control ledgers. It grows with their copies.
#[derive(Default)]
pub(super) struct Trails {
    /// By the name of the control ledger: its erasures, and the size of its copy.
    controls: BTreeMap<String, (Erasures, TreeSize)>,
    /// The erasures within those copies, by the ledger that they concern.
    by_ledger: BTreeMap<String, Vec<TrailErasure>>,
    /// The log index in `_system` at which each of those ledgers was rotated.
    rotations: BTreeMap<String, LogIndex>,
}

impl Trails {
    pub(super) fn is_control(ledger: &LedgerName) -> bool {
        names::of_control(ledger.as_str()).is_some()
    }

    /// Reads the new erasures of a ledger that was copied, if it is a control ledger.
    pub(super) async fn note_copied(&mut self, client: &Client, copy: &LedgerCopy) -> Result<(), Error> {
        let Some(trail) = names::of_control(copy.name.as_str()) else { return Ok(()) };
        let size = copy.certified.checkpoint().size;
        let (erasures, copied) = self.controls.entry(copy.name.to_string()).or_default();
        if *copied == size {
            return Ok(());
        }
        Box::pin(erasures.update(&Trail::single(&client.ledger(trail)))).await?;
        *copied = size;
        self.by_ledger.retain(|ledger, _| names::split(ledger).0 != trail);
        for (event, at) in
            erasures.iter().filter(|(event, at)| size.contains(*at) && names::split(&event.ledger).0 == trail)
        {
            self.by_ledger.entry(event.ledger.clone()).or_default().push((StandIn::clone(event), at));
        }
        Ok(())
    }

    /// The erasures that apply to a ledger in a backup whose `_system` has this size.
    pub(super) async fn erasures_in(
        &mut self,
        client: &Client,
        ledger: &LedgerName,
        system: TreeSize,
    ) -> Result<&[TrailErasure], Error> {
        let Some(erasures) = self.by_ledger.get(ledger.as_str()) else { return Ok(&[]) };
        if !self.rotations.contains_key(ledger.as_str()) {
            // Its successors are copied next, and probably have erasures too.
            let mut rotated = ledger.to_string();
            for rotation in Box::pin(client.rotations_from(ledger.as_str())).await? {
                self.rotations.insert(std::mem::replace(&mut rotated, rotation.successor), rotation.index);
            }
        }
        let is_rotated = self.rotations.get(ledger.as_str()).is_some_and(|index| system.contains(*index));
        Ok(if is_rotated { erasures } else { &[] })
    }
}
