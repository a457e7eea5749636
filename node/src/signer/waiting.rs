//! Waiting until a checkpoint has the cosignatures that a call asks for, and its note with them.
//!
//! A note is made from the signatures in memory, or from the store, where each is verified again.

use std::{pin::pin, sync::Arc, time::Duration};

use quorate_core::{
    checkpoint::Checkpoint,
    hash::Hash,
    key::{KeyId, VerifierKey},
    name::LedgerName,
    note::SignedNote,
    policy::MAX_CLOCK_SKEW_S,
    position::{NodeId, TreeSize},
};
use tokio::sync::watch;

use super::{
    certification::{Requirement, SignedRoot, is_certified},
    signer::Signer,
    waiters::Wanted,
};
use crate::{
    store::{faults::StoreFault, state::LedgerView},
    sync::lock,
};

/// After this long without enough signatures of nodes, outside witnesses are asked too where they count.
const NODES_FIRST: Duration = Duration::from_millis(50);

/// How often to look again for what a wait is not told of.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// How long a call that would not wait otherwise waits for the signatures that it has demanded.
const DEMANDED_IN: Duration = Duration::from_secs(1);

/// A checkpoint as a note with the cosignatures that a call asked for.
#[derive(Debug, Clone)]
pub struct CosignedNote {
    /// The size of the checkpoint.
    pub size: TreeSize,
    pub root: Hash,
    /// The log's signature, then the cosigners' by id.
    pub note: Arc<str>,
    /// When the cosigners signed, seconds, newest first.
    pub times: Vec<u64>,
}

impl CosignedNote {
    /// The age in seconds of the `count`-th newest cosignature that is not future-dated; `None` if there are too few.
    pub(crate) fn age_s(&self, count: usize, now_s: u64) -> Option<u64> {
        let mut times = self.times.iter().filter(|time| **time <= now_s.saturating_add(MAX_CLOCK_SKEW_S));
        Some(now_s.saturating_sub(*times.nth(count.checked_sub(1)?)?))
    }
}

/// A checkpoint with the cosignatures that a call asked for, in a view of its ledger.
#[derive(Debug, Clone)]
pub struct CosignedView {
    pub view: Arc<LedgerView>,
    /// Its size: that of the view, or a smaller one.
    pub size: TreeSize,
}

/// Why a checkpoint does not have the cosignatures that a call asked for.
#[derive(Debug, thiserror::Error)]
pub enum CosignatureError {
    #[error("{have} of {need} cosignatures for size {size}; still missing: {missing}")]
    Timeout {
        /// The size of the checkpoint.
        size: TreeSize,
        /// How many there are.
        have: usize,
        /// How many were asked for.
        need: usize,
        /// Names of those that have not signed.
        missing: String,
    },
    /// No signature is known of a checkpoint that a larger certified one covers.
    #[error(
        "this node has no cosignatures for size {size}; while many ledgers are being written, only requested checkpoints are signed \
         (limits.eager_ledgers); use a later checkpoint, which covers it"
    )]
    Skipped {
        /// The size of the checkpoint.
        size: TreeSize,
    },
    /// More were asked for than there are cosigners.
    #[error(
        "min_cosigners is {need}, but only {members} members and {witnesses} outside witnesses count for this request"
    )]
    TooMany {
        /// How many were asked for.
        need: usize,
        /// How many nodes are in the cosigner set.
        members: usize,
        /// How many of the outside witnesses that count are asked by this node.
        witnesses: usize,
    },
    /// Outside witnesses have to sign that this node does not ask.
    #[error(
        "{need} of the named keys that no node of this cluster has must cosign, but this node asks only {known} of \
         them (it asks: {asked}): either the policy is that of another cluster, or a [[witness]] is missing in the \
         configuration of every node"
    )]
    UnknownWitnesses {
        /// How many have to.
        need: usize,
        /// How many of those that were named this node asks.
        known: usize,
        asked: String,
    },
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreFault),
}

impl Signer {
    /// Waits until a checkpoint that this node has applied has the required cosignatures. While somebody waits,
    /// checkpoints are not batched.
    ///
    /// # Errors
    /// [`CosignatureError`]: who is missing when `timeout` is over.
    pub async fn wait_for_cosignatures(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        required: &Requirement,
        timeout: Duration,
    ) -> Result<CosignedNote, CosignatureError> {
        self.check_possible(required)?;
        self.wait(ledger, size, root, required, timeout, true).await
    }

    /// Starts the certification of a checkpoint that a call is about to wait for. Returns true if that paused batching.
    pub fn prepare_certificate(&self, ledger: &LedgerName, size: TreeSize) -> bool {
        if self.certified_size(ledger) >= size {
            return false;
        }
        let was_batching = !crate::state_machine::CheckpointSink::is_awaited(self);
        self.pause_batching();
        self.demand(|deferral| deferral.demand(ledger, size));
        was_batching
    }

    /// Whether a checkpoint is certified by now.
    pub(crate) async fn is_certified(&self, ledger: &LedgerName, size: TreeSize, root: Hash) -> bool {
        let majority = Requirement::default();
        self.wait_for_cosignatures(ledger, size, root, &majority, Duration::ZERO).await.is_ok()
    }

    /// Waits until a checkpoint is certified, with the normal batching.
    pub(super) async fn wait_for_certified(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        timeout: Duration,
    ) -> Result<CosignedNote, CosignatureError> {
        self.wait(ledger, size, root, &Requirement::default(), timeout, false).await
    }

    async fn wait(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        required: &Requirement,
        timeout: Duration,
        is_urgent: bool,
    ) -> Result<CosignedNote, CosignatureError> {
        let look = || {
            let found = self.cosigned_note(ledger, size, root, required).transpose();
            if found.is_none() && is_urgent {
                self.pause_batching();
            }
            found
        };
        // A call that waits is answered with the first signatures that suffice, because its client has to verify each one.
        self.verify_spares(ledger, size);
        if let Some(found) = look() {
            return found;
        }
        self.demand(|deferral| deferral.demand(ledger, size));
        let wanted = Wanted { ledger: ledger.clone(), size, required: *required };
        let waited = tokio::time::timeout(timeout, self.0.waiters.find(wanted, look)).await;
        waited.unwrap_or_else(|_| Err(self.too_few(ledger, size, required)))
    }

    /// Returns when a larger size of a ledger than this is certified.
    pub async fn wait_for_larger_certified(&self, ledger: &LedgerName, size: TreeSize) {
        let mut certified = self.watch_certified(ledger);
        if self.certified_size(ledger) > size {
            return;
        }
        self.demand(|deferral| deferral.demand_newest(ledger));
        if certified.wait_for(|certified| *certified > size).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Has a checkpoint of a view certified if its signatures were deferred, so that a call that does not wait gets what it would
    /// without deferral. Gives up after a moment, and leaves any error to what the call does next.
    pub async fn certify_deferred(&self, view: &LedgerView, size: TreeSize) {
        let ledger = &view.head().name;
        if self.is_deferred(ledger, size)
            && let Ok(Some(root)) = view.root_at(size)
        {
            self.wait(ledger, size, root, &Requirement::default(), DEMANDED_IN, true).await.ok();
        }
    }

    fn watch_certified(&self, ledger: &LedgerName) -> watch::Receiver<TreeSize> {
        let mut all = lock(&self.0.certified);
        all.entry(ledger.clone()).or_insert_with(|| watch::Sender::new(TreeSize::ZERO)).subscribe()
    }

    /// Waits until the checkpoint of `least`, which is in `view`, or a larger one has the required cosignatures.
    /// Witnesses sign only some checkpoints: where they have to be among the cosigners, it is one of those.
    ///
    /// # Errors
    /// [`CosignatureError`]: who is missing when `timeout` is over.
    pub async fn wait_for_cosigned_view(
        &self,
        view: Arc<LedgerView>,
        least: TreeSize,
        required: &Requirement,
        timeout: Duration,
    ) -> Result<CosignedView, CosignatureError> {
        let ledger = view.head().name.clone();
        self.check_possible(required)?;
        let root = view.root_at(least)?.unwrap_or(Hash::ZERO);
        let enough = async {
            let (mut changes, mut witnessed) = (self.0.changes.subscribe(), self.0.witnesses.arrivals());
            let mut nodes_first = pin!(tokio::time::sleep(NODES_FIRST));
            let mut asked = false;
            loop {
                changes.mark_unchanged();
                witnessed.mark_unchanged();
                if let Some(cosigned) = self.cosigned_view(&view, least, root, required)? {
                    return Ok(cosigned);
                }
                self.pause_batching();
                self.demand(|deferral| deferral.demand(&ledger, least));
                if !asked && (required.witnesses > 0 || nodes_first.is_elapsed()) {
                    self.0.witnesses.request(&ledger, least, 0);
                    asked = true;
                }
                tokio::select! {
                    _ = changes.changed(), if !asked => {}
                    () = &mut nodes_first, if !asked => {}
                    _ = witnessed.changed(), if asked => {}
                    () = tokio::time::sleep(LOOK_EVERY), if asked => {}
                }
            }
        };
        let waited = tokio::time::timeout(timeout, enough).await;
        waited.unwrap_or_else(|_| Err(self.too_few(&ledger, least, required)))
    }

    fn cosigned_view(
        &self,
        view: &Arc<LedgerView>,
        least: TreeSize,
        root: Hash,
        required: &Requirement,
    ) -> Result<Option<CosignedView>, CosignatureError> {
        let ledger = &view.head().name;
        if self.cosigned_note(ledger, least, root, required)?.is_some() {
            return Ok(Some(CosignedView { view: Arc::clone(view), size: least }));
        }
        for kept in self.0.witnesses.views(ledger).into_iter().take_while(|kept| kept.size() >= least) {
            let (size, root) = (kept.size(), kept.head().frontier.root());
            if self.cosigned_note(ledger, size, root, required)?.is_some() {
                return Ok(Some(CosignedView { view: kept, size }));
            }
        }
        Ok(None)
    }

    /// The largest size with the required cosignatures, as far as they are in memory; zero when there is none.
    pub fn newest_meeting(&self, ledger: &LedgerName, required: &Requirement) -> TreeSize {
        lock(&self.0.cosignatures).newest_meeting(ledger, required)
    }

    /// The note of a checkpoint, if it has the required cosignatures.
    fn cosigned_note(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        required: &Requirement,
    ) -> Result<Option<CosignedNote>, CosignatureError> {
        {
            let mut cosignatures = lock(&self.0.cosignatures);
            let checkpoint = cosignatures.checkpoint(ledger, size);
            if let Some(checkpoint) = checkpoint.filter(|checkpoint| checkpoint.root == Some(root)) {
                let Some(times) = checkpoint.times_meeting(required) else {
                    if checkpoint.spare.is_empty() {
                        return Ok(None);
                    }
                    drop(cosignatures);
                    self.verify_spares(ledger, size);
                    return self.cosigned_note(ledger, size, root, required);
                };
                let note = checkpoint.note.clone().unwrap_or_else(|| {
                    let nodes = checkpoint.agreeing_nodes();
                    let nodes = nodes.filter_map(|(id, signed)| Some((checkpoint.key(id)?, signed)));
                    let witnesses = checkpoint.agreeing_witnesses();
                    let witnesses = witnesses
                        .filter_map(|(id, signed)| Some((self.0.witnesses.keys().get(&id)?, signed)));
                    self.note(ledger, size, root, nodes.chain(witnesses))
                });
                checkpoint.note = Some(Arc::clone(&note));
                return Ok(Some(CosignedNote { size, root, note, times: newest_first(times) }));
            }
        }
        self.stored_note(ledger, size, root, required)
    }

    /// The same of a checkpoint that is no longer in memory. Each signature is verified again: a disk is bad input too.
    /// Those of outside witnesses are in memory only.
    fn stored_note(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        required: &Requirement,
    ) -> Result<Option<CosignedNote>, CosignatureError> {
        if required.witnesses > 0 {
            return Ok(None);
        }
        let view = self.0.context.state.view();
        let Some(held) = view.ledger(ledger) else {
            return Ok(None);
        };
        let stored = view.cosignatures(held.id(), size)?;
        // The usual case: the block is applied, and the signer has not come to it yet.
        if stored.is_empty() {
            return Ok(None);
        }
        let in_force = self.keys_of(&view.certifiers(held, size)?)?;
        // The newest set vouches for the head of a ledger that has not grown since.
        let later = (size == held.size() && in_force.len() == 1)
            .then(|| Arc::clone(lock(&self.0.cosignatures).newest_set()));
        let key = |node: NodeId| in_force.iter().chain(&later).find_map(|set| set.get(node));
        let origin = self.0.context.cluster.origin.ledger(ledger);
        let mut signed: Vec<(NodeId, &VerifierKey, SignedRoot)> = Vec::new();
        for stored in stored {
            let root = SignedRoot { root, time: stored.time_s, signature: stored.signature };
            if let Some(key) = key(stored.node).filter(|key| root.is_by(key, &origin, size)) {
                signed.push((stored.node, key, root));
            }
        }
        let has_signed = |node: NodeId, _: &VerifierKey| signed.iter().any(|(signer, ..)| *signer == node);
        let is_enough = match required.cosigners {
            0 => is_certified(&in_force, later.as_deref(), has_signed),
            cosigners => signed.len() >= cosigners,
        };
        if !is_enough {
            return Ok(None);
        }
        let note = self.note(ledger, size, root, signed.iter().map(|(_, key, signed)| (*key, signed)));
        let times = newest_first(signed.iter().map(|(.., signed)| signed.time).collect());
        Ok(Some(CosignedNote { size, root, note, times }))
    }

    fn note<'a>(
        &self,
        ledger: &LedgerName,
        size: TreeSize,
        root: Hash,
        cosigners: impl Iterator<Item = (&'a VerifierKey, &'a SignedRoot)>,
    ) -> Arc<str> {
        let origin = self.0.context.cluster.origin.ledger(ledger).as_str().to_owned();
        let checkpoint = Checkpoint { origin, size, root };
        let log_line = self.log_key(ledger).sign(&checkpoint);
        let mut note = SignedNote::new(checkpoint);
        note.add(log_line);
        cosigners.for_each(|(key, signed)| note.add(signed.to_line(key)));
        note.to_string().into()
    }

    fn was_skipped(&self, ledger: &LedgerName, size: TreeSize) -> bool {
        let view = self.0.context.state.view();
        let is_unsigned =
            |held: &Arc<LedgerView>| view.cosignatures(held.id(), size).is_ok_and(|all| all.is_empty());
        size < self.certified_size(ledger)
            && lock(&self.0.cosignatures)
                .checkpoint(ledger, size)
                .is_none_or(|known| known.by_nodes.is_empty())
            && view.ledger(ledger).is_some_and(is_unsigned)
    }

    /// Says who has not signed.
    fn too_few(&self, ledger: &LedgerName, size: TreeSize, required: &Requirement) -> CosignatureError {
        if self.was_skipped(ledger, size) {
            return CosignatureError::Skipped { size };
        }
        let mut cosignatures = lock(&self.0.cosignatures);
        let newest = Arc::clone(cosignatures.newest_set());
        let (have, missing, witnesses) = match cosignatures.checkpoint(ledger, size) {
            Some(checkpoint) => {
                let witnesses = checkpoint.agreeing_witnesses().map(|(id, _)| id);
                let witnesses: Vec<KeyId> = witnesses.filter(|id| required.counts(*id)).collect();
                let have = checkpoint.agreeing_nodes().count() + witnesses.len();
                (have, checkpoint.missing(), witnesses)
            }
            None => (0, newest.nodes().collect(), Vec::new()),
        };
        let nodes = missing.into_iter().map(|id| self.0.context.cluster.origin.node(id));
        let keys = self.0.witnesses.keys().values();
        let keys = keys.filter(|key| required.counts(key.id()) && !witnesses.contains(&key.id()));
        let missing: Vec<String> = nodes.chain(keys.map(|key| key.name().to_owned())).collect();
        let need = required.enough(newest.majority());
        CosignatureError::Timeout { size, have, need, missing: missing.join(", ") }
    }

    /// Refuses to wait for more cosigners than there are.
    fn check_possible(&self, required: &Requirement) -> Result<(), CosignatureError> {
        let members = lock(&self.0.cosignatures).newest_set().nodes().len();
        let keys = self.0.witnesses.keys();
        let known = required.named().filter(|id| keys.contains_key(id)).count();
        if required.witnesses > known {
            let asked: Vec<&str> = keys.values().map(VerifierKey::name).collect();
            let asked = if asked.is_empty() { "none".to_owned() } else { asked.join(", ") };
            return Err(CosignatureError::UnknownWitnesses { need: required.witnesses, known, asked });
        }
        if required.cosigners > members.saturating_add(known) {
            return Err(CosignatureError::TooMany { need: required.cosigners, members, witnesses: known });
        }
        Ok(())
    }
}

fn newest_first(mut times: Vec<u64>) -> Vec<u64> {
    times.sort_unstable_by(|a, b| b.cmp(a));
    times
}
