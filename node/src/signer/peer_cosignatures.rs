//! Cosignatures exchanged with the other nodes, and saved: this node's own, theirs, and those of outside witnesses.

use std::{sync::Arc, time::Duration};

use quorate_core::{
    hash::Hash,
    key::{KeyId, VerifierKey},
    name::LedgerName,
    position::{NodeId, TreeSize},
};
use quorate_proto::peer::v1 as pb;

use super::{
    batching::on_signatures,
    certification::SignedRoot,
    cosignatures::{RefusedCosignature, Unsaved},
    signer::{Signer, to_wire},
};
use crate::{
    context::NodeContext,
    host,
    store::{
        faults::StoreFault,
        state::{LedgerView, StoredCosignature},
    },
    sync::lock,
};

/// How often cosignatures are saved.
const SAVE_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, thiserror::Error)]
enum ReceiveError {
    #[error("{0}")]
    Malformed(String),
    #[error(transparent)]
    Refused(#[from] RefusedCosignature),
}

const fn to_stored(node: NodeId, signed: &SignedRoot) -> StoredCosignature {
    StoredCosignature { node, time_s: signed.time, signature: signed.signature }
}

impl Signer {
    /// A member sent its cosignatures.
    pub fn receive(&self, from: NodeId, cosignatures: Vec<pb::Cosignature>) {
        // With many ledgers, verifying every signature would be most of a node's work.
        let may_keep_spares = lock(&self.0.deferral).is_on(self.0.context.clock.monotonic());
        self.add_all(cosignatures.into_iter().map(|message| (from, message)), may_keep_spares);
    }

    /// Verifies the spare signatures of a checkpoint, so that its note has all that have arrived.
    pub(super) fn verify_spares(&self, ledger: &LedgerName, size: TreeSize) {
        let spares =
            lock(&self.0.cosignatures).checkpoint(ledger, size).map(|one| std::mem::take(&mut one.spare));
        self.add_all(
            spares.into_iter().flatten().map(|(node, signed)| (node, to_wire(ledger, size, &signed))),
            false,
        );
    }

    fn add_all(&self, cosignatures: impl Iterator<Item = (NodeId, pb::Cosignature)>, may_keep_spares: bool) {
        let mut changed = Vec::new();
        for (from, message) in cosignatures {
            match self.add(from, &message, may_keep_spares) {
                Ok(checkpoint) => changed.extend(checkpoint),
                Err(ReceiveError::Refused(RefusedCosignature::NotACosigner(node))) => {
                    // Either node may not have applied yet what makes it a cosigner, or ends that.
                    tracing::debug!(%node, "a cosignature of a node that is not in the cosigner set");
                }
                Err(problem) => tracing::warn!(node = %from, %problem, "refused a cosignature"),
            }
        }
        if !changed.is_empty() {
            self.note_signatures(changed);
        }
    }

    /// Returns the checkpoint if a call may be waiting for this signature.
    fn add(
        &self,
        from: NodeId,
        message: &pb::Cosignature,
        may_keep_spare: bool,
    ) -> Result<Option<(LedgerName, TreeSize)>, ReceiveError> {
        let malformed = |problem: &dyn std::fmt::Display| ReceiveError::Malformed(problem.to_string());
        let ledger = LedgerName::new(&message.ledger).map_err(|error| malformed(&error))?;
        let root = Hash::try_from(message.root.as_ref()).map_err(|error| malformed(&error))?;
        let signature = message.signature.as_ref().try_into();
        let signature = signature.map_err(|_| malformed(&"signature: not 64 bytes"))?;
        let signed = SignedRoot { root, time: message.time_s, signature };
        let size = TreeSize::new(message.size);
        let Some(witness) = message.witness else {
            // Also if the checkpoint has left the memory: the sender will ask for the stored signature.
            self.demand(|deferral| deferral.demand_for_peer(&ledger, size));
            // Clients need the signatures of an epoch's beginning for ever, so those of the internal ledgers are never left in doubt.
            if may_keep_spare
                && !ledger.is_system()
                && lock(&self.0.cosignatures).keep_spare(&ledger, from, size, &signed)
            {
                return Ok(Some((ledger, size)));
            }
            // Verified without the lock, which every block and every certified answer needs.
            let key = lock(&self.0.cosignatures).key_for(&ledger, from, size, &signed)?;
            let origin = self.0.context.cluster.origin.ledger(&ledger);
            let key = key.filter(|key| signed.is_by(key, &origin, size));
            let change =
                lock(&self.0.cosignatures).add_verified(&ledger, from, size, signed, key.as_ref())?;
            return Ok(self.act_on(&ledger, change).then_some((ledger, size)));
        };
        // One that this node does not ask is none of its business.
        if let Some(key) = self.0.witnesses.keys().get(&KeyId::new(witness.to_be_bytes())) {
            let view =
                self.0.context.state.view().ledger(&ledger).filter(|view| view.size() == size).cloned();
            self.add_witness(&ledger, key, size, signed, view)?;
        }
        Ok(Some((ledger, size)))
    }

    /// Takes in what a witness cosigned when this node asked it, and tells the other members.
    ///
    /// # Errors
    /// [`RefusedCosignature`], above all when the witness signed another root.
    pub(crate) fn witnessed(
        &self,
        view: Arc<LedgerView>,
        witness: &VerifierKey,
        signed: SignedRoot,
    ) -> Result<(), RefusedCosignature> {
        let (ledger, size) = (view.head().name.clone(), view.size());
        let mut message = to_wire(&ledger, size, &signed);
        message.witness = Some(u32::from_be_bytes(*witness.id().as_bytes()));
        self.add_witness(&ledger, witness, size, signed, Some(view))?;
        self.0.outbox.send(vec![message]);
        Ok(())
    }

    fn add_witness(
        &self,
        ledger: &LedgerName,
        witness: &VerifierKey,
        size: TreeSize,
        signed: SignedRoot,
        view: Option<Arc<LedgerView>>,
    ) -> Result<(), RefusedCosignature> {
        let time = signed.time;
        lock(&self.0.cosignatures).add_witness(ledger, witness, size, signed)?;
        self.0.witnesses.add(ledger, witness.id(), (size, time), view);
        self.note_change();
        Ok(())
    }

    /// Requests a member's cosignatures from a size on, and adds them. Returns whether the member responded.
    pub(super) async fn ask(&self, node: NodeId, ledger: LedgerName, from: TreeSize, refresh: bool) -> bool {
        match self.0.outbox.ask(node, ledger, from, refresh).await {
            Ok(cosignatures) => {
                let (signer, count) = (self.clone(), cosignatures.len());
                let asked_for = cosignatures.into_iter().map(move |message| (node, message));
                on_signatures(count, move || signer.add_all(asked_for, false)).await;
                true
            }
            Err(problem) => {
                tracing::debug!(%node, problem = problem.to_string(), "no cosignatures");
                false
            }
        }
    }

    /// Saves cosignatures now and then. What a crash loses of them here, the other members still have.
    pub(super) async fn save_regularly(self) {
        let health = &self.0.context.health;
        loop {
            tokio::time::sleep(SAVE_EVERY).await;
            // A faulty node's files are kept as they are.
            if !health.is_good() {
                return;
            }
            let unsaved = lock(&self.0.cosignatures).take_unsaved();
            if unsaved.is_empty() {
                continue;
            }
            // RocksDB may read from the disk for it, or hold up writes until a flush is done.
            let signer = self.clone();
            if let Ok(Err(fault)) = host::blocking(move || signer.save(unsaved)).await {
                return health.fail(fault.to_string());
            }
        }
    }

    fn save(&self, unsaved: Vec<Unsaved>) -> Result<(), StoreFault> {
        let state = &self.0.context.state;
        for (ledger, size, signed) in unsaved {
            let stored: Vec<_> = signed.iter().map(|(node, signed)| to_stored(*node, signed)).collect();
            if let Some(ledger) = state.view().ledger(&ledger) {
                state.put_cosignatures(ledger.id(), size, &stored)?;
            }
        }
        // Some may have left the memory before they were in the store.
        self.note_change();
        Ok(())
    }

    /// Whether the beginning of an epoch is certified. If so, its cosignatures are durable here: they are needed for ever, and *if
    /// all nodes crash* before, a node that has left cannot sign again.
    ///
    /// # Errors
    /// A fault of the store.
    pub(crate) async fn keep_epoch(&self, system: &LedgerView, size: TreeSize) -> Result<bool, StoreFault> {
        let root = system.root_at(size)?.unwrap_or(Hash::ZERO);
        if !self.is_certified(&system.head().name, size, root).await {
            return Ok(false);
        }
        let signed: Vec<_> = match lock(&self.0.cosignatures).checkpoint(&system.head().name, size) {
            Some(checkpoint) => {
                checkpoint.agreeing_nodes().map(|(node, signed)| to_stored(node, signed)).collect()
            }
            None => Vec::new(),
        };
        let (state, ledger) = (Arc::clone(&self.0.context.state), system.id());
        let keeping = host::blocking(move || {
            state.put_cosignatures(ledger, size, &signed)?;
            state.flush_cosignatures(ledger, size)
        });
        keeping.await.map_err(|error| StoreFault::io("a thread that flushes", error))?.map(|()| true)
    }

    /// Saves a cosignature of a checkpoint that may no longer be in memory, whoever sent it, if its signer counts there.
    ///
    /// # Errors
    /// A fault of the store.
    pub(crate) fn save_cosignature(
        &self,
        name: &LedgerName,
        size: TreeSize,
        stored: StoredCosignature,
    ) -> Result<(), StoreFault> {
        let NodeContext { cluster, state, .. } = &self.0.context;
        let view = state.view();
        let Some(ledger) = view.ledger(name) else {
            return Ok(());
        };
        let root = ledger.root_at(size)?.unwrap_or(Hash::ZERO);
        let signed = SignedRoot { root, time: stored.time_s, signature: stored.signature };
        let in_force = self.keys_of(&view.certifiers(ledger, size)?)?;
        let key = in_force.iter().find_map(|set| set.get(stored.node));
        if !key.is_some_and(|key| signed.is_by(key, &cluster.origin.ledger(name), size)) {
            tracing::warn!(node = %stored.node, ledger = %name, %size, "refused a cosignature");
            return Ok(());
        }
        let node = stored.node;
        state.put_cosignatures(ledger.id(), size, &[stored])?;
        // In memory too, if it is there. The lock is released before anything follows from it.
        let added = {
            let mut cosignatures = lock(&self.0.cosignatures);
            cosignatures.checkpoint(name, size).is_some().then(|| cosignatures.add(name, node, size, signed))
        };
        if let Some(Ok(change)) = added {
            self.act_on(name, change);
        }
        self.note_change();
        Ok(())
    }
}
