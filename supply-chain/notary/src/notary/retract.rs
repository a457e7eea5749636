//! Retracts facts: a wrong SBOM, or everything that a stolen key wrote.
//!
//! The decision is committed first, and takes effect at once. The current values of the keys are then repaired for clients of
//! earlier releases. Repeating an interrupted operation completes it.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use quorate_client::{LogIndex, LogRecord, Micros, Precondition, PutOptions, Transaction, TransactionRecord};
use quorate_core::report::text;
use quorate_keys::registry::{
    ADVISORY, ATTESTATION, ATTESTATION_DOCUMENT, EXCEPTION, EXPLICIT_RETRUST, RANGE, RELEASE,
    RETRACTION_REASON, RETRACTIONS, SBOM, SEAL, SELECTION,
};
use quorate_verdict::rule::{Content, Origin, Repair, Restore, Retraction, Retractions, Slot, Write};
use quorate_verdict::{Artifact, Record};
use serde::Serialize;

use super::allowance::Parts;
use super::handle::Notary;
use super::histories::{Histories, HistoryReader};
use crate::error::Error;
use crate::observer::Notice;

/// Keeps a retraction well below the largest value.
const RANGES_PER_RETRACTION: usize = 10_000;
/// The keys whose histories are read at a time.
const KEYS_PER_READ: usize = 200;
/// A transaction takes no further repair once it has this many bytes of values.
const REPAIR_BYTES: usize = 512 << 10;

/// What to retract.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum Retractable {
    /// SBOMs or attestations of an artifact, given by their SHA-256 in hex.
    Documents(Artifact, Vec<String>),
    /// The unknown facts in the erased values of an artifact.
    Erased(Artifact),
    /// All transactions that a principal has committed at or after a time.
    Author(String, Micros),
    /// One transaction.
    Transaction(LogIndex),
}

/// A retraction that has not been recorded yet.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct RetractionPlan {
    /// What it removes, not counting what is retracted already.
    pub removed: RetractedCounts,
    retraction: Retraction,
    /// The keys whose current values may need a repair.
    keys: BTreeSet<String>,
}

/// How much a retraction removes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct RetractedCounts {
    /// Whole transactions.
    #[serde(serialize_with = "text")]
    pub transactions: usize,
    /// Trusted records, each of which is an approval, with the SBOMs and aliases that they name.
    #[serde(serialize_with = "text")]
    pub approvals: usize,
    /// Records that are untrusted or unsupported, and writes of version ranges.
    #[serde(serialize_with = "text")]
    pub withdrawals: usize,
    /// Attestations, and SBOMs that are retracted one by one.
    #[serde(serialize_with = "text")]
    pub documents: usize,
    /// Other writes that verdicts depend on, such as alias entries, deletions and retractions.
    #[serde(serialize_with = "text")]
    pub other_writes: usize,
}

/// The result of [`Notary::retract`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Retracted {
    /// The transaction that recorded the decision; `None` if there was nothing new to retract.
    pub index: Option<LogIndex>,
    /// The number of writes that brought current values in line with the retractions.
    pub repairs: usize,
}

impl RetractedCounts {
    /// What several plans remove together.
    pub fn total(plans: &[RetractionPlan]) -> Self {
        let sum = |count: fn(&Self) -> usize| plans.iter().map(|plan| count(&plan.removed)).sum();
        Self {
            transactions: sum(|it| it.transactions),
            approvals: sum(|it| it.approvals),
            withdrawals: sum(|it| it.withdrawals),
            documents: sum(|it| it.documents),
            other_writes: sum(|it| it.other_writes),
        }
    }
}

impl RetractionPlan {
    /// Whether there is nothing new to retract.
    pub fn is_empty(&self) -> bool {
        self.retraction == Retraction::default()
    }

    /// Returns whether verdicts depend on anything that the transaction wrote.
    fn add_keys(&mut self, transaction: &TransactionRecord, is_new: bool) -> bool {
        let mut is_relevant = false;
        for operation in &transaction.operations {
            let Ok(written) = str::from_utf8(&operation.key) else { continue };
            let key = written.strip_prefix(SEAL.prefix()).unwrap_or(written);
            let is_repaired = Slot::parse(key).is_some()
                || [ATTESTATION, ATTESTATION_DOCUMENT, SBOM].iter().any(|it| key.starts_with(it.prefix()))
                || key == EXPLICIT_RETRUST.prefix();
            // Earlier releases read none of these, and writing a decision again would make it lift later ranges.
            let is_advisory = [RANGE, ADVISORY, EXCEPTION, SELECTION, RELEASE]
                .iter()
                .any(|it| key.starts_with(it.prefix()));
            if !is_repaired && !is_advisory && key != RETRACTIONS.prefix() {
                continue;
            }
            is_relevant = true;
            self.keys.extend(is_repaired.then(|| key.to_owned()));
            let record =
                operation.value.as_ref().and_then(|value| Record::read(&operation.key, &value.value));
            let count = match record {
                Some(record) if record.status == crate::Status::Trusted => &mut self.removed.approvals,
                Some(_) => &mut self.removed.withdrawals,
                None if key.starts_with(RANGE.prefix()) => &mut self.removed.withdrawals,
                None if key.starts_with(ATTESTATION.prefix()) => &mut self.removed.documents,
                None => &mut self.removed.other_writes,
            };
            *count += usize::from(is_new);
        }
        is_relevant
    }
}

impl Notary {
    /// Finds the documents with these `digests`, or the `erased` values, among the artifacts that `name` stands for.
    ///
    /// The platforms of an image are separate artifacts. They share some documents, and a document may belong to only one.
    pub async fn find_retractable(
        &self,
        name: &str,
        artifacts: &[Artifact],
        digests: &[String],
        erased: bool,
    ) -> Result<Vec<Retractable>, Error> {
        let mut selected = Vec::new();
        let mut seen = BTreeSet::new();
        let mut missing: BTreeSet<_> = digests.iter().collect();
        let stated = self.stated_documents(artifacts).await?;
        for (artifact, documents) in artifacts.iter().zip(stated) {
            let mut own = Vec::new();
            let mut has_erased = false;
            for document in documents.iter().filter(|document| seen.insert(document.fact())) {
                match &document.origin {
                    Origin::Attached(sha256) | Origin::Attested(sha256) if digests.contains(sha256) => {
                        missing.remove(sha256);
                        own.push(sha256.clone());
                    }
                    Origin::Attached(_) | Origin::Attested(_) => {}
                    Origin::Erased => has_erased = true,
                }
            }
            if erased && has_erased {
                selected.push(Retractable::Erased(artifact.clone()));
            } else if !own.is_empty() {
                selected.push(Retractable::Documents(artifact.clone(), own));
            }
        }
        if let Some(sha256) = missing.pop_first() {
            return Err(Error::NoSuchDocument { name: name.to_owned(), sha256: sha256.clone() });
        }
        Ok(selected)
    }

    /// Finds out what a retraction would remove. It writes nothing.
    pub async fn plan_retraction(&self, what: &Retractable) -> Result<RetractionPlan, Error> {
        match what {
            Retractable::Documents(artifact, digests) => self.plan_facts(artifact, Some(digests)).await,
            Retractable::Erased(artifact) => self.plan_facts(artifact, None).await,
            Retractable::Author(principal, since) => {
                let first = self.ledger.first_index_since(*since).await?;
                self.plan_transactions(first, None, Some(principal)).await
            }
            Retractable::Transaction(index) => {
                self.ledger.transaction(*index).await?;
                self.plan_transactions(*index, index.next(), None).await
            }
        }
    }

    /// Records a retraction. It needs the right to lift a refusal, which the role `builder` lacks.
    pub async fn retract(&self, plan: &RetractionPlan, reason: &str) -> Result<Retracted, Error> {
        let Retraction { transactions, facts } = &plan.retraction;
        let of_ranges = |ranges: &[_]| Retraction { transactions: ranges.to_vec(), facts: Vec::new() };
        let mut parts: Vec<_> = transactions.chunks(RANGES_PER_RETRACTION).map(of_ranges).collect();
        parts.extend((!facts.is_empty()).then(|| plan.retraction.clone()));
        let mut index = None;
        for part in parts {
            // The reason has its own key, so that erasing it does not make the decision unreadable.
            let mut transaction = Transaction::new()
                .put_reserved(RETRACTIONS.root(), part.to_bytes(), PutOptions::new())
                .put_reserved(RETRACTION_REASON.root(), reason.to_owned(), PutOptions::new());
            let attestations = part.facts.iter().map(|it| it.key.clone());
            let attestations: Vec<_> =
                attestations.filter(|key| key.starts_with(ATTESTATION.prefix())).collect();
            for (key, entry) in self.read_current(&attestations, &()).await?.entries {
                if entry.state != quorate_client::KeyState::Deleted {
                    transaction = transaction.delete(key);
                }
            }
            index = Some(self.ledger.commit(transaction).await?.index);
        }
        let retractions = self.retractions().await?;
        let mut repairs = 0;
        for keys in Vec::from_iter(plan.keys.iter().cloned()).chunks(KEYS_PER_READ) {
            let mut parts = Parts::new(keys.len());
            while let Some(part) = parts.next_part() {
                match self.bounded(&[]).repair(&keys[part.clone()], &retractions).await {
                    Err(Error::TooLarge { .. }) if parts.split() => {}
                    Err(Error::TooLarge { .. }) => {
                        self.observer.notice(&Notice::NotRepaired(keys[part.start].clone()))
                    }
                    writes => repairs += writes?,
                }
            }
        }
        Ok(Retracted { index, repairs })
    }

    /// Selects documents by their digests, or else the erased values.
    async fn plan_facts(
        &self,
        artifact: &Artifact,
        digests: Option<&[String]>,
    ) -> Result<RetractionPlan, Error> {
        let stated = self.stated_documents(std::slice::from_ref(artifact)).await?;
        let documents = || stated.iter().flatten();
        let digest = |origin: &Origin| match origin {
            Origin::Attached(sha256) | Origin::Attested(sha256) => Some(sha256.clone()),
            Origin::Erased => None,
        };
        let is_listed = |wanted: &&String| documents().any(|it| digest(&it.origin).as_ref() == Some(*wanted));
        if let Some(missing) = digests.into_iter().flatten().find(|wanted| !is_listed(wanted)) {
            return Err(Error::NoSuchDocument { name: artifact.name.clone(), sha256: missing.clone() });
        }
        let selected = documents().filter(|document| match (digests, digest(&document.origin)) {
            (Some(wanted), Some(sha256)) => wanted.contains(&sha256),
            (None, None) => true,
            _ => false,
        });
        let facts: BTreeSet<_> = selected.map(|document| document.fact()).collect();
        let mut plan = RetractionPlan::default();
        *if digests.is_some() { &mut plan.removed.documents } else { &mut plan.removed.other_writes } =
            facts.len();
        plan.retraction.facts = facts.into_iter().collect();
        Ok(plan)
    }

    async fn plan_transactions(
        &self,
        first: LogIndex,
        end: Option<LogIndex>,
        principal: Option<&str>,
    ) -> Result<RetractionPlan, Error> {
        let retractions = self.retractions().await?;
        let mut plan = RetractionPlan::default();
        let mut extends_range = false;
        let mut log = self.ledger.transactions(first, end, true);
        while let Some(leaf) = log.try_next().await? {
            let transaction = match leaf {
                LogRecord::Transaction(transaction) => transaction,
                LogRecord::Commit(_) => continue,
                LogRecord::Opaque { index, .. } => return Err(Error::UnknownLeaf(index)),
            };
            let index = transaction.index;
            let author = transaction.author.as_deref();
            let author =
                author.ok_or_else(|| Error::Internal(format!("transaction {index} shows no author")))?;
            if principal.is_some_and(|principal| principal != author) {
                extends_range = false;
                continue;
            }
            let is_new = !retractions.covers(index);
            // One that is retracted already is covered again, because this plan may retract the retraction that covers it.
            if plan.add_keys(&transaction, is_new) {
                plan.removed.transactions += usize::from(is_new);
                match plan.retraction.transactions.last_mut().filter(|_| extends_range) {
                    Some((_, last)) => *last = index.get(),
                    None => plan.retraction.transactions.push((index.get(), index.get())),
                }
                extends_range = true;
            }
        }
        if plan.removed.transactions == 0 {
            plan.retraction.transactions.clear();
        }
        Ok(plan)
    }

    async fn retractions(&self) -> Result<Retractions, Error> {
        let history = self.whole_histories(&[RETRACTIONS.prefix().to_owned()]).await?.writes.pop_first();
        Ok(Retractions::new(&history.map(|(_, writes)| writes).unwrap_or_default()))
    }

    /// Includes the writes that are retracted.
    async fn whole_histories(&self, keys: &[String]) -> Result<Histories, Error> {
        let current = self.read_current(keys, &()).await?;
        let reader = HistoryReader {
            notary: self,
            retractions: &Retractions::default(),
            suffices: &|_, _| false,
            is_verified: current.checkpoint.is_some(),
            signed_for: None,
        };
        reader.read(&Vec::from_iter(current.entries)).await
    }

    /// Returns the number of writes.
    #[expect(clippy::disallowed_methods, reason = "`add_keys` admits only registered keys")]
    async fn repair(&self, keys: &[String], retractions: &Retractions) -> Result<usize, Error> {
        let Histories { writes: mut histories, mut provenances } = self.whole_histories(keys).await?;
        let is_unmarked = |write: &&Write| matches!(write.content, Content::Put { authority: None, .. });
        let unmarked = histories.values().flatten().filter(is_unmarked).map(|write| write.index);
        let unknown = unmarked.filter(|index| !provenances.contains_key(index)).collect();
        provenances.extend(self.provenances(unknown, None).await?);
        for write in histories.values_mut().flatten() {
            if let Content::Put { authority: authority @ None, .. } = &mut write.content {
                *authority = Some(provenances[&write.index].unmarked);
            }
        }
        let sealed = self.sealed(histories.keys().cloned()).await?;
        let mut transaction = Transaction::new();
        let mut bytes = 0;
        let mut writes = 0;
        for (key, history) in &histories {
            let Repair { write, is_sealed } = Repair::new(key, history, retractions);
            let before = transaction.len();
            match write {
                // The union of an alias entry's values can exceed the limit of one.
                Some(Restore::Value(value))
                    if history.iter().all(|it| it.value() != Some(&value)) && value.len() > REPAIR_BYTES =>
                {
                    self.observer.notice(&Notice::NotRepaired(key.clone()));
                }
                Some(Restore::Value(value)) => {
                    bytes += value.len();
                    transaction = transaction.put_with(key.clone(), value, PutOptions::new().amendment());
                }
                Some(Restore::Absence) => transaction = transaction.delete(key.clone()),
                None => {}
            }
            transaction = match (is_sealed, sealed.contains(key)) {
                (Some(true), false) => transaction.seal(key),
                (Some(false), true) => transaction.unseal(key),
                _ => transaction,
            };
            if transaction.len() > before {
                let revision = history.last().map(|write| write.revision);
                transaction =
                    transaction.precondition(Precondition::RevisionEquals(key.clone().into(), revision));
            }
            let is_last = histories.last_key_value().is_some_and(|(last, _)| last == key);
            if !transaction.is_empty() && (is_last || bytes >= REPAIR_BYTES) {
                writes += transaction.len();
                self.ledger.commit(std::mem::replace(&mut transaction, Transaction::new())).await?;
                bytes = 0;
            }
        }
        Ok(writes)
    }
}
