//! Fetches the cosignatures of exactly those checkpoints that calls and snapshots are waiting for.
//!
//! A node does without most signatures that it misses, because a later checkpoint covers all before it. That does not help a call that
//! needs one size, or a node that makes snapshots while it catches up. The other members may have those signatures only in their stores,
//! or may have deferred them: a node that cannot sign at the moment has no other way to demand them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_core::{
    name::LedgerName,
    position::{NodeId, TreeSize},
};

use super::{certification::SignedRoot, signer::Signer};
use crate::{
    host,
    store::{faults::StoreFault, state::StoredCosignature},
    sync::lock,
};

/// The pause between two rounds of requests. Signatures that are on their way arrive within it.
const PAUSE: Duration = Duration::from_millis(250);

impl Signer {
    /// Asks for the missing signatures of every checkpoint that has been awaited for a while.
    pub(super) async fn fetch_awaited(self) {
        let health = &self.0.context.health;
        let mut rounds = BTreeMap::<_, u32>::new();
        while health.is_good() {
            tokio::time::sleep(PAUSE).await;
            let count = |awaited| {
                let count = rounds.get(&awaited).map_or(0, |count: &u32| count.saturating_add(1));
                (awaited, count)
            };
            rounds = self.0.waiters.awaited().into_iter().map(count).collect();
            let patience = self.rounds_before_asking();
            let due = rounds.iter().filter(|(_, count)| **count >= patience);
            let fetches = due.map(|((ledger, size), _)| self.fetch(ledger, *size));
            if let Err(fault) = futures::future::try_join_all(fetches).await {
                return health.fail(fault.to_string());
            }
        }
    }

    async fn fetch(&self, ledger: &LedgerName, size: TreeSize) -> Result<(), StoreFault> {
        let fetches = self.missing_peers(ledger, size)?.into_iter().map(|node| async move {
            let Some(stored) = self.cosignature_of(node, ledger, size).await else { return Ok(()) };
            let (signer, ledger) = (self.clone(), ledger.clone());
            let saved = host::blocking(move || signer.save_cosignature(&ledger, size, stored)).await;
            saved.map_err(|error| StoreFault::io("a thread that saves", error))?
        });
        futures::future::try_join_all(fetches).await.map(drop)
    }

    /// The other cosigners of a checkpoint whose signatures this node lacks.
    fn missing_peers(&self, name: &LedgerName, size: TreeSize) -> Result<BTreeSet<NodeId>, StoreFault> {
        let view = self.0.context.state.view();
        let Some(ledger) = view.ledger(name).filter(|ledger| size <= ledger.size()) else {
            return Ok(BTreeSet::new());
        };
        let in_memory =
            lock(&self.0.cosignatures).checkpoint(name, size).map(|checkpoint| checkpoint.missing());
        let mut missing = match in_memory {
            Some(missing) => missing,
            None => {
                self.keys_of(&view.certifiers(ledger, size)?)?.iter().flat_map(|set| set.nodes()).collect()
            }
        };
        missing.remove(&self.0.context.id);
        Ok(missing)
    }

    /// What a member sends as its cosignature; not verified.
    async fn cosignature_of(
        &self,
        node: NodeId,
        ledger: &LedgerName,
        size: TreeSize,
    ) -> Option<StoredCosignature> {
        let response = self.0.outbox.ask(node, ledger.clone(), size, false).await.ok()?;
        let first = response.first().filter(|first| first.size == size.get())?;
        Some(StoredCosignature {
            node,
            time_s: first.time_s,
            signature: first.signature.as_ref().try_into().ok()?,
        })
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
