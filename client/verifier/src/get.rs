//! Verifies what keys hold, and single transactions.

use std::collections::BTreeMap;

use quorate_core::answer::{AnswerError, CertifiedState, Proven, Reading, TransactionProof};
use quorate_core::entry::{OpKind, request_id};
use quorate_core::position::{LogIndex, Micros};
use quorate_core::state_tree::{self, Query};
use quorate_proto::v1;

use crate::answer::{AnswerCheckpoint, AnswerParts, AsOfIndex};
use crate::error::Distrust;
use crate::values::{TransactionId, Written, author_of};

/// Verifies what one key holds.
pub fn get(
    checkpoint: &AnswerCheckpoint,
    as_of: Option<&AsOfIndex>,
    key: &[u8],
    state_proof: Vec<u8>,
    item: Option<v1::Item>,
) -> Result<Reading, Distrust> {
    let mut parts = AnswerParts::default();
    parts.add_state_proof(state_proof);
    if let Some(item) = item {
        parts.add_wire_item("item", item)?;
    }
    let proven = checkpoint.verify(parts, as_of)?;
    match as_of {
        None => Ok(proven.get(key)?),
        Some(as_of) => Ok(proven.as_of(as_of.index)?.get(key)?),
    }
}

/// Verifies what several keys hold.
pub fn get_many<K: AsRef<[u8]>>(
    checkpoint: &AnswerCheckpoint,
    as_of: Option<&AsOfIndex>,
    keys: &[K],
    answers: Vec<v1::KeyAnswer>,
) -> Result<Vec<Reading>, Distrust> {
    if answers.len() != keys.len() {
        return Err(AnswerError::StateProofCount { wanted: keys.len(), got: answers.len() }.into());
    }
    if as_of.is_some() {
        // As of an index, the log alone may prove a key. So each part of the answer is verified separately.
        let each = keys.iter().zip(answers);
        return each
            .map(|(key, answer)| get(checkpoint, as_of, key.as_ref(), answer.state_proof.into(), answer.item))
            .collect();
    }
    let mut parts = AnswerParts::default();
    for (place, answer) in answers.into_iter().enumerate() {
        parts.add_state_proof(answer.state_proof.into());
        if let Some(item) = answer.item {
            parts.add_wire_item(format_args!("answers[{place}].item"), item)?;
        }
    }
    Ok(checkpoint.verify(parts, None)?.get_many(keys)?)
}

/// Verifies the newest write of several keys, in an answer without values. A key has none in the result if the replica does not say
/// that its value is present. An erasure changes no proof, so only a value could contradict that claim.
pub fn present_writes<K: AsRef<[u8]>>(
    checkpoint: &AnswerCheckpoint,
    keys: &[K],
    answers: &[v1::KeyAnswer],
) -> Result<Vec<Option<Written>>, Distrust> {
    if answers.len() != keys.len() {
        return Err(AnswerError::StateProofCount { wanted: keys.len(), got: answers.len() }.into());
    }
    let state = CertifiedState::verify((*checkpoint.certified).clone(), &checkpoint.commit)?;
    let write = |(key, answer): (&K, &v1::KeyAnswer)| -> Result<_, AnswerError> {
        let query = Query::Key(key.as_ref().to_vec());
        let proven = state_tree::verify(&state.commit().state_root, &query, &answer.state_proof)?;
        let is_present = answer.item.as_ref().is_some_and(|item| item.state() == v1::KeyState::Present);
        let Some(leaf) = proven.leaves().first().filter(|_| is_present) else { return Ok(None) };
        let operation = leaf.op();
        Ok((operation.kind == OpKind::Put).then(|| Written::new(leaf.index(), operation)))
    };
    Ok(keys.iter().zip(answers).map(write).collect::<Result<_, _>>()?)
}

/// Verifies a transaction with all its operations and its metadata. Also returns the proof, which receipts are made of.
pub fn get_transaction(
    checkpoint: &AnswerCheckpoint,
    asked: &TransactionId,
    caller: Option<&str>,
    transaction: v1::Transaction,
) -> Result<(Proven, TransactionProof), Distrust> {
    let proof = TransactionProof::try_from(transaction).map_err(|error| error.within("transaction"))?;
    let mut parts = AnswerParts::default();
    parts.add_transaction(proof.clone());
    let proven = checkpoint.verify(parts, None)?;
    let included = proven.transaction(proof.index)?;
    match asked {
        TransactionId::Index(index) if *index != proof.index => {
            return Err(Distrust::NotAsked { what: "another transaction" });
        }
        TransactionId::Index(_) => {}
        TransactionId::Request { author, idempotency_key } => {
            let shown = author_of(included);
            // The author is the one that was asked for, or this client, or whoever the leader says it was.
            let author = author.as_deref().or(caller).or(shown.as_deref()).unwrap_or_default();
            let id = request_id(author, idempotency_key).map_err(AnswerError::from)?;
            proven.request(&id)?;
        }
    }
    if !included.is_complete() {
        return Err(Distrust::Missing { part: "operations of the transaction" });
    }
    // Metadata is never erased, so a replica that leaves it out is hiding the author, a signature or the stamp.
    if included.meta().is_none() {
        return Err(Distrust::Missing { part: "the metadata of the transaction" });
    }
    Ok((proven, proof))
}

/// Verifies that transactions are in the log, and returns their times by log index.
pub fn transaction_times(
    checkpoint: &AnswerCheckpoint,
    transactions: impl IntoIterator<Item = v1::Transaction>,
) -> Result<BTreeMap<LogIndex, Micros>, Distrust> {
    let mut parts = AnswerParts::default();
    parts.add_wire_transactions("written", transactions)?;
    Ok(checkpoint.verify(parts, None)?.transactions().map(|it| (it.index(), it.leaf().time)).collect())
}
