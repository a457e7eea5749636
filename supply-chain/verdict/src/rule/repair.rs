//! Brings the current value of a key in line with its retractions, for clients of earlier releases, which read nothing else.

use bytes::Bytes;
use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_keys::registry::{ATTESTATION_DOCUMENT, SBOM};

use super::aliases::{AliasState, Aliases};
use super::history::{Content, Write};
use super::record_state::RecordState;
use super::retraction::{Fact, Retractions};
use super::slot::Slot;
use crate::verdict::Verdict;

/// What to write to one key.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Repair {
    /// The new state of the key, if it must change.
    pub write: Option<Restore>,
    /// Whether the key must be sealed; `None` if its seal does not matter.
    pub is_sealed: Option<bool>,
}

/// The state that a key is given.
#[derive(Debug, PartialEq, Eq)]
pub enum Restore {
    /// It is written as an amendment, so that it cannot lift anything.
    Value(Bytes),
    /// The key is deleted.
    Absence,
}

impl Repair {
    /// The authority of every put in the history must be known.
    pub fn new(key: &str, history: &[Write], retractions: &Retractions) -> Self {
        match Slot::parse(key) {
            Some(Slot::Record(digest)) => Self::of_record(digest, history, retractions),
            Some(_) => Self { write: alias_entry(key, history, retractions), is_sealed: None },
            None => Self { write: previous_state(key, history, retractions), is_sealed: None },
        }
    }

    fn of_record(digest: Hash, history: &[Write], retractions: &Retractions) -> Self {
        let hidden = |verdicts| hidden_withdrawal(digest, verdicts, history, retractions);
        if let Some(value) =
            hidden(&[Verdict::Untrusted][..]).or_else(|| hidden(&[Verdict::Untrusted, Verdict::Unsupported]))
        {
            return Self { write: Some(Restore::Value(value.clone())), is_sealed: Some(true) };
        }
        let state = RecordState::new(digest, history, retractions);
        // An earlier trusted record is not written again, because that would be an approval by the caller.
        let is_stale = state.verdict() == Verdict::Unknown
            && history
                .last()
                .is_some_and(|write| write.content != Content::Delete && retractions.covers(write.index));
        Self { write: is_stale.then_some(Restore::Absence), is_sealed: Some(state.status().is_withdrawn()) }
    }
}

/// The last record with one of these verdicts, if a retracted write lifted or replaced it. Whoever wrote after that did not see
/// it, and decided nothing.
fn hidden_withdrawal<'a>(
    digest: Hash,
    verdicts: &[Verdict],
    history: &'a [Write],
    retractions: &Retractions,
) -> Option<&'a Bytes> {
    let key = digest.to_string();
    let verdict = |write: &Write| Verdict::of(key.as_bytes(), write.value().map(|value| &**value));
    let position = history
        .iter()
        .rposition(|write| verdicts.contains(&verdict(write)) && !retractions.covers(write.index))?;
    let mut later = history[position + 1..].iter();
    // A retracted write that was at least as severe hid nothing.
    let severity = verdict(&history[position]).outcome();
    let deciding = later.clone().find(|write| {
        write.replaces_with(Authority::Lift)
            && (verdict(write).outcome() < severity || !retractions.covers(write.index))
    });
    let replacing = deciding.or_else(|| later.next_back())?;
    history[position].value().filter(|_| retractions.covers(replacing.index))
}

fn alias_entry(key: &str, history: &[Write], retractions: &Retractions) -> Option<Restore> {
    let AliasState { aliases, is_damaged } = AliasState::new(key, history, retractions);
    let current = Aliases::read(history.last()?.value()?);
    let is_current =
        current.is_some_and(|it| it.refers_to == aliases.refers_to && it.known_as == aliases.known_as);
    (!is_damaged && !is_current).then(|| Restore::Value(aliases.to_bytes().into()))
}

fn previous_state(key: &str, history: &[Write], retractions: &Retractions) -> Option<Restore> {
    let newest = history.last().filter(|write| retractions.covers(write.index))?;
    // Files are stored under their digest, so the records of other principals may name the same one.
    if [SBOM, ATTESTATION_DOCUMENT].iter().any(|family| key.starts_with(family.prefix())) {
        let kept = retractions.remaining(history).into_iter().rev().find_map(Write::value);
        let value = kept.or_else(|| history.iter().find_map(Write::value))?;
        // A later write may have the same bytes and an expiry.
        return (history.len() > 1).then(|| Restore::Value(value.clone()));
    }
    // The key of an attestation ends with the digest by which it may have been retracted.
    let document = || Fact::Document(key.rsplit('/').next().unwrap_or_default().to_owned());
    let kept = retractions.remaining(history).pop();
    match kept
        .filter(|write| !retractions.covers_fact(key, document, write.index))
        .map(|write| &write.content)
    {
        Some(Content::Put { value, has_lapsed: false, .. }) => Some(Restore::Value(value.clone())),
        Some(Content::Put { .. } | Content::Erased { .. }) => None,
        Some(Content::Delete) | None => (newest.content != Content::Delete).then_some(Restore::Absence),
    }
}
