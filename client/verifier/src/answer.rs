//! An answer to be verified: its checkpoint, and its parts put together.
//!
//! Verified notes are cached, so that the signatures of a block are verified once.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use quorate_core::answer::{
    Bundle, Contents, LeafProof, Proven, RevealedOperation, TrailErasures, TransactionProof,
};
use quorate_core::hash::{Hash, sha256};
use quorate_core::policy::{CertifiedCheckpoint, Policy, PolicyError};
use quorate_core::position::LogIndex;
use quorate_proto::convert::{ItemParts, WireError};
use quorate_proto::v1;

use crate::error::Distrust;

/// The checkpoint that an answer is verified under.
#[derive(Debug, Clone)]
pub struct AnswerCheckpoint {
    /// The checkpoint, which satisfies the policy.
    pub certified: Arc<CertifiedCheckpoint>,
    /// The commit leaf at size − 1. It is verified with the rest of the answer.
    pub commit: LeafProof,
    /// The [missing values](crate::MissingValue) whose erasure the caller has proven.
    pub erased_in_trail: TrailErasures,
}

/// The log index that a read is as of, with the leaf there.
#[derive(Debug, Clone)]
pub struct AsOfIndex {
    /// The requested log index.
    pub index: LogIndex,
    /// `None` if it is the last leaf under the checkpoint.
    pub leaf: Option<LeafProof>,
}

impl AnswerCheckpoint {
    /// A checkpoint under which no value may be missing, unless the answer proves its erasure.
    pub const fn new(certified: Arc<CertifiedCheckpoint>, commit: LeafProof) -> Self {
        Self { certified, commit, erased_in_trail: TrailErasures::new() }
    }

    /// Verifies all parts of an answer.
    pub(crate) fn verify(&self, parts: AnswerParts, as_of: Option<&AsOfIndex>) -> Result<Proven, Distrust> {
        let AnswerParts { mut bundle, transactions } = parts;
        bundle.commit = Some(self.commit.clone());
        bundle.point = as_of.and_then(|as_of| as_of.leaf.clone());
        bundle.transactions.extend(transactions.into_values());
        let proven = Proven::open(CertifiedCheckpoint::clone(&self.certified), bundle)?;
        Ok(proven.erased_in_trail(self.erased_in_trail.clone()))
    }
}

/// The parts of an answer, besides its checkpoint.
///
/// A replica includes a transaction once for every key that it answers for, each time with the operation on that key.
/// They are merged here, so that the transaction is proven once.
#[derive(Debug, Default)]
pub(crate) struct AnswerParts {
    bundle: Bundle,
    transactions: BTreeMap<LogIndex, TransactionProof>,
}

impl AnswerParts {
    /// Adds a state proof. Proofs are in the order of the keys that were asked for; an empty one stands for none.
    pub(crate) fn add_state_proof(&mut self, proof: Vec<u8>) {
        if !proof.is_empty() {
            self.bundle.state_proofs.push(proof);
        }
    }

    /// Adds what the answer says about one key.
    pub(crate) fn add_item(&mut self, item: ItemParts) {
        if let Some(contents) = item.contents {
            self.add_contents(contents);
        }
        for transaction in [item.erased_by, item.written, item.superseded_by].into_iter().flatten() {
            self.add_transaction(transaction);
        }
    }

    /// The same from the wire. Errors name `field`, which holds the item.
    pub(crate) fn add_wire_item(
        &mut self,
        field: impl std::fmt::Display,
        item: v1::Item,
    ) -> Result<(), WireError> {
        self.add_item(ItemParts::try_from(item).map_err(|error| error.within(field))?);
        Ok(())
    }

    /// Adds transactions from the wire.
    pub(crate) fn add_wire_transactions(
        &mut self,
        field: &str,
        transactions: impl IntoIterator<Item = v1::Transaction>,
    ) -> Result<(), WireError> {
        for (place, transaction) in transactions.into_iter().enumerate() {
            let proof = TransactionProof::try_from(transaction);
            self.add_transaction(proof.map_err(|error| error.within(format_args!("{field}[{place}]")))?);
        }
        Ok(())
    }

    /// Adds the value of a put.
    pub(crate) fn add_contents(&mut self, contents: Contents) {
        self.bundle.contents.push(contents);
    }

    /// Adds a transaction. If it is there already, adds the operations that are new.
    pub(crate) fn add_transaction(&mut self, proof: TransactionProof) {
        match self.transactions.get_mut(&proof.index) {
            None => {
                self.transactions.insert(proof.index, proof);
            }
            Some(known) => merge(known, proof),
        }
    }
}

/// Merges two copies of a transaction that include different operations.
///
/// They are not compared: both claim to be the transaction at this index, and what is kept is verified. What is dropped
/// is never used.
fn merge(known: &mut TransactionProof, other: TransactionProof) {
    if known.meta.is_none() {
        known.meta = other.meta;
    }
    // A copy with all operations needs no paths, and cannot be mixed with one that has them. Otherwise the new
    // operations are added to the known ones: in a large transaction, that is usually one more.
    let known_operations = std::mem::take(&mut known.operations);
    let known_is_whole = is_whole(&known_operations);
    let other_is_whole = is_whole(&other.operations);
    let (mut base, extra) = match known_is_whole || !other_is_whole {
        true => (known_operations, other.operations),
        false => (other.operations, known_operations),
    };
    let base_is_whole = known_is_whole || other_is_whole;
    for operation in extra {
        match base.binary_search_by_key(&operation.position, |shown| shown.position) {
            Ok(place) => {
                if let Some(shown) = base.get_mut(place)
                    && shown.contents.is_none()
                {
                    shown.contents = operation.contents;
                }
            }
            Err(_) if base_is_whole => {}
            Err(place) => base.insert(place, operation),
        }
    }
    known.operations = base;
}

/// Whether these can be all operations of a transaction: then none of them has a path.
fn is_whole(operations: &[RevealedOperation]) -> bool {
    !operations.is_empty() && operations.iter().all(|operation| operation.path.is_empty())
}

/// How many notes are remembered.
const CAPACITY: usize = 1_024;

type Verdict = Result<Arc<CertifiedCheckpoint>, PolicyError>;

/// A policy, and what it has said of notes lately.
#[derive(Debug)]
pub struct NoteCache {
    policy: Arc<Policy>,
    opened: Mutex<Opened>,
}

#[derive(Debug, Default)]
struct Opened {
    /// By the SHA-256 of the text.
    notes: HashMap<Hash, Arc<OnceLock<Verdict>>>,
    /// From the oldest to the newest.
    order: VecDeque<Hash>,
    /// The text of the note that was accepted last. It is usually the next one too, and comparing is quicker than hashing.
    last: Option<(Box<str>, Arc<CertifiedCheckpoint>)>,
}

impl NoteCache {
    /// Creates an empty cache that verifies notes against `policy`.
    pub fn new(policy: Arc<Policy>) -> Self {
        Self { policy, opened: Mutex::default() }
    }

    /// Verifies a note, unless it was verified before.
    ///
    /// # Errors
    /// [`PolicyError`].
    pub fn open(&self, note: &str) -> Verdict {
        if let Some((_, certified)) = self.lock().last.as_ref().filter(|(last, _)| **last == *note) {
            return Ok(Arc::clone(certified));
        }
        // The answers of a block arrive together: one call verifies, and the others wait for it.
        let verdict = self.place_of(sha256(&[note.as_bytes()]));
        let certified = verdict.get_or_init(|| self.policy.open(note).map(Arc::new)).clone()?;
        self.lock().last = Some((note.into(), Arc::clone(&certified)));
        Ok(certified)
    }

    fn place_of(&self, digest: Hash) -> Arc<OnceLock<Verdict>> {
        let mut opened = self.lock();
        if let Some(known) = opened.notes.get(&digest) {
            return Arc::clone(known);
        }
        opened.order.push_back(digest);
        if opened.order.len() > CAPACITY
            && let Some(oldest) = opened.order.pop_front()
        {
            opened.notes.remove(&oldest);
        }
        Arc::clone(opened.notes.entry(digest).or_default())
    }

    /// A panic while it was held leaves at worst a note that is never removed.
    fn lock(&self) -> std::sync::MutexGuard<'_, Opened> {
        self.opened.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
