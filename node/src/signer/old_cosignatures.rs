//! Cosignatures of checkpoints that the other members have long left behind, and keep only in their stores.
//!
//! A node that catches up does without most of them, since a later checkpoint covers all before it. But it makes snapshots on its way,
//! and each needs the signatures of exactly its heads.

use std::{collections::BTreeSet, time::Duration};

use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};

use super::{certification::SignedRoot, signer::Signer};
use crate::{
    host,
    store::{faults::StoreFault, state::StoredCosignature},
};

/// Pause before each question. On a node that is not behind, the signatures have come by then.
const PAUSE: Duration = Duration::from_millis(500);

impl Signer {
    /// Asks the cosigners of a checkpoint that was applied here until each has sent its signature, which may be never.
    pub(super) async fn fetch_old_cosignatures(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
    ) -> Result<(), StoreFault> {
        let fetches = self.other_cosigners(ledger, size)?.into_iter().map(|node| async move {
            let stored = self.keep_asking(node, ledger, size).await;
            let (signer, ledger) = (self.clone(), ledger.clone());
            let saved = host::blocking(move || signer.save_cosignature(&ledger, size, stored)).await;
            saved.map_err(|error| StoreFault::io("a thread that saves", error))?
        });
        futures::future::try_join_all(fetches).await.map(drop)
    }

    fn other_cosigners(&self, ledger: &LedgerName, size: TreeSize) -> Result<BTreeSet<NodeId>, StoreFault> {
        let view = self.0.context.state.view();
        let Some(ledger) = view.ledger(ledger) else { return Ok(BTreeSet::new()) };
        let in_force = self.keys_of(&view.certifiers(ledger, size)?)?;
        Ok(in_force.iter().flat_map(|set| set.nodes()).filter(|node| *node != self.0.context.id).collect())
    }

    /// What a member sends as its cosignature; not verified.
    async fn keep_asking(&self, node: NodeId, ledger: &LedgerName, size: TreeSize) -> StoredCosignature {
        loop {
            tokio::time::sleep(PAUSE).await;
            let answer = self.0.outbox.ask(node, ledger.clone(), size, false).await.unwrap_or_default();
            if let Some(first) = answer.first().filter(|first| first.size == size.get())
                && let Ok(signature) = first.signature.as_ref().try_into()
            {
                return StoredCosignature { node, time_s: first.time_s, signature };
            }
        }
    }

    /// This node's cosignature of a checkpoint, if the store has it. A fault of the store stops the node.
    pub(super) fn own_old_cosignature(&self, ledger: &LedgerName, size: TreeSize) -> Option<SignedRoot> {
        let context = &self.0.context;
        let view = context.state.view();
        let ledger = view.ledger(ledger)?;
        let fail = |fault: StoreFault| context.health.fail(fault.to_string());
        let stored = view.cosignatures(ledger.id(), size).map_err(fail).ok()?;
        let own = stored.iter().find(|stored| stored.node == context.id)?;
        let root = ledger.root_at(size).map_err(fail).ok()??;
        Some(SignedRoot { root, time: own.time_s, signature: own.signature })
    }
}
