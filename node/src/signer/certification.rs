//! When a checkpoint is certified: [`is_certified`] decides it, for checkpoints in memory, in the store and in received
//! snapshots.
//!
//! Beside the rule stands what it counts: the keys of a cosigner set ([`CosignerKeys`]) and one checkpoint with
//! everybody who cosigned it ([`CosignedCheckpoint`]). A client may ask for more signatures than certification takes,
//! or for those of outside witnesses: that is the [`Requirement`] of its call.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};

use quorate_core::{
    checkpoint::Checkpoint,
    hash::Hash,
    key::{KeyError, KeyId, VerifierKey},
    name::Origin,
    note::{Cosignature, NoteSignature},
    position::{NodeId, TreeSize},
};
use quorate_ledger::registry::{Cosigner, CosignerSet};

/// **The rule.** A checkpoint is certified when a majority of every cosigner set in force at it has signed its root.
/// That is one set, or the old and the new one where its block replaces the set. A `later` set may certify it alone:
/// the newest set does so for a ledger that has not grown since that set came into force.
pub(super) fn is_certified(
    in_force: &[Arc<CosignerKeys>],
    later: Option<&CosignerKeys>,
    has_signed: impl Fn(NodeId, &VerifierKey) -> bool,
) -> bool {
    let by_majority = |set: &CosignerKeys| set.has_majority(&has_signed);
    later.is_some_and(by_majority) || (!in_force.is_empty() && in_force.iter().all(|set| by_majority(set)))
}

/// The nodes of a cosigner set and their keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CosignerKeys(BTreeMap<NodeId, VerifierKey>);

impl CosignerKeys {
    pub(super) const fn new(keys: BTreeMap<NodeId, VerifierKey>) -> Self {
        Self(keys)
    }

    /// # Errors
    /// A key that does not parse: then this is not the set that was applied.
    pub(super) fn of(set: &CosignerSet) -> Result<Self, CosignerSetError> {
        let key = |cosigner: &Cosigner| {
            let key = VerifierKey::parse(&cosigner.vkey)?;
            Ok((NodeId::new(cosigner.node_id), key))
        };
        let keys = set.cosigners.iter().map(key).collect::<Result<_, KeyError>>();
        keys.map(Self).map_err(|error| CosignerSetError { epoch: set.epoch, error })
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&VerifierKey> {
        self.0.get(&node)
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }

    pub(super) fn nodes(&self) -> impl ExactSizeIterator<Item = NodeId> {
        self.0.keys().copied()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &VerifierKey> {
        self.0.values()
    }

    /// How many nodes are a majority.
    pub(super) fn majority(&self) -> usize {
        self.0.len() / 2 + 1
    }

    pub(super) fn has_majority(&self, has_signed: impl Fn(NodeId, &VerifierKey) -> bool) -> bool {
        self.0.iter().filter(|(node, key)| has_signed(**node, key)).count() >= self.majority()
    }
}

/// A cosignature of a checkpoint whose ledger and size are known from where it stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SignedRoot {
    pub(crate) root: Hash,
    /// Seconds since the Unix epoch, as signed.
    pub(crate) time: u64,
    /// Ed25519.
    pub(crate) signature: [u8; 64],
}

impl SignedRoot {
    /// Whether `key` signed this root for `size` of `ledger`.
    pub(super) fn is_by(&self, key: &VerifierKey, ledger: &Origin, size: TreeSize) -> bool {
        let checkpoint = Checkpoint { origin: ledger.as_str().to_owned(), size, root: self.root };
        Cosignature::by(key, self.time, self.signature).verify(key, &checkpoint).is_ok()
    }

    pub(super) fn to_line(&self, key: &VerifierKey) -> NoteSignature {
        Cosignature::by(key, self.time, self.signature).to_line()
    }
}

/// A checkpoint of a ledger, and who cosigned it.
#[derive(Debug, Clone, Default)]
pub(super) struct CosignedCheckpoint {
    /// The root computed here; `None` until this node has applied the ledger that far.
    pub(super) root: Option<Hash>,
    /// The cosigner sets in force at it; empty as long as there is no root.
    pub(super) in_force: Vec<Arc<CosignerKeys>>,
    /// A later set that may certify it alone, see [`is_certified`].
    pub(super) later: Option<Arc<CosignerKeys>>,
    /// Valid signatures of nodes, whatever root they sign.
    pub(super) by_nodes: BTreeMap<NodeId, SignedRoot>,
    /// Signatures that came after it was certified and claim the same root. They are not verified yet, and count for nothing.
    pub(super) spare: Vec<(NodeId, SignedRoot)>,
    /// Valid signatures of outside witnesses; in memory only.
    pub(super) by_witnesses: BTreeMap<KeyId, SignedRoot>,
    /// The note with all signatures that agree with this node; `None` once there are others.
    pub(super) note: Option<Arc<str>>,
    /// How many checkpoints of all ledgers this node had applied when its ledger grew beyond it.
    pub(super) superseded: u64,
}

/// Nodes signed another root than the one computed here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Disagreement {
    pub(super) size: TreeSize,
    pub(super) ours: Hash,
    pub(super) theirs: Hash,
    /// Who signed `theirs`.
    pub(super) nodes: Vec<NodeId>,
    /// Whether they are a majority: then this node is the one that is wrong.
    pub(super) outvoted: bool,
}

impl CosignedCheckpoint {
    /// Whether the root that this node computed is certified. A root that it has not computed never is.
    pub(super) fn is_certified(&self) -> bool {
        let agrees = |node: NodeId, _: &VerifierKey| {
            self.by_nodes.get(&node).is_some_and(|signed| Some(signed.root) == self.root)
        };
        is_certified(&self.in_force, self.later.as_deref(), agrees)
    }

    /// The same checkpoint with only the signatures from these seconds.
    pub(super) fn signed_within(&self, seconds: &RangeInclusive<u64>) -> Self {
        let mut recent = Self { note: None, ..self.clone() };
        recent.by_nodes.retain(|_, signed| seconds.contains(&signed.time));
        recent.by_witnesses.retain(|_, signed| seconds.contains(&signed.time));
        recent
    }

    /// The signatures of nodes over the root computed here.
    pub(super) fn agreeing_nodes(&self) -> impl Iterator<Item = (NodeId, &SignedRoot)> {
        self.by_nodes.iter().filter(|(_, signed)| Some(signed.root) == self.root).map(|(id, s)| (*id, s))
    }

    /// The signatures of outside witnesses over the root computed here.
    pub(super) fn agreeing_witnesses(&self) -> impl Iterator<Item = (KeyId, &SignedRoot)> {
        self.by_witnesses.iter().filter(|(_, signed)| Some(signed.root) == self.root).map(|(id, s)| (*id, s))
    }

    /// When those signed who count for a requirement, in seconds; `None` if it is not met.
    pub(super) fn times_meeting(&self, requirement: &Requirement) -> Option<Vec<u64>> {
        // Clients of the new set ignore a node that this checkpoint removes, so it counts only within a complete certificate.
        let counts = |node| match self.in_force.as_slice() {
            [_, new] => new.contains(node) || self.is_certified(),
            _ => true,
        };
        let counted = self.agreeing_nodes().filter(|(node, _)| counts(*node));
        let mut times: Vec<u64> = counted.map(|(_, signed)| signed.time).collect();
        let nodes = times.len();
        let witnesses = self.agreeing_witnesses().filter(|(id, _)| requirement.counts(*id));
        times.extend(witnesses.map(|(_, signed)| signed.time));
        let witnesses = times.len().saturating_sub(nodes);
        let is_enough = times.len() >= requirement.cosigners && witnesses >= requirement.witnesses;
        // Outside witnesses do not stand in for a majority of the nodes: they vouch for no state.
        let is_ours = (requirement.cosigners > 0 && !requirement.names_witnesses()) || self.is_certified();
        (is_enough && is_ours).then_some(times)
    }

    /// The other root with the most support. A single faulty node must not hide a majority against this node.
    pub(super) fn disagreement(&self, size: TreeSize) -> Option<Disagreement> {
        let ours = self.root?;
        let others = self.by_nodes.values().map(|signed| signed.root).filter(|root| *root != ours);
        let disagreements = others.map(|theirs| {
            let signed_theirs = self.by_nodes.iter().filter(|(_, signed)| signed.root == theirs);
            let nodes: Vec<NodeId> = signed_theirs.map(|(id, _)| *id).collect();
            let outvoted = self.in_force.iter().any(|set| set.has_majority(|node, _| nodes.contains(&node)));
            Disagreement { size, ours, theirs, nodes, outvoted }
        });
        disagreements.max_by_key(|found| (found.outvoted, found.nodes.len()))
    }

    /// The key of a node whose signature counts here.
    pub(super) fn key(&self, node: NodeId) -> Option<&VerifierKey> {
        self.in_force.iter().chain(&self.later).find_map(|set| set.get(node))
    }

    /// Nodes whose signatures are still wanted: those of the later set, where there is one.
    pub(super) fn missing(&self) -> BTreeSet<NodeId> {
        self.missing_among(|_| true)
    }

    /// The missing nodes that `is_included` selects.
    pub(super) fn missing_among(&self, is_included: impl Fn(NodeId) -> bool) -> BTreeSet<NodeId> {
        let wanted = match &self.later {
            Some(later) => std::slice::from_ref(later),
            None => self.in_force.as_slice(),
        };
        let nodes = wanted.iter().flat_map(|set| set.nodes());
        nodes.filter(|node| is_included(*node) && !self.has_heard(*node)).collect()
    }

    /// Whether a signature of a node has arrived, verified or not.
    pub(super) fn has_heard(&self, node: NodeId) -> bool {
        self.by_nodes.contains_key(&node) || self.spare.iter().any(|(signer, _)| *signer == node)
    }

    /// Whether its block replaces the cosigner set.
    pub(super) const fn begins_epoch(&self) -> bool {
        self.in_force.len() > 1
    }
}

/// Outside witnesses that one call may name, at most.
pub(crate) const MAX_NAMED_WITNESSES: usize = 16;

/// Which cosignatures a call asks for. Cheap to copy: it goes with every read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Requirement {
    /// Cosignatures altogether; 0: a majority of the nodes.
    pub cosigners: usize,
    /// Outside witnesses that count beside the nodes.
    named: [Option<KeyId>; MAX_NAMED_WITNESSES],
    /// How many of them have to be among the cosigners.
    pub witnesses: usize,
}

impl Requirement {
    /// So many nodes; 0: a majority of them.
    #[must_use]
    pub const fn nodes(cosigners: usize) -> Self {
        Self { cosigners, named: [None; MAX_NAMED_WITNESSES], witnesses: 0 }
    }

    /// Lets outside witnesses count too, and asks for `at_least` so many of them; `None` if too many are named.
    #[must_use]
    pub fn with_witnesses(mut self, named: impl IntoIterator<Item = KeyId>, at_least: usize) -> Option<Self> {
        let mut free = self.named.iter_mut();
        for id in named {
            *free.next()? = Some(id);
        }
        self.witnesses = at_least;
        Some(self)
    }

    /// Whether an outside witness counts.
    #[must_use]
    pub fn counts(&self, id: KeyId) -> bool {
        self.named().any(|named| named == id)
    }

    /// The outside witnesses that count.
    pub fn named(&self) -> impl Iterator<Item = KeyId> + '_ {
        self.named.iter().flatten().copied()
    }

    /// Whether outside witnesses count at all.
    #[must_use]
    pub const fn names_witnesses(&self) -> bool {
        matches!(self.named, [Some(_), ..])
    }

    /// How many signatures meet it where `majority` nodes are a majority.
    #[must_use]
    pub fn enough(&self, majority: usize) -> usize {
        if self.cosigners == 0 { majority.saturating_add(self.witnesses) } else { self.cosigners }
    }
}

/// A stored cosigner set contains an invalid key.
#[derive(Debug, thiserror::Error)]
#[error("the cosigner set of epoch {epoch}: {error}")]
pub(super) struct CosignerSetError {
    epoch: u64,
    error: KeyError,
}
#[cfg(test)]
mod tests {
    use super::*;

    fn id(byte: u8) -> KeyId {
        KeyId::new([byte; 4])
    }

    #[test]
    fn who_is_named_counts_and_nobody_else() {
        let required = Requirement::nodes(3).with_witnesses([id(1), id(2)], 1).unwrap();
        assert!(required.names_witnesses());
        assert!(required.counts(id(1)) && required.counts(id(2)) && !required.counts(id(3)));
        assert!(!Requirement::nodes(3).names_witnesses());
        let majority = Requirement::nodes(0).with_witnesses([id(1)], 1).unwrap();
        assert_eq!((required.enough(2), majority.enough(2)), (3, 3));
    }

    #[test]
    fn what_is_named_is_bounded() {
        let most: Vec<KeyId> = (0..16).map(id).collect();
        assert!(Requirement::nodes(0).with_witnesses(most.clone(), 0).is_some());
        assert!(Requirement::nodes(0).with_witnesses(most.into_iter().chain([id(16)]), 0).is_none());
    }
}
