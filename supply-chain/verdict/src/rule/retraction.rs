//! Retractions: the recorded decisions that a fact, or everything that some transactions wrote, no longer counts.
//!
//! ```json
//! {"transactions":[[12,40]],"facts":[{"key":"9f86…","fact":{"document":"2c26…"}}]}
//! ```
//!
//! Each is one value in the history of a privileged key, so nodes accept it only from a principal that may lift a refusal.

use std::collections::BTreeMap;

use quorate_core::position::LogIndex;
use serde::{Deserialize, Serialize};

use super::history::{Content, Write, is_loss_accepted};
use crate::identity::Identity;

/// One decision. It covers only what was written before it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Retraction {
    /// The first and last log index of each range of transactions, in ascending order.
    pub transactions: Vec<(u64, u64)>,
    /// Single facts.
    pub facts: Vec<StatedFact>,
}

/// A fact, and where it is stated.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StatedFact {
    /// The ledger key whose history states it.
    pub key: String,
    /// The fact.
    pub fact: Fact,
}

/// Something that can count against an artifact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fact {
    /// It has the SBOM or attestation with this SHA-256.
    Document(String),
    /// It has this other identity.
    Alias(Identity),
    /// An earlier value, which may have stated other facts, was erased.
    Erasure,
}

/// The retractions that are in force in a ledger.
#[derive(Debug, Clone, Default)]
pub struct Retractions {
    /// The ranges of each retraction, with its own log index.
    transactions: Vec<(LogIndex, Vec<(u64, u64)>)>,
    /// The latest retraction of each fact.
    facts: BTreeMap<StatedFact, LogIndex>,
    /// A retraction that is erased or unreadable. It may have covered any approval.
    pub(super) unreadable: Option<LogIndex>,
}

impl StatedFact {
    /// A stored package URL has no `epoch` qualifier, so the one in a record must not keep its alias from being retracted.
    fn into_stored_form(mut self) -> Self {
        if let Fact::Alias(alias) = &mut self.fact
            && let Some(stored) = Identity::parse(&alias.to_string())
        {
            *alias = stored;
        }
        self
    }
}

impl Retraction {
    /// Encodes it as it is stored in the ledger.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a retraction contains only strings and numbers")
    }

    fn read(value: &[u8]) -> Option<Self> {
        let retraction: Self = serde_json::from_slice(value).ok()?;
        let bounds = retraction.transactions.iter().flat_map(|(first, last)| [first, last]);
        bounds.is_sorted().then_some(retraction)
    }
}

impl Retractions {
    /// Interprets the history of the key that holds them.
    pub fn new(history: &[Write]) -> Self {
        let mut all = Self::default();
        // Newest first, because a retraction can cover the transaction of an earlier one.
        for write in history.iter().rev().filter(|write| write.content != Content::Delete) {
            if all.covers(write.index) {
                continue;
            }
            let Some(retraction) = write.value().and_then(|value| Retraction::read(value)) else {
                all.unreadable = Some(write.index);
                continue;
            };
            all.transactions.push((write.index, retraction.transactions));
            for fact in retraction.facts {
                all.facts.entry(fact.into_stored_form()).or_insert(write.index);
            }
        }
        all
    }

    /// Whether a transaction is retracted.
    pub fn covers(&self, transaction: LogIndex) -> bool {
        self.first_covered_with(transaction).is_some()
    }

    pub(super) fn covers_transactions(&self) -> bool {
        self.transactions.iter().any(|(_, ranges)| !ranges.is_empty())
    }

    /// The beginning of a retracted range of transactions that contains this one.
    pub(super) fn first_covered_with(&self, transaction: LogIndex) -> Option<LogIndex> {
        self.transactions.iter().find_map(|(decided_at, ranges)| {
            let (first, _) = ranges.get(ranges.partition_point(|(_, last)| *last < transaction.get()))?;
            (transaction < *decided_at && *first <= transaction.get()).then_some(LogIndex::new(*first))
        })
    }

    /// Whether a fact that arose in the transaction `since` was retracted afterwards.
    pub fn covers_fact(&self, key: &str, fact: impl FnOnce() -> Fact, since: LogIndex) -> bool {
        if self.facts.is_empty() {
            return false;
        }
        let stated = StatedFact { key: key.to_owned(), fact: fact() }.into_stored_form();
        self.facts.get(&stated).is_some_and(|decided_at| since < *decided_at)
    }

    /// The writes of a history that are not retracted.
    pub(super) fn remaining<'a>(&self, history: &'a [Write]) -> Vec<&'a Write> {
        history.iter().filter(|write| !self.covers(write.index)).collect()
    }

    /// The current value of a key that grants something, with its transaction. Retracting it does not bring an earlier one back, and a
    /// retraction that cannot be read may cover it.
    pub(super) fn value_in_force<'a>(&self, history: &'a [Write]) -> Option<(&'a [u8], LogIndex)> {
        let newest = history.last().filter(|it| self.unreadable.is_none() && !self.covers(it.index))?;
        let Content::Put { value, has_lapsed: false, .. } = &newest.content else { return None };
        Some((value, newest.index))
    }

    /// The first of these writes whose erasure nobody has answered with a decision.
    pub(super) fn lost_write(&self, key: &str, writes: &[&Write]) -> Option<LogIndex> {
        writes.iter().enumerate().find_map(|(position, write)| {
            let Content::Erased { at } = write.content else { return None };
            let is_settled =
                is_loss_accepted(at, &writes[position + 1..]) || self.covers_fact(key, || Fact::Erasure, at);
            (!is_settled).then_some(write.index)
        })
    }
}
