//! Verifies the answer to a commit: that it is what was sent, and that it is in the log.

use prost::Message as _;
use quorate_core::answer::{
    AddedToOperation, AnswerError, CommitAnswer, Contents, IncludedTransaction, Meta, RebuiltTransaction,
    SentOperation, SentRequest, TransactionProof,
};
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::proof::inclusion;
use quorate_core::receipt::TransactionMeta;
use quorate_core::system::access::ANONYMOUS;
use quorate_proto::convert::{WireError, WireProblem};

use crate::error::Distrust;

/// A transaction that was rebuilt from the request, and so says exactly what was sent.
#[derive(Debug, Clone)]
pub struct RebuiltCommit {
    transaction: RebuiltTransaction,
    /// Its inclusion path, which [`RebuiltCommit::prove`] verifies.
    path: Vec<Hash>,
}

impl RebuiltCommit {
    /// The transaction. Only [`RebuiltCommit::prove`] shows that it is in the log.
    pub const fn transaction(&self) -> &RebuiltTransaction {
        &self.transaction
    }

    /// Proves that the transaction is in the log under this checkpoint.
    ///
    /// # Errors
    /// [`AnswerError::NotIncluded`], [`AnswerError::NotInTree`].
    pub fn prove(&self, checkpoint: &CertifiedCheckpoint) -> Result<(), AnswerError> {
        self.transaction.prove(checkpoint, &self.path)
    }

    /// Returns the transaction with its inclusion path, as a receipt contains it.
    pub fn to_proof(&self) -> TransactionProof {
        self.transaction.clone().into_proof(self.path.clone())
    }
}

/// Rebuilds the transaction from what was sent and what the server added to it.
///
/// # Errors
/// [`Distrust::Answer`] with [`AnswerError::KeyReused`] if the idempotency key was used for a different request. That
/// is not proven yet, see [`prove_leaf`].
pub fn rebuild(sent: &SentRequest<'_>, proof: &TransactionProof) -> Result<RebuiltCommit, Distrust> {
    let meta = proof.meta.clone().ok_or_else(|| WireError::new("transaction.meta", WireProblem::Missing))?;
    let operations = proof.operations.iter().map(|revealed| {
        let operation = Operation::decode(&revealed.operation).map_err(AnswerError::from)?;
        Ok(AddedToOperation {
            revision: operation.revision,
            prev_index: operation.prev_index,
            salt: revealed.contents.as_ref().map(|contents| contents.salt),
        })
    });
    let answer = CommitAnswer {
        index: proof.index,
        leaf: proof.leaf.clone(),
        author: author(&meta)?,
        operations: operations.collect::<Result<_, Distrust>>()?,
        meta,
    };
    Ok(RebuiltCommit { transaction: sent.rebuild(answer)?, path: proof.path.clone() })
}

/// Whether the transaction claims to have no author. [`rebuild`] checks the claim.
#[must_use]
pub fn claims_no_author(proof: &TransactionProof) -> bool {
    proof.meta.as_ref().is_some_and(|meta| author(meta).is_ok_and(|author| author == ANONYMOUS))
}

/// Proves that a leaf is in the log, before the caller is told that its idempotency key belongs to that transaction.
///
/// # Errors
/// [`Distrust::Proof`].
pub fn prove_leaf(proof: &TransactionProof, checkpoint: &CertifiedCheckpoint) -> Result<(), Distrust> {
    let tree = checkpoint.checkpoint();
    Ok(inclusion::verify(&leaf_hash(&proof.leaf), proof.index, tree.size, &proof.path, &tree.root)?)
}

/// Recognises a request that was repeated with other salts, by a caller who did not keep those of the first time.
///
/// Returns what the transaction in the log wrote, with the salts, one per operation. `None` if that is not what was
/// sent.
pub fn same_request_as(
    sent: &[SentOperation<'_>],
    transaction: &IncludedTransaction,
) -> Option<Vec<Option<Contents>>> {
    let shown = transaction.operations();
    if shown.len() != sent.len() {
        return None;
    }
    let same = sent.iter().zip(shown).map(|(sent, shown)| match (sent, shown.contents()) {
        (SentOperation::Put { key, value, attributes, expires_at, .. }, Some(contents)) => {
            let operation = shown.operation();
            let is_same = operation.key == *key
                && operation.expires_at == *expires_at
                && contents.value == *value
                && contents.attributes == *attributes;
            is_same.then(|| Some(contents.clone()))
        }
        (SentOperation::Delete { key }, None) => {
            let operation = shown.operation();
            (operation.kind == OpKind::Delete && operation.key == *key).then_some(None)
        }
        (SentOperation::Erase { key, revision }, None) => {
            let operation = shown.operation();
            let is_same =
                operation.kind == OpKind::Erase && operation.key == *key && operation.revision == *revision;
            is_same.then_some(None)
        }
        _ => None,
    });
    same.collect()
}

fn author(meta: &Meta) -> Result<String, Distrust> {
    let decoded = TransactionMeta::decode(meta.bytes.as_slice());
    let decoded =
        decoded.map_err(|_| Distrust::NotAsked { what: "metadata that is not a TransactionMeta message" })?;
    Ok(decoded.author)
}
