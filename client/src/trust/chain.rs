//! The accepted checkpoints of one log, and which of them are proven consistent with each other. Pure.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_core::agreement::{AgreementError, Comparison, compare};
use quorate_core::evidence::Evidence;
use quorate_core::hash::Hash;
use quorate_core::note::OpenedNote;
use quorate_core::position::TreeSize;
use quorate_core::proof::consistency;

/// How many linked checkpoints are remembered. An older one is proven again when it comes again.
const MAX_LINKED: usize = 1_024;
/// How many proofs are remembered: more than the answers in flight have between them.
const MAX_PROVEN: usize = 16;

/// Where an accepted checkpoint is in the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ChainPosition {
    /// Linked, and not the newest.
    Linked,
    /// The newest checkpoint that is linked.
    Newest,
    /// Consistent with what was trusted before the call. Whether it is consistent with the newest one is not known yet.
    Unlinked,
}

/// The checkpoints that are trusted.
///
/// Invariants: the newest is the last one in `linked`; every size is in at most one of the two maps.
#[derive(Debug, Default)]
pub(super) struct CheckpointChain {
    /// Proven consistent with each other, by size.
    linked: BTreeMap<TreeSize, Arc<OpenedNote>>,
    /// Proven consistent with an earlier linked one only.
    unlinked: BTreeMap<TreeSize, Arc<OpenedNote>>,
    /// Sizes and roots of which the first was lately proven a prefix of the second. Until a checkpoint is linked, all answers under
    /// it bring the same few proofs.
    proven: VecDeque<[(TreeSize, Hash); 2]>,
}

impl CheckpointChain {
    /// The newest trusted checkpoint.
    pub(super) fn newest(&self) -> Option<&Arc<OpenedNote>> {
        self.linked.last_key_value().map(|(_, note)| note)
    }

    /// The evidence that a note contradicts a trusted checkpoint: the one of the same size, or the newest.
    pub(super) fn contradicted_by(&self, note: &OpenedNote) -> Option<Evidence> {
        let size = note.checkpoint().size;
        let known = [self.linked.get(&size), self.unlinked.get(&size), self.newest()];
        known.into_iter().flatten().find_map(|known| Evidence::of_notes(known, note))
    }

    pub(super) fn unlinked_count(&self) -> usize {
        self.unlinked.len()
    }

    /// Whether this checkpoint is linked already, so that it needs no proof.
    ///
    /// # Errors
    /// [`AgreementError`] if another root is known for its size.
    fn is_linked(&self, note: &OpenedNote) -> Result<bool, AgreementError> {
        let size = note.checkpoint().size;
        if let Some(unlinked) = self.unlinked.get(&size) {
            same_root(unlinked, note)?;
        }
        let linked = self.linked.get(&size);
        linked.map_or(Ok(false), |linked| same_root(linked, note).map(|()| true))
    }

    /// Accepts the checkpoint of an answer. `trusted` was the newest one when the request was sent; `path` proves that
    /// the smaller of the two is a prefix of the larger.
    ///
    /// # Errors
    /// [`AgreementError`]: a contradiction with what is known, or a proof that does not hold.
    pub(super) fn accept(
        &mut self,
        trusted: Option<&Arc<OpenedNote>>,
        note: &OpenedNote,
        path: &[Hash],
    ) -> Result<ChainPosition, AgreementError> {
        if self.is_linked(note)? {
            return Ok(ChainPosition::Linked);
        }
        let size = note.checkpoint().size;
        if let Some(trusted) = trusted {
            match size >= trusted.checkpoint().size {
                true => self.check_prefix_once(trusted, note, path)?,
                false => self.check_prefix_once(note, trusted, path)?,
            }
        }
        let is_prefix = trusted.is_some_and(|trusted| size <= trusted.checkpoint().size);
        let from_newest =
            self.newest().map(|newest| newest.checkpoint()) == trusted.map(|trusted| trusted.checkpoint());
        if is_prefix || from_newest {
            self.link(Arc::new(note.clone()));
            return Ok(if is_prefix { ChainPosition::Linked } else { ChainPosition::Newest });
        }
        self.add_unlinked(Arc::new(note.clone()))?;
        Ok(ChainPosition::Unlinked)
    }

    /// As [`check_prefix`], but what was proven lately needs no proof.
    fn check_prefix_once(
        &mut self,
        small: &OpenedNote,
        large: &OpenedNote,
        path: &[Hash],
    ) -> Result<(), AgreementError> {
        let trees = [small, large].map(|note| (note.checkpoint().size, note.checkpoint().root));
        if self.proven.contains(&trees) {
            return check_notes(small, large);
        }
        check_prefix(small, large, path)?;
        self.proven.push_front(trees);
        self.proven.truncate(MAX_PROVEN);
        Ok(())
    }

    /// Adds a checkpoint that has to be linked later.
    ///
    /// # Errors
    /// [`AgreementError`] if its signatures alone show that it contradicts the newest one.
    pub(super) fn add_unlinked(&mut self, note: Arc<OpenedNote>) -> Result<(), AgreementError> {
        if self.is_linked(&note)? {
            return Ok(());
        }
        let Some(newest) = self.newest() else {
            self.link(note);
            return Ok(());
        };
        check_notes(newest, &note)?;
        self.unlinked.entry(note.checkpoint().size).or_insert(note);
        Ok(())
    }

    /// Adds a checkpoint that needs no proof, such as the stored one at the start, or that was proven.
    pub(super) fn link(&mut self, note: Arc<OpenedNote>) {
        let size = note.checkpoint().size;
        self.unlinked.remove(&size);
        self.linked.entry(size).or_insert(note);
        while self.linked.len() > MAX_LINKED {
            self.linked.pop_first();
        }
    }

    /// The sizes of the unlinked checkpoints.
    pub(super) fn unlinked_sizes(&self) -> BTreeSet<TreeSize> {
        self.unlinked.keys().copied().collect()
    }

    /// The proofs that are needed next to link everything, each from a smaller to a larger checkpoint of which one is
    /// linked: first from the newest to the largest, then from each of the others to the next larger one that is
    /// linked.
    pub(super) fn gaps(&self) -> Vec<(Arc<OpenedNote>, Arc<OpenedNote>)> {
        let newest =
            self.newest().filter(|newest| self.unlinked.keys().any(|size| newest.checkpoint().size < *size));
        if let (Some(newest), Some((_, largest))) = (newest, self.unlinked.last_key_value()) {
            return vec![(Arc::clone(newest), Arc::clone(largest))];
        }
        let gap = |(size, unlinked): (&TreeSize, &Arc<OpenedNote>)| {
            let (_, upper) = self.linked.range(*size..).next()?;
            Some((Arc::clone(unlinked), Arc::clone(upper)))
        };
        self.unlinked.iter().filter_map(gap).collect()
    }

    /// Links both sides of a gap.
    ///
    /// # Errors
    /// [`AgreementError`] if the proof does not verify.
    pub(super) fn close_gap(
        &mut self,
        small: &Arc<OpenedNote>,
        large: &Arc<OpenedNote>,
        path: &[Hash],
    ) -> Result<(), AgreementError> {
        check_prefix(small, large, path)?;
        self.link(Arc::clone(small));
        self.link(Arc::clone(large));
        Ok(())
    }
}

/// Checks that the smaller tree is a prefix of the larger one.
///
/// # Errors
/// [`AgreementError`], with evidence where signed statements contradict each other.
fn check_prefix(small: &OpenedNote, large: &OpenedNote, path: &[Hash]) -> Result<(), AgreementError> {
    check_notes(small, large)?;
    let (old, new) = (small.checkpoint(), large.checkpoint());
    let Err(source) = consistency::verify(old.size, &old.root, new.size, &new.root, path) else {
        return Ok(());
    };
    // If the proof verifies with another root of the smaller size, history was rewritten.
    let rewrite = consistency::roots_from_path(old.size, &old.root, new.size, path)
        .ok()
        .and_then(|roots| Evidence::of_rewrite(small, large, roots.old, path));
    Err(match rewrite {
        Some(evidence) => AgreementError::Contradiction(Box::new(evidence)),
        None => AgreementError::NotConsistent { small: old.size, large: new.size, source },
    })
}

/// Checks that the signatures of two notes alone do not show a contradiction.
fn check_notes(a: &OpenedNote, b: &OpenedNote) -> Result<(), AgreementError> {
    match compare(a, b)? {
        Comparison::Agreed | Comparison::OtherSize => Ok(()),
        Comparison::Disagreement(evidence) => Err(AgreementError::Contradiction(evidence)),
    }
}

/// Compares two notes of the same size. Looks at signatures only if they differ.
fn same_root(known: &OpenedNote, note: &OpenedNote) -> Result<(), AgreementError> {
    if known.checkpoint() == note.checkpoint() {
        return Ok(());
    }
    check_notes(known, note)
}
