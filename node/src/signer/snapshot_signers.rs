//! Whether a received snapshot is accepted: whose signatures certify it, and whether it has them.
//!
//! Every hash in a snapshot was recomputed before it comes here, so it is *a* state. That it is *the* state, the
//! cosigners have to say: for each ledger there must be a note of exactly its head, certified like any checkpoint. So a
//! leader alone cannot make this node install, and then sign, a state that it made up.
//!
//! Cosigner sets change, and a node that was away, or has only just joined, knows an old one. The snapshot says how
//! they changed, but its sender is not trusted. Starting from the set that this node knows, each step to the next set
//! must be certified by a majority of both, with the cosignatures of the beginning of each epoch that the snapshot
//! contains.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::{
    hash::Hash,
    key::VerifierKey,
    name::{ClusterOrigin, LedgerName},
    note::{NoteError, SignedNote},
    position::{Epoch, NodeId, TreeSize},
};
use quorate_ledger::{outcome::NewCheckpoint, registry::CosignerSet};

use super::{
    certification::{CosignerKeys, CosignerSetError, SignedRoot, is_certified},
    signing_guard::{LastSigned, SigningFault, check_state, last_signed},
};
use crate::{
    state_machine::head_checkpoints,
    store::{faults::StoreFault, log::LogStore, state::ReadView},
};

/// What this node knows of the cluster's cosigner sets.
pub(super) struct KnownSigners {
    /// They count as long as there is no cosigner set.
    pub(super) founders: Arc<CosignerKeys>,
    /// The set in force here, if there is one.
    pub(super) set: Option<Arc<CosignerSet>>,
}

/// Checks that a snapshot, every hash of which was recomputed, continues what this node signed, and that `notes`
/// certify the heads of its ledgers.
///
/// # Errors
/// Why it is refused, in words.
pub(super) fn check_snapshot(
    log: &LogStore,
    cluster: &ClusterOrigin,
    known: KnownSigners,
    snapshot: &ReadView,
    notes: &[String],
) -> Result<(), CertificationError> {
    check_state(log, snapshot)?;
    let signed = last_signed(log)?;
    let heads = head_checkpoints(snapshot)?;
    check_not_older(&signed, &heads)?;
    SnapshotSigners::follow(cluster, known, snapshot)?.check_notes(cluster, &heads, notes)
}

/// A snapshot that ends before what this node signed is not one that a leader could have to send.
fn check_not_older(
    signed: &BTreeMap<LedgerName, LastSigned>,
    heads: &[NewCheckpoint],
) -> Result<(), CertificationError> {
    let sizes: BTreeMap<_, _> = heads.iter().map(|head| (&head.ledger, head.size)).collect();
    for (name, last) in signed {
        let size = sizes.get(name).copied().unwrap_or(TreeSize::ZERO);
        if size < last.size {
            return Err(CertificationError::Stale { name: name.clone(), size, signed: last.size });
        }
    }
    Ok(())
}

/// The cosigner sets of a snapshot, once they are known to follow from what this node knows.
#[derive(Debug)]
struct SnapshotSigners {
    founders: Arc<CosignerKeys>,
    newest: Arc<CosignerKeys>,
}

impl SnapshotSigners {
    /// Follows the sets of a snapshot from the one in force here, or else the founders, to the newest one.
    ///
    /// # Errors
    /// The epoch whose beginning is not certified, or a store that cannot be read, in words.
    fn follow(
        cluster: &ClusterOrigin,
        known: KnownSigners,
        snapshot: &ReadView,
    ) -> Result<Self, CertificationError> {
        let KnownSigners { founders, set } = known;
        let last = snapshot.cluster().epoch;
        let (mut epoch, mut newest) = match set {
            Some(set) => (Epoch::new(set.epoch), Arc::new(CosignerKeys::of(&set)?)),
            None => (snapshot.first_epoch()?, Arc::clone(&founders)),
        };
        if epoch <= last && set_of(snapshot, epoch)? != newest {
            return Err(CertificationError::WrongSet { epoch });
        }
        while epoch < last {
            epoch = epoch.next().ok_or(CertificationError::EpochOverflow)?;
            let next = set_of(snapshot, epoch)?;
            check_beginning(cluster, snapshot, epoch, &[newest, Arc::clone(&next)])?;
            newest = next;
        }
        Ok(Self { founders, newest })
    }

    /// Checks that there is a certified note of the head of every ledger.
    fn check_notes(
        &self,
        cluster: &ClusterOrigin,
        heads: &[NewCheckpoint],
        notes: &[String],
    ) -> Result<(), CertificationError> {
        let mut parsed = BTreeMap::new();
        for note in notes {
            let note =
                SignedNote::parse(note).map_err(|error| CertificationError::MalformedNote { error })?;
            parsed.insert(note.checkpoint().origin.clone(), note);
        }
        for head in heads {
            let (name, size) = (&head.ledger, head.size);
            let note = parsed.remove(cluster.ledger(name).as_str());
            let note = note.ok_or_else(|| CertificationError::MissingNote { name: name.clone() })?;
            let in_force = self.in_force(&head.sets)?;
            let note = note.open(&self.keys(&in_force));
            let note = note.map_err(|error| CertificationError::InvalidNote { name: name.clone(), error })?;
            let (certified, root) = (note.checkpoint().size, note.checkpoint().root);
            if (certified, root) != (size, head.root) {
                return Err(CertificationError::WrongCheckpoint {
                    name: name.clone(),
                    computed: head.root,
                    size,
                    root,
                    certified,
                });
            }
            if !is_certified(&in_force, Some(&self.newest), |_, key| note.is_signed_by(key)) {
                return Err(CertificationError::NoMajority {
                    name: name.clone(),
                    size,
                    count: note.cosigners().count(),
                });
            }
        }
        Ok(())
    }

    fn in_force(&self, sets: &[Arc<CosignerSet>]) -> Result<Vec<Arc<CosignerKeys>>, CertificationError> {
        if sets.is_empty() {
            return Ok(vec![Arc::clone(&self.founders)]);
        }
        sets.iter().map(|set| Ok(Arc::new(CosignerKeys::of(set)?))).collect()
    }

    /// The keys whose signatures may be in a note, once each.
    fn keys(&self, in_force: &[Arc<CosignerKeys>]) -> Vec<VerifierKey> {
        let all = in_force.iter().chain([&self.newest]).flat_map(|set| set.keys());
        let by_name: BTreeMap<&str, &VerifierKey> = all.map(|key| (key.name(), key)).collect();
        by_name.into_values().cloned().collect()
    }
}

/// The cosigner set of an epoch, as a snapshot has it.
fn set_of(snapshot: &ReadView, epoch: Epoch) -> Result<Arc<CosignerKeys>, CertificationError> {
    let set = snapshot.cosigner_set(epoch)?;
    let set = set.ok_or(CertificationError::MissingSet { epoch })?;
    Ok(Arc::new(CosignerKeys::of(&set)?))
}

/// Checks that majorities of both sets signed the checkpoint with which an epoch began.
fn check_beginning(
    cluster: &ClusterOrigin,
    snapshot: &ReadView,
    epoch: Epoch,
    sets: &[Arc<CosignerKeys>; 2],
) -> Result<(), CertificationError> {
    let missing = || CertificationError::MissingEpochStart { epoch };
    let system = snapshot.system().ok_or_else(missing)?;
    let size = snapshot.epoch_size(epoch)?.ok_or_else(missing)?;
    let root = system.root_at(size)?.ok_or_else(missing)?;
    let name = &system.head().name;
    let origin = cluster.ledger(name);
    let mut signed: Vec<NodeId> = Vec::new();
    for stored in snapshot.cosignatures(system.id(), size)? {
        let key = sets.iter().find_map(|set| set.get(stored.node));
        let root = SignedRoot { root, time: stored.time_s, signature: stored.signature };
        if key.is_some_and(|key| root.is_by(key, &origin, size)) && !signed.contains(&stored.node) {
            signed.push(stored.node);
        }
    }
    if is_certified(sets, None, |node, _| signed.contains(&node)) {
        return Ok(());
    }
    Err(CertificationError::UncertifiedEpoch { epoch, size, name: name.clone(), count: signed.len() })
}

#[cfg(test)]
mod tests;

/// Why the cosignatures of a snapshot do not allow this node to install it.
#[derive(Debug, thiserror::Error)]
pub(super) enum CertificationError {
    #[error(transparent)]
    Store(#[from] StoreFault),
    #[error(transparent)]
    Signing(#[from] SigningFault),
    #[error(transparent)]
    Set(#[from] CosignerSetError),
    #[error(
        "ledger {name} ends at size {size}, but this node signed size {signed}: the snapshot is older than that"
    )]
    Stale { name: LedgerName, size: TreeSize, signed: TreeSize },
    #[error("its cosigner set of epoch {epoch} is not the one that this node knows")]
    WrongSet { epoch: Epoch },
    #[error("it has no cosigner set of epoch {epoch}")]
    MissingSet { epoch: Epoch },
    #[error("there is no epoch after the last one")]
    EpochOverflow,
    #[error("it does not say how epoch {epoch} began")]
    MissingEpochStart { epoch: Epoch },
    #[error(
        "the beginning of epoch {epoch}, at size {size} of {name}, has the signatures of {count} nodes, which are not a \
         majority of both the old and the new set: this node cannot take the snapshot until its sender has more"
    )]
    UncertifiedEpoch { epoch: Epoch, size: TreeSize, name: LedgerName, count: usize },
    #[error("one of its notes: {error}")]
    MalformedNote { error: NoteError },
    #[error("there is no note of ledger {name}")]
    MissingNote { name: LedgerName },
    #[error("the note of ledger {name}: {error}")]
    InvalidNote { name: LedgerName, error: NoteError },
    #[error(
        "ledger {name} has root {computed} at size {size}, and its note certifies {root} at size {certified}"
    )]
    WrongCheckpoint { name: LedgerName, computed: Hash, size: TreeSize, root: Hash, certified: TreeSize },
    #[error(
        "the note of ledger {name} at size {size} has {count} signatures of members, which are no majority"
    )]
    NoMajority { name: LedgerName, size: TreeSize, count: usize },
}
