//! Verified receipts, and what they answer.
//!
//! One answer is the put that names an artifact: a file, a commit, an image, known by its SHA-256.

use getter_methods::Getters;
use prost::Message as _;

use super::file::{ReceiptExtra, TransactionMeta};
use super::{Receipt, ReceiptError};
use crate::answer::{
    AnswerError, Bundle, CertifiedState, Contents, Direction, IncludedTransaction, KeyRange, LeafProof, Page,
    Paths, Proven, ProvenWrite, Reading,
};
use crate::entry::{Leaf, Operation};
use crate::hash::{Hash, sha256};
use crate::mark::{Authority, Mark};
use crate::policy::{CertifiedCheckpoint, Policy};
use crate::position::LogIndex;
use crate::state_tree::revealed_leaves;

/// A receipt that was verified with a policy. Only [`Receipt::verify`] makes one.
#[derive(Debug, Clone)]
pub enum VerifiedReceipt {
    /// That a transaction was committed.
    Transaction(Box<TransactionReceipt>),
    /// What keys held at a checkpoint.
    State(Box<StateReceipt>),
}

/// Proves that a transaction is in the log, with the operations it shows.
#[derive(Debug, Clone, Getters)]
pub struct TransactionReceipt {
    /// The certified checkpoint it is proven under.
    checkpoint: CertifiedCheckpoint,
    /// The transaction: its leaf, and the operations shown, with their values.
    transaction: IncludedTransaction,
}

/// Proves what keys held at a checkpoint.
///
/// It answers only for the keys that its state proof covers.
#[derive(Debug, Clone, Getters)]
pub struct StateReceipt {
    #[getters(skip)]
    proven: Proven,
    /// The state it is about: checkpoint, state root, time.
    state: CertifiedState,
    /// The keys whose values the file carries, and what they held at the checkpoint.
    readings: Vec<Reading>,
}

impl Receipt {
    /// Verifies everything in it.
    ///
    /// # Errors
    /// [`ReceiptError`] says which check failed.
    pub fn verify(&self, policy: &Policy) -> Result<VerifiedReceipt, ReceiptError> {
        let checkpoint = policy.certify(self.note.clone())?;
        match Leaf::decode(&self.extra.leaf).map_err(AnswerError::from)? {
            Leaf::Transaction(_) => TransactionReceipt::verify(self, checkpoint)
                .map(|receipt| VerifiedReceipt::Transaction(Box::new(receipt))),
            Leaf::Commit(_) => StateReceipt::verify(self, checkpoint)
                .map(|receipt| VerifiedReceipt::State(Box::new(receipt))),
            Leaf::Opaque(_) => Err(ReceiptError::UnknownLeaf),
        }
    }
}

impl VerifiedReceipt {
    /// The certified checkpoint it is proven under.
    #[must_use]
    pub const fn checkpoint(&self) -> &CertifiedCheckpoint {
        match self {
            Self::Transaction(receipt) => &receipt.checkpoint,
            Self::State(receipt) => receipt.proven.checkpoint(),
        }
    }
}

impl TransactionReceipt {
    fn verify(receipt: &Receipt, checkpoint: CertifiedCheckpoint) -> Result<Self, ReceiptError> {
        let proof = receipt.extra.transaction(receipt.index, &receipt.path)?;
        let transaction = IncludedTransaction::verify(checkpoint.checkpoint(), proof, Paths::Required)?;
        Ok(Self { checkpoint, transaction })
    }

    /// Who sent the request, as reported by the leader of that time; `None` if the meta is not shown or has no
    /// author.
    #[must_use]
    pub fn author(&self) -> Option<String> {
        let meta = TransactionMeta::decode(self.transaction.meta()?).ok()?;
        Some(meta.author).filter(|author| !author.is_empty())
    }
}

impl StateReceipt {
    fn verify(receipt: &Receipt, checkpoint: CertifiedCheckpoint) -> Result<Self, ReceiptError> {
        let extra = &receipt.extra;
        if checkpoint.checkpoint().size.last_index() != Some(receipt.index) {
            let problem = "a receipt of state is of the last leaf of its checkpoint";
            return Err(ReceiptError::Field { field: "index", problem });
        }
        if extra.meta()?.is_some() {
            let problem = "only a receipt of a transaction has one";
            return Err(ReceiptError::Field { field: "meta", problem });
        }
        let revealed = revealed_leaves(&extra.state_proof);
        let shown = shown_values(extra, &revealed)?;
        let commit = LeafProof { leaf: extra.leaf.clone(), path: receipt.path.clone() };
        let (operations, contents) = shown.into_iter().unzip::<_, _, Vec<_>, _>();
        let bundle = Bundle {
            commit: Some(commit),
            state_proofs: vec![extra.state_proof.clone()],
            contents,
            ..Bundle::default()
        };
        let proven = Proven::open(checkpoint, bundle)?;
        let state = proven.state()?.clone();
        // The question that every proof answers: one of the leaves that it reveals. For an empty tree, any key.
        let any_key = revealed.first().map_or_else(Vec::new, |(_, operation)| operation.key.clone());
        proven.newest(0, &any_key)?;
        let readings =
            operations.into_iter().map(|write| proven.read(write, state.time())).collect::<Result<_, _>>()?;
        Ok(Self { proven, state, readings })
    }

    /// What a key held at the checkpoint, or the proof that it held nothing.
    ///
    /// # Errors
    /// [`AnswerError`] if the receipt is not about this key.
    pub fn get(&self, key: &[u8]) -> Result<Reading, AnswerError> {
        self.proven.get(key)
    }

    /// All keys of a range at the checkpoint, in ascending order.
    ///
    /// # Errors
    /// [`AnswerError`] if the receipt is not about the whole range.
    pub fn scan(&self, range: &KeyRange) -> Result<Page, AnswerError> {
        self.proven.scan(range, Direction::Ascending, range)
    }
}

/// The values that a receipt of state carries, each for a write that its proof reveals.
fn shown_values(
    extra: &ReceiptExtra,
    revealed: &[(LogIndex, Operation)],
) -> Result<Vec<(ProvenWrite, Contents)>, ReceiptError> {
    let mut shown = Vec::with_capacity(extra.operations.len());
    // Both are in the order of the keys, so one pass finds all of them, each once.
    let mut leaves = revealed.iter();
    for message in &extra.operations {
        if message.position != 0 || !message.path.is_empty() {
            let problem = "an operation of a receipt of state has no place in a transaction";
            return Err(ReceiptError::Field { field: "position", problem });
        }
        let problem = "an operation of a receipt of state has no use without its value";
        let contents = message.contents()?.ok_or(ReceiptError::Field { field: "value", problem })?;
        let (index, operation) = leaves
            .find(|(_, operation)| operation.encode() == message.operation)
            .ok_or(ReceiptError::NotRevealed)?;
        if !contents.opens(operation) {
            let key = crate::answer::key_text(&operation.key);
            return Err(AnswerError::WrongContents { key, index: *index }.into());
        }
        let write = ProvenWrite::new(*index, operation).ok_or(ReceiptError::NotRevealed)?;
        shown.push((write, contents));
    }
    Ok(shown)
}

/// A put in a verified receipt that names an artifact.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Artifact<'a> {
    /// The put: key, log index, revision.
    pub write: ProvenWrite,
    /// What it wrote.
    pub contents: &'a Contents,
    /// How it names the artifact.
    pub named_by: NamedBy,
    /// What its author was entitled to. `None` if the put has no [`Mark`] and the receipt does not show the transaction's meta.
    pub authority: Option<Authority>,
}

/// How a put names an artifact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamedBy {
    /// Its key is the artifact's SHA-256, as 32 bytes or as 64 lowercase hex digits.
    Key,
    /// Its value is the artifact itself.
    Value,
}

impl VerifiedReceipt {
    /// The put in this receipt that names the artifact with this SHA-256, if there is one. In a receipt of
    /// state, an expired value does not count.
    #[must_use]
    pub fn artifact(&self, digest: &Hash) -> Option<Artifact<'_>> {
        let unmarked = match self {
            Self::Transaction(receipt) => receipt.transaction().unmarked_authority(),
            Self::State(_) => None,
        };
        self.values().into_iter().find_map(|(write, contents)| {
            let named_by = named_by(digest, write.key(), contents)?;
            let authority = Mark::of(&contents.attributes).map(Mark::authority).or(unmarked);
            Some(Artifact { write, contents, named_by, authority })
        })
    }

    /// Every value that the receipt carries.
    fn values(&self) -> Vec<(ProvenWrite, &Contents)> {
        match self {
            Self::Transaction(receipt) => {
                let transaction = receipt.transaction();
                let shown = transaction.operations().iter();
                shown
                    .filter_map(|item| {
                        let write = ProvenWrite::new(transaction.index(), item.operation())?;
                        Some((write, item.contents()?))
                    })
                    .collect()
            }
            Self::State(receipt) => {
                let values = receipt.readings().iter().filter_map(|reading| reading.value());
                values.map(|value| (value.write().clone(), value.contents())).collect()
            }
        }
    }
}

fn named_by(digest: &Hash, key: &[u8], contents: &Contents) -> Option<NamedBy> {
    if key == digest.as_bytes() || key == digest.to_string().as_bytes() {
        return Some(NamedBy::Key);
    }
    (sha256(&[&contents.value]) == *digest).then_some(NamedBy::Value)
}
