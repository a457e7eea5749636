//! The checkpoint that replaces the cosigner set.
//!
//! No later checkpoint can stand in for it, and it may need the signature of the node that it removes. So that node
//! signs before it stops, the others keep the log until it can have done so, and they reload its signature after a restart.

use std::time::Duration;

use quorate_core::{
    hash::Hash,
    name::LedgerName,
    position::{Epoch, TreeSize},
};

use super::{signer::Signer, signing_guard::CheckpointToSign, waiting::CosignatureError};
use crate::store::faults::StoreFault;

/// How often a removed node checks whether an external key has delivered its signature.
const POLL: Duration = Duration::from_millis(50);

struct EpochChange {
    size: TreeSize,
    root: Hash,
    /// Whether this node is in the old or in the new set.
    is_cosigner: bool,
}

impl Signer {
    /// The checkpoint of `_system` that begins an epoch; `None` if no set precedes it.
    fn epoch_change(&self, epoch: Epoch) -> Result<Option<EpochChange>, StoreFault> {
        let view = self.0.context.state.view();
        let (Some(system), Some(size)) = (view.system(), view.epoch_size(epoch)?) else { return Ok(None) };
        let sets = view.certifiers(system, size)?;
        let is_cosigner =
            sets.iter().flat_map(|set| &set.cosigners).any(|it| it.node_id == self.0.context.id.get());
        Ok(system.root_at(size)?.filter(|_| sets.len() > 1).map(|root| EpochChange {
            size,
            root,
            is_cosigner,
        }))
    }

    /// Signs the checkpoint that removes this node. Returns when peers can fetch the signature, or do not need it.
    ///
    /// # Errors
    /// A fault of the store.
    pub(crate) async fn sign_removal(&self, epoch: Epoch) -> Result<(), StoreFault> {
        let Some(EpochChange { size, root, is_cosigner: true }) = self.epoch_change(epoch)? else {
            return Ok(());
        };
        let system = LedgerName::system();
        // A restart does not replay this checkpoint if the state was flushed after it.
        self.sign(&[CheckpointToSign {
            ledger: system.clone(),
            size,
            root,
            refresh: false,
            begins_epoch: true,
        }])
        .await;
        while self.0.context.health.is_good()
            && self.own_old_cosignature(&system, size).is_none()
            && !self.is_certified(&system, size, root).await
        {
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    /// Waits until the last change of the cosigner set is certified. Followers refuse a snapshot until then, so purging
    /// the log behind one would cut off the nodes that still have to sign.
    pub(super) async fn wait_for_epoch_change(&self, timeout: Duration) -> Result<(), CosignatureError> {
        let epoch = self.0.context.state.view().cluster().epoch;
        if let Some(EpochChange { size, root, .. }) = self.epoch_change(epoch)? {
            self.wait_for_certified(&LedgerName::system(), size, root, timeout).await?;
        }
        Ok(())
    }

    /// Loads the stored cosignatures of a checkpoint of `_system` into memory. A removed node does not send its own again.
    pub(super) fn reload_cosignatures(&self, size: TreeSize) -> Result<(), StoreFault> {
        let view = self.0.context.state.view();
        let Some(system) = view.system() else { return Ok(()) };
        let mut stored = view.cosignatures(system.id(), size)?.into_iter();
        stored.try_for_each(|stored| self.save_cosignature(&system.head().name, size, stored))
    }
}
