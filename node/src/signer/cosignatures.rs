//! Who cosigned which checkpoint: what the signer remembers of each ledger. Pure.
//!
//! Other nodes are not trusted. A cosignature is verified before it counts. Those for sizes that are not applied here
//! yet are taken only from members of the newest cosigner set, and their number is bounded. A signature over another
//! root than the one computed here never counts; it is reported. Nodes that are not in a checkpoint's cosigner sets,
//! such as removed ones, have no signature there.
//!
//! Two statements of one node that cannot both be true, and two nodes that signed different roots, are [`Evidence`].

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_core::{
    checkpoint::Checkpoint,
    evidence::Evidence,
    hash::Hash,
    key::VerifierKey,
    name::{LedgerName, Origin},
    note::{OpenedNote, SignedNote},
    position::{NodeId, TreeSize},
};
use quorate_ledger::registry::CosignerSet;

use super::{
    certification::{
        CosignedCheckpoint, CosignerKeys, CosignerSetError, Disagreement, Requirement, SignedRoot,
    },
    witness_cosignatures::KEPT_VIEWS,
};

/// Checkpoints kept in memory for a ledger; older ones are read from the store.
const KEPT_CHECKPOINTS: usize = 1_024;

/// Checkpoints kept for all ledgers together, beside the few that each one needs. These are some seconds of full load, in which late
/// signatures still find their checkpoint.
const KEPT_IN_ALL: usize = 16 * KEPT_CHECKPOINTS;

/// Checkpoints kept for a ledger that were signed elsewhere and are not applied here yet.
const EARLY_CHECKPOINTS: usize = 4_096;

/// Signatures of a checkpoint that the store lacks.
pub(super) type Unsaved = (LedgerName, TreeSize, Vec<(NodeId, SignedRoot)>);

/// A ledger, the size from which it lacks cosignatures, and the nodes to request them from.
pub(super) type Lag = (LedgerName, TreeSize, BTreeSet<NodeId>);

/// What a new root or signature changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    /// Nothing: it was known, too early or too old.
    None,
    Added,
    /// A larger size of the ledger is certified now.
    Certified,
    /// The signature contradicts what the same node signed before; it is not entered.
    Contradiction(Box<Evidence>),
    Disagreement(Disagreement),
}

/// Why a cosignature is refused.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub(crate) enum RefusedCosignature {
    #[error("node {0} is not in the cosigner set")]
    NotACosigner(NodeId),
    #[error("the signature of node {0} for size {1} of {2} does not verify")]
    BadSignature(NodeId, TreeSize, LedgerName),
    #[error("the signature of the outside witness {0} for size {1} of {2} does not verify")]
    BadWitnessSignature(String, TreeSize, LedgerName),
    #[error(
        "the outside witness {witness} signed the root {theirs} for size {size} of {ledger}, but this node computed \
         {ours}"
    )]
    OtherRoot { witness: String, size: TreeSize, ledger: LedgerName, ours: Hash, theirs: Hash },
}

/// The checkpoints of one ledger.
#[derive(Debug)]
struct LedgerCheckpoints {
    origin: Origin,
    by_size: BTreeMap<TreeSize, CosignedCheckpoint>,
    /// Largest size applied here.
    head: TreeSize,
    /// How many checkpoints are above the head.
    early: usize,
    certified: TreeSize,
    /// Sizes that were applied here, and have signatures that the store lacks.
    unsaved: BTreeSet<TreeSize>,
    /// The largest size that each node signed, and its first signature of it.
    latest: BTreeMap<NodeId, (TreeSize, SignedRoot)>,
}

/// The cosigned checkpoints of all ledgers, and the cosigner sets that count for them.
#[derive(Debug)]
pub(super) struct Cosignatures {
    /// They count as long as there is no cosigner set.
    founders: Arc<CosignerKeys>,
    /// The newest set applied here.
    newest: Arc<CosignerKeys>,
    by_epoch: BTreeMap<u64, Arc<CosignerKeys>>,
    ledgers: BTreeMap<LedgerName, LedgerCheckpoints>,
    /// Counts the checkpoints of all ledgers that were applied here.
    applied: u64,
    /// Whether there may be a head that the newest set does not count for yet.
    has_older_heads: bool,
}

impl Cosignatures {
    pub(super) fn new(founders: BTreeMap<NodeId, VerifierKey>) -> Self {
        let founders = Arc::new(CosignerKeys::new(founders));
        Self {
            newest: Arc::clone(&founders),
            founders,
            by_epoch: BTreeMap::new(),
            ledgers: BTreeMap::new(),
            applied: 0,
            has_older_heads: false,
        }
    }

    /// The keys of these sets, or of the founders where there is none.
    ///
    /// # Errors
    /// A set that is not what was applied.
    pub(super) fn keys_of(
        &mut self,
        sets: &[Arc<CosignerSet>],
    ) -> Result<Vec<Arc<CosignerKeys>>, CosignerSetError> {
        if sets.is_empty() {
            return Ok(vec![Arc::clone(&self.founders)]);
        }
        let mut all = Vec::with_capacity(sets.len());
        for set in sets {
            let keys = match self.by_epoch.get(&set.epoch) {
                Some(keys) => Arc::clone(keys),
                None => Arc::new(CosignerKeys::of(set)?),
            };
            if self.by_epoch.last_key_value().is_none_or(|(epoch, _)| *epoch < set.epoch) {
                self.newest = Arc::clone(&keys);
                self.has_older_heads = true;
            }
            self.by_epoch.insert(set.epoch, Arc::clone(&keys));
            all.push(keys);
        }
        Ok(all)
    }

    pub(super) const fn founders(&self) -> &Arc<CosignerKeys> {
        &self.founders
    }

    pub(super) const fn newest_set(&self) -> &Arc<CosignerKeys> {
        &self.newest
    }

    /// Lets the newest set certify the heads of ledgers that have not grown since it came into force. Returns the
    /// checkpoints that have to be signed again for that.
    pub(super) fn adopt_newest_set(&mut self) -> Vec<(LedgerName, TreeSize, Hash)> {
        let mut heads = Vec::new();
        // This is asked after every block, and there may be thousands of ledgers.
        if !std::mem::take(&mut self.has_older_heads) {
            return heads;
        }
        for (name, checkpoints) in &mut self.ledgers {
            let size = checkpoints.head;
            let Some(head) = checkpoints.by_size.get_mut(&size).filter(|head| !head.begins_epoch()) else {
                continue;
            };
            let is_present = head.later.as_ref().or(head.in_force.first()) == Some(&self.newest);
            if let Some(root) = head.root.filter(|_| !is_present) {
                head.later = Some(Arc::clone(&self.newest));
                head.note = None;
                heads.push((name.clone(), size, root));
                checkpoints.settle(size, Change::None);
            }
        }
        heads
    }

    /// This node has applied the ledger up to `size` and computed `root`, which the sets `in_force` have to certify.
    pub(super) fn computed(
        &mut self,
        ledger: &LedgerName,
        origin: &Origin,
        size: TreeSize,
        root: Hash,
        in_force: Vec<Arc<CosignerKeys>>,
    ) -> Change {
        let checkpoints = self.ledgers.entry(ledger.clone()).or_insert_with(|| LedgerCheckpoints {
            origin: origin.clone(),
            by_size: BTreeMap::new(),
            head: TreeSize::ZERO,
            early: 0,
            certified: TreeSize::ZERO,
            unsaved: BTreeSet::new(),
            latest: BTreeMap::new(),
        });
        self.applied += 1;
        self.has_older_heads |= in_force.first() != Some(&self.newest);
        checkpoints.raise_head(size, self.applied);
        let checkpoint = checkpoints.entry(size);
        checkpoint.root = Some(root);
        checkpoint.by_nodes.retain(|node, _| in_force.iter().any(|set| set.contains(*node)));
        checkpoint.in_force = in_force;
        checkpoint.note = None;
        let change = checkpoint.disagreement(size).map_or(Change::None, Change::Disagreement);
        if !checkpoint.by_nodes.is_empty() {
            checkpoints.unsaved.insert(size);
        }
        checkpoints.settle(size, change)
    }

    /// The key that has to verify the signature of a node; `None` if the signature is of no use.
    pub(super) fn key_for(
        &self,
        ledger: &LedgerName,
        node: NodeId,
        size: TreeSize,
        signed: &SignedRoot,
    ) -> Result<Option<VerifierKey>, RefusedCosignature> {
        let Some(checkpoints) = self.ledgers.get(ledger) else {
            return Ok(None);
        };
        let applied = checkpoints.by_size.get(&size).filter(|checkpoint| checkpoint.root.is_some());
        let key = applied.map_or_else(|| self.newest.get(node), |checkpoint| checkpoint.key(node));
        let key = key.ok_or(RefusedCosignature::NotACosigner(node))?;
        let is_of_use = checkpoints.has_use_for(node, size, signed)
            || checkpoints.contradicted(node, size, signed).is_some();
        Ok(is_of_use.then(|| key.clone()))
    }

    /// Adds the signature of a node after checking it.
    pub(super) fn add(
        &mut self,
        ledger: &LedgerName,
        node: NodeId,
        size: TreeSize,
        signed: SignedRoot,
    ) -> Result<Change, RefusedCosignature> {
        self.add_verified(ledger, node, size, signed, None)
    }

    /// The same, but the signature is not verified again if the key that counts is `verified_by`.
    pub(super) fn add_verified(
        &mut self,
        ledger: &LedgerName,
        node: NodeId,
        size: TreeSize,
        signed: SignedRoot,
        verified_by: Option<&VerifierKey>,
    ) -> Result<Change, RefusedCosignature> {
        let key = self.key_for(ledger, node, size, &signed)?;
        let Some((key, checkpoints)) = key.zip(self.ledgers.get_mut(ledger)) else {
            return Ok(Change::None);
        };
        if verified_by != Some(&key) && !signed.is_by(&key, &checkpoints.origin, size) {
            return Err(RefusedCosignature::BadSignature(node, size, ledger.clone()));
        }
        if let Some((before, other)) = checkpoints.contradicted(node, size, &signed) {
            let note = |size, signed| opened(&checkpoints.origin, size, std::iter::once((&key, signed)));
            let notes = note(before, &other).zip(note(size, &signed));
            let evidence = notes.and_then(|(before, now)| Evidence::of_notes(&before, &now));
            return Ok(evidence.map_or(Change::None, |evidence| Change::Contradiction(Box::new(evidence))));
        }
        Ok(checkpoints.enter(node, size, signed))
    }

    /// Keeps a signature unverified if it changes nothing: its checkpoint is certified without it, and it contradicts nothing.
    pub(super) fn keep_spare(
        &mut self,
        ledger: &LedgerName,
        node: NodeId,
        size: TreeSize,
        signed: &SignedRoot,
    ) -> bool {
        let checkpoints =
            self.ledgers.get_mut(ledger).filter(|all| all.contradicted(node, size, signed).is_none());
        let Some(LedgerCheckpoints { by_size, unsaved, .. }) = checkpoints else { return false };
        let checkpoint =
            by_size.get_mut(&size).filter(|one| one.root == Some(signed.root) && one.is_certified());
        let Some(checkpoint) = checkpoint.filter(|one| one.key(node).is_some() && !one.has_heard(node))
        else {
            return false;
        };
        checkpoint.spare.push((node, signed.clone()));
        unsaved.insert(size);
        true
    }

    /// Adds what this node signed itself just now.
    pub(super) fn add_own(
        &mut self,
        ledger: &LedgerName,
        own: NodeId,
        size: TreeSize,
        signed: SignedRoot,
    ) -> Change {
        match self.ledgers.get_mut(ledger) {
            Some(checkpoints) if checkpoints.has_use_for(own, size, &signed) => {
                checkpoints.enter(own, size, signed)
            }
            _ => Change::None,
        }
    }

    /// What it proves that nodes signed another root for a size than this one computed: a signature of one of them
    /// beside one that agrees with this node.
    pub(super) fn evidence_of_disagreement(&self, ledger: &LedgerName, size: TreeSize) -> Option<Evidence> {
        let checkpoints = self.ledgers.get(ledger)?;
        let checkpoint = checkpoints.by_size.get(&size)?;
        let Disagreement { ours, theirs, .. } = checkpoint.disagreement(size)?;
        let note = |root: Hash| {
            let signed = checkpoint.by_nodes.iter().filter(|(_, signed)| signed.root == root);
            let signed = signed.filter_map(|(node, signed)| Some((checkpoint.key(*node)?, signed)));
            opened(&checkpoints.origin, size, signed)
        };
        Evidence::of_notes(&note(ours)?, &note(theirs)?)
    }

    /// Adds the signature of an outside witness after checking it. It never certifies anything by itself.
    pub(super) fn add_witness(
        &mut self,
        ledger: &LedgerName,
        key: &VerifierKey,
        size: TreeSize,
        signed: SignedRoot,
    ) -> Result<(), RefusedCosignature> {
        let Some(checkpoints) = self.ledgers.get_mut(ledger) else {
            return Ok(());
        };
        if !signed.is_by(key, &checkpoints.origin, size) {
            let witness = key.name().to_owned();
            return Err(RefusedCosignature::BadWitnessSignature(witness, size, ledger.clone()));
        }
        if !checkpoints.by_size.contains_key(&size) && !checkpoints.has_room_for_early(size) {
            return Ok(());
        }
        let checkpoint = checkpoints.entry(size);
        if let Some(ours) = checkpoint.root.filter(|root| *root != signed.root) {
            let (witness, theirs) = (key.name().to_owned(), signed.root);
            return Err(RefusedCosignature::OtherRoot {
                witness,
                size,
                ledger: ledger.clone(),
                ours,
                theirs,
            });
        }
        if checkpoint.by_witnesses.get(&key.id()).is_none_or(|known| known.time < signed.time) {
            checkpoint.by_witnesses.insert(key.id(), signed);
            checkpoint.note = None;
        }
        Ok(())
    }

    /// The largest size in memory that meets a requirement; zero where there is none.
    pub(super) fn newest_meeting(&self, ledger: &LedgerName, requirement: &Requirement) -> TreeSize {
        let Some(checkpoints) = self.ledgers.get(ledger) else {
            return TreeSize::ZERO;
        };
        let mut newest = checkpoints.by_size.range(..=checkpoints.head).rev();
        let newest = newest.find(|(_, checkpoint)| checkpoint.times_meeting(requirement).is_some());
        newest.map_or(TreeSize::ZERO, |(size, _)| *size)
    }

    /// Whether a checkpoint is known not to meet a requirement. Of one that has left the memory, only the store can tell.
    pub(super) fn lacks(&self, ledger: &LedgerName, size: TreeSize, requirement: &Requirement) -> bool {
        let checkpoint = self.ledgers.get(ledger).and_then(|checkpoints| checkpoints.by_size.get(&size));
        match checkpoint.filter(|checkpoint| checkpoint.root.is_some()) {
            Some(checkpoint) => {
                checkpoint.spare.is_empty() && checkpoint.times_meeting(requirement).is_none()
            }
            None => size > self.head_size(ledger),
        }
    }

    /// The checkpoint of a size, if it is in memory.
    pub(super) fn checkpoint(
        &mut self,
        ledger: &LedgerName,
        size: TreeSize,
    ) -> Option<&mut CosignedCheckpoint> {
        self.ledgers.get_mut(ledger)?.by_size.get_mut(&size)
    }

    /// The largest size applied here; zero where there is none.
    pub(super) fn head_size(&self, ledger: &LedgerName) -> TreeSize {
        self.ledgers.get(ledger).map_or(TreeSize::ZERO, |checkpoints| checkpoints.head)
    }

    /// The largest certified size; zero where there is none.
    pub(super) fn certified_size(&self, ledger: &LedgerName) -> TreeSize {
        self.ledgers.get(ledger).map_or(TreeSize::ZERO, |checkpoints| checkpoints.certified)
    }

    /// What other nodes have to be asked for: ledgers whose head not everybody has signed, with the smallest size above
    /// the certified one, and beginnings of epochs that are not certified, each of which is needed permanently.
    /// Only the nodes that `is_asked` selects are considered.
    pub(super) fn lagging(&self, is_asked: impl Fn(NodeId) -> bool) -> Vec<Lag> {
        let mut lags = Vec::new();
        for (name, checkpoints) in &self.ledgers {
            // Epochs begin in no other ledger, and there may be thousands.
            if name.is_registry() {
                let begun = checkpoints.by_size.iter();
                let begun =
                    begun.filter(|(_, checkpoint)| checkpoint.begins_epoch() && !checkpoint.is_certified());
                lags.extend(begun.map(|(size, one)| (name.clone(), *size, one.missing_among(&is_asked))));
            }
            let Some(head) = checkpoints.by_size.get(&checkpoints.head) else {
                continue;
            };
            let missing = head.missing_among(&is_asked);
            if !missing.is_empty() {
                lags.push((name.clone(), checkpoints.certified.min(checkpoints.head), missing));
            }
        }
        lags
    }

    /// A node's own signatures of a ledger from a size on, at most `limit`.
    pub(super) fn signed_by(
        &self,
        node: NodeId,
        ledger: &LedgerName,
        from: TreeSize,
        limit: usize,
    ) -> Vec<(TreeSize, SignedRoot)> {
        let checkpoints = self.ledgers.get(ledger).into_iter().flat_map(|all| all.by_size.range(from..));
        let signed = checkpoints.filter_map(|(size, one)| Some((*size, one.by_nodes.get(&node)?.clone())));
        signed.take(limit).collect()
    }

    /// Takes what the store lacks: for each such checkpoint all signatures over the root computed here. That includes spare
    /// ones, since every stored signature is verified when it is read.
    pub(super) fn take_unsaved(&mut self) -> Vec<Unsaved> {
        let mut unsaved = Vec::new();
        for (name, checkpoints) in &mut self.ledgers {
            for size in std::mem::take(&mut checkpoints.unsaved) {
                let checkpoint = &checkpoints.by_size[&size];
                let signed = checkpoint.agreeing_nodes().map(|(node, signed)| (node, signed.clone()));
                unsaved.push((name.clone(), size, checkpoint.spare.iter().cloned().chain(signed).collect()));
            }
            checkpoints.trim();
        }
        // By age and not in equal shares, which would leave a busy ledger among many quiet ones a few milliseconds.
        if self.in_memory() > KEPT_IN_ALL {
            let oldest = self.applied.saturating_sub(KEPT_IN_ALL as u64);
            self.ledgers.values_mut().for_each(|checkpoints| checkpoints.forget_superseded(oldest));
        }
        unsaved
    }

    /// Forgets the checkpoints of a ledger before its head.
    pub(super) fn keep_only_head(&mut self, ledger: &LedgerName) {
        if let Some(LedgerCheckpoints { by_size, unsaved, head, .. }) = self.ledgers.get_mut(ledger) {
            (*by_size, *unsaved) = (by_size.split_off(head), unsaved.split_off(head));
        }
    }

    fn in_memory(&self) -> usize {
        self.ledgers.values().map(|checkpoints| checkpoints.by_size.len()).sum()
    }
}

impl LedgerCheckpoints {
    fn entry(&mut self, size: TreeSize) -> &mut CosignedCheckpoint {
        self.by_size.entry(size).or_insert_with(|| {
            self.early += usize::from(size > self.head);
            CosignedCheckpoint::default()
        })
    }

    fn raise_head(&mut self, size: TreeSize, applied: u64) {
        if let Some(head) = self.by_size.get_mut(&self.head) {
            head.superseded = applied;
        }
        self.early -=
            self.by_size.range(..=size).rev().take_while(|(passed, _)| **passed > self.head).count();
        self.head = self.head.max(size);
    }

    /// Whether a signature says something new, and there is room for it. A later one replaces an earlier one only over
    /// the same root: two roots that one node signed for one size must both stay visible to whoever asks.
    fn has_use_for(&self, node: NodeId, size: TreeSize, signed: &SignedRoot) -> bool {
        match self.by_size.get(&size) {
            Some(checkpoint) => checkpoint
                .by_nodes
                .get(&node)
                .is_none_or(|known| known.root == signed.root && known.time < signed.time),
            None => self.has_room_for_early(size),
        }
    }

    fn has_room_for_early(&self, size: TreeSize) -> bool {
        size > self.head && self.early < EARLY_CHECKPOINTS
    }

    /// What the same node signed before and cannot have signed honestly beside this: another root for this size, or a
    /// larger size at an earlier time.
    fn contradicted(
        &self,
        node: NodeId,
        size: TreeSize,
        signed: &SignedRoot,
    ) -> Option<(TreeSize, SignedRoot)> {
        let known = self.by_size.get(&size).and_then(|checkpoint| checkpoint.by_nodes.get(&node));
        if let Some(known) = known.filter(|known| known.root != signed.root) {
            return Some((size, known.clone()));
        }
        let (latest, before) = self.latest.get(&node)?;
        (size < *latest && signed.time > before.time).then(|| (*latest, before.clone()))
    }

    fn enter(&mut self, node: NodeId, size: TreeSize, signed: SignedRoot) -> Change {
        // The earliest: an honest node never signs a smaller size after it, however often it signs this one again.
        let known = self.latest.get(&node);
        if known.is_none_or(|(at, known)| *at < size || (*at == size && signed.time < known.time)) {
            self.latest.insert(node, (size, signed.clone()));
        }
        let checkpoint = self.entry(size);
        checkpoint.by_nodes.insert(node, signed);
        checkpoint.note = None;
        let change = checkpoint.disagreement(size).map_or(Change::Added, Change::Disagreement);
        if checkpoint.root.is_some() {
            self.unsaved.insert(size);
        }
        self.settle(size, change)
    }

    /// Notes whether a size has become the largest certified one.
    fn settle(&mut self, size: TreeSize, change: Change) -> Change {
        let is_certified = self.by_size.get(&size).is_some_and(CosignedCheckpoint::is_certified);
        if is_certified && size > self.certified {
            self.certified = size;
            if matches!(change, Change::None | Change::Added) {
                return Change::Certified;
            }
        }
        change
    }

    /// Forgets the oldest checkpoints that are not needed in memory any more. None may be unsaved.
    fn trim(&mut self) {
        while self.by_size.len() > KEPT_CHECKPOINTS
            && self
                .by_size
                .first_key_value()
                .is_some_and(|(size, checkpoint)| is_done(*size, checkpoint, self.certified))
        {
            self.by_size.pop_first();
        }
    }

    /// The same for those that were superseded when at most `applied` were counted. The newest that outside witnesses have signed
    /// stay: the store lacks their signatures.
    fn forget_superseded(&mut self, applied: u64) {
        let witnessed =
            self.by_size.iter().rev().filter(|(_, checkpoint)| !checkpoint.by_witnesses.is_empty());
        let witnessed: Vec<TreeSize> = witnessed.take(KEPT_VIEWS).map(|(size, _)| *size).collect();
        self.by_size.retain(|size, checkpoint| {
            checkpoint.superseded > applied
                || witnessed.contains(size)
                || !is_done(*size, checkpoint, self.certified)
        });
    }
}

/// Whether a checkpoint can do without further signatures. The beginning of an epoch needs its own, permanently.
fn is_done(size: TreeSize, checkpoint: &CosignedCheckpoint, certified: TreeSize) -> bool {
    size < certified && (!checkpoint.begins_epoch() || checkpoint.is_certified())
}

/// A checkpoint with these signatures, each verified again; `None` if one is bad, or there is none.
fn opened<'a>(
    origin: &Origin,
    size: TreeSize,
    cosigners: impl Iterator<Item = (&'a VerifierKey, &'a SignedRoot)>,
) -> Option<OpenedNote> {
    let mut keys = Vec::new();
    let mut note: Option<SignedNote> = None;
    for (key, signed) in cosigners {
        let checkpoint = Checkpoint { origin: origin.as_str().to_owned(), size, root: signed.root };
        note.get_or_insert_with(|| SignedNote::new(checkpoint)).add(signed.to_line(key));
        keys.push(key.clone());
    }
    note?.open(&keys).ok()
}

#[cfg(test)]
mod tests;
