//! Verifies what keys hold, and single transactions.
//!
//! A response may leave out values without showing a transaction that erased them.
//! In a rotated ledger, the trail's control ledger may record their [erasure](quorate_core::trail). The caller looks for it there, and
//! passes what it has proven as [`AnswerCheckpoint::erased_in_trail`](crate::AnswerCheckpoint). Any other missing value fails verification.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::answer::{AnswerError, CertifiedState, Proven, Reading, TransactionProof};
use quorate_core::entry::{OpKind, Operation, request_id};
use quorate_core::hash::Hash;
use quorate_core::position::{LogIndex, Micros};
use quorate_core::state_tree::{self, Query};
use quorate_core::trail::StandIn;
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

/// A put without its value, as a response claims it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingValue {
    /// The log index of its transaction.
    pub index: LogIndex,
    /// Its key.
    pub key: Vec<u8>,
    /// The digest of its value.
    pub digest: Hash,
}

impl MissingValue {
    fn of(index: u64, operation: &[u8]) -> Option<Self> {
        let put = Operation::decode(operation).ok().filter(|operation| operation.kind == OpKind::Put)?;
        Some(Self { index: LogIndex::new(index), key: put.key, digest: put.value_digest })
    }

    /// Those in the items of a get or a scan.
    pub fn in_items<'a>(items: impl IntoIterator<Item = &'a v1::Item>) -> Vec<Self> {
        let is_missing = |item: &&v1::Item| item.state() == v1::KeyState::Erased && item.erased_by.is_none();
        items
            .into_iter()
            .filter(is_missing)
            .filter_map(|item| Self::of(item.index?, &item.operation))
            .collect()
    }

    /// Those in a page of a history.
    pub fn in_history(page: &v1::HistoryResponse) -> Vec<Self> {
        let erases = page.erasures.iter().flat_map(|transaction| &transaction.operations);
        let erased: BTreeSet<LogIndex> =
            erases.filter_map(|erase| Operation::decode(&erase.operation).ok()?.prev_index).collect();
        let mut missing = Vec::new();
        for write in page.writes.iter().filter(|write| !erased.contains(&LogIndex::new(write.index))) {
            let without_value = write.operations.iter().filter(|shown| shown.content.is_none());
            missing.extend(without_value.filter_map(|shown| Self::of(write.index, &shown.operation)));
        }
        missing
    }

    /// Its key in [`TrailErasures`](quorate_core::answer::TrailErasures).
    pub fn id(&self) -> (LogIndex, Vec<u8>, Hash) {
        (self.index, self.key.clone(), self.digest)
    }

    /// The prefix under which its stand-in is, if it is a put of this ledger.
    pub fn stand_in_prefix(&self, ledger: &str) -> Vec<u8> {
        StandIn::prefix(ledger, self.index, &self.key)
    }

    /// Whether a key of the control ledger is its stand-in. A transaction names a key only once, so the position need not be known.
    pub fn has_stand_in(&self, ledger: &str, key: &[u8]) -> bool {
        StandIn::parse(key).is_some_and(|it| {
            it.ledger == ledger && it.index == self.index && it.matches(&self.key, &self.digest)
        })
    }
}
