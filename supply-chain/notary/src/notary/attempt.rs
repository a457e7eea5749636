//! One attempt to commit records: reads their keys, and builds the transaction with its seals, amendments and preconditions.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{
    Bytes, Committed, Error as ClientError, Hash, Mark, Precondition, PutOptions, Revision, Transaction,
};
use quorate_keys::registry::{INDEXED, RETRACTIONS, SEAL};
use quorate_verdict::rule::{Judgement, Plan, Retraction, Slot, View, Withdrawal};
use quorate_verdict::{Artifact, Record, Status};

use super::change::{Change, Draft};
use super::handle::Notary;
use super::lookup::Lookup;
use crate::error::Error;
use crate::observer::Notice;

/// A draft, and its transaction unless it had nothing to write.
pub(super) type Done = (Draft, Option<Committed>);

/// What is known about the caller, and what earlier attempts have shown.
#[derive(Clone, Copy)]
pub(super) struct Mode<'a> {
    /// Whether the transaction also marks the ledger as indexed.
    pub(super) marks_indexed: bool,
    /// Whether the caller may only amend records. Otherwise it replaces a trusted one, so that the old one can then be erased.
    pub(super) only_amends: bool,
    /// Whether the transaction commits even if its keys have changed since they were read.
    pub(super) is_unconditional: bool,
    pub(super) idempotency_key: Option<&'a [u8]>,
}

/// Planning takes time in proportion to the square of the number of stored aliases.
const MAX_REACH: usize = 50_000;
/// A longer record could state identities that do not fit into an alias entry.
const MAX_BLIND_RECORD: usize = 64 << 10;

type Drafted = (Draft, Vec<Judgement>, Basis);

/// The state of the keys when they were read.
#[derive(Default)]
struct Basis {
    revisions: BTreeMap<String, Revision>,
    replaceable: BTreeSet<String>,
    sealed: BTreeSet<String>,
}

impl Notary {
    /// Reads the keys of the artifacts, and commits one transaction for as many of them as fit. If the idempotency key shows that
    /// this transaction was committed before, it returns the result of that time.
    pub(super) async fn attempt(
        &self,
        artifacts: &[Artifact],
        change: &Change<'_>,
        mode: Mode<'_>,
    ) -> Result<Done, Error> {
        let result = self.commit_draft(artifacts, change, mode).await;
        let Some(key) = mode.idempotency_key else { return result };
        // The first request has changed the ledger, so a repetition usually has other seals and amendments, or is refused.
        let first = match &result {
            Ok((_, Some(committed))) if committed.known => Some(committed.index),
            Err(Error::Client(ClientError::IdempotencyKeyReused { index })) => Some(*index),
            Err(Error::RetrustRequired { .. } | Error::LiftDenied { .. }) => self.committed_with(key).await?,
            _ => None,
        };
        let Some(index) = first else { return result };
        let mut draft = match self.before(index) {
            Some(earlier) => earlier.draft(artifacts, change).await?.0,
            None => change.draft(Plan::new(View::default()), artifacts),
        };
        match result {
            Ok((same, committed)) => Ok((Draft { notices: draft.notices, ..same }, committed)),
            Err(error) => {
                let committed = self.resend(index, key, &mut draft).await?.ok_or(error)?;
                Ok((draft, Some(committed)))
            }
        }
    }

    /// Drafts a transaction for as many of the artifacts as can be read together. Also returns what the ledger says about each, and the
    /// state of the keys apart from their seals. An untrust never fails for what a builder has written.
    async fn draft(&self, mut artifacts: &[Artifact], change: &Change<'_>) -> Result<Drafted, Error> {
        loop {
            match (self.draft_all(artifacts, change).await, artifacts) {
                (Err(Error::TooLarge { .. }), [artifact]) if change.is_untrust() => {
                    return self.draft_blind(artifact, change).await;
                }
                (Err(Error::TooLarge { .. }), [_, _, ..]) => artifacts = &artifacts[..artifacts.len() / 2],
                (result, _) => return result,
            }
        }
    }

    /// The first record usually names the artifact's commit or manifest, and no later write can displace it.
    async fn draft_blind(&self, artifact: &Artifact, change: &Change<'_>) -> Result<Drafted, Error> {
        let mut history =
            self.ledger.history(artifact.key()).options(self.read_options).oldest_first().page_size(1);
        let first = history.next_page().await?.and_then(|page| page.entries.into_iter().next()?.value);
        let first = first.map(|it| it.value).filter(|value| value.len() <= MAX_BLIND_RECORD);
        let mut draft = change.draft(Plan::blind(artifact, first.as_deref()), std::slice::from_ref(artifact));
        draft.is_blind = true;
        draft.notices.push(Notice::AliasesUnread(artifact.name.clone()));
        Ok((draft, Vec::new(), Basis::default()))
    }

    async fn draft_all(&self, artifacts: &[Artifact], change: &Change<'_>) -> Result<Drafted, Error> {
        let mut lookup = Lookup::new(&self.bounded(artifacts)).quiet().shallow_if(change.is_routine());
        let judgements = lookup.judge(artifacts).await?;
        let Lookup { facts, revisions, replaced, .. } = lookup;
        let (view, too_large) = (facts.into_view(), Error::TooLarge { limit: self.max_memory });
        if change.is_untrust() && artifacts.iter().any(|it| view.reach(it) > MAX_REACH + 4 * it.aliases.len())
        {
            return Err(too_large);
        }
        let mut draft = change.draft(Plan::new(view), artifacts);
        if change.is_untrust() && !draft.fits() {
            return Err(too_large);
        }
        if change.status() == Status::Trusted {
            let covered = artifacts.iter().zip(&judgements).take(draft.artifacts).filter_map(
                |(artifact, judgement)| {
                    let withdrawal = judgement.withdrawal.clone().filter(Withdrawal::is_by_range)?;
                    Some(Notice::StillWithdrawn { name: artifact.name.clone(), withdrawal })
                },
            );
            draft.notices.extend(covered);
        }
        Ok((draft, judgements, Basis { revisions, replaceable: replaced, sealed: BTreeSet::new() }))
    }

    async fn commit_draft(
        &self,
        artifacts: &[Artifact],
        change: &Change<'_>,
        mode: Mode<'_>,
    ) -> Result<Done, Error> {
        let (draft, judgements, mut basis) = self.draft(artifacts, change).await?;
        // The untrust may be newer than the check in `admit`.
        change.refuse_lifts(artifacts, &judgements)?;
        let recorded = draft
            .seals
            .keys()
            .map(Hash::to_string)
            .filter(|key| draft.is_blind || basis.revisions.contains_key(key));
        basis.sealed = self.sealed(recorded).await?;
        let mode = Mode { is_unconditional: mode.is_unconditional || draft.is_blind, ..mode };
        let transaction = draft.transaction(&basis, change, mode);
        if transaction.is_empty() {
            return Ok((draft, None));
        }
        match (self.ledger.commit(transaction).await, draft.lifts.values().next()) {
            (Err(error), Some(name)) if error.is_sealed() || error.needs_amendment() => {
                Err(Error::LiftDenied { name: name.clone(), others: draft.lifts.len() - 1 })
            }
            (result, _) => Ok((draft, Some(result?))),
        }
    }

    /// Those of these keys that are sealed.
    pub(super) async fn sealed(&self, keys: impl Iterator<Item = String>) -> Result<BTreeSet<String>, Error> {
        let seals: Vec<_> = keys.map(|key| SEAL.key(key).to_string()).collect();
        let entries = self.read_current(&seals, &()).await?.entries.into_iter();
        // Nodes ignore the expiry and the erasure of a seal.
        let present = entries.filter(|(_, entry)| entry.state != quorate_client::KeyState::Deleted);
        Ok(present.filter_map(|(seal, _)| Some(seal.strip_prefix(SEAL.prefix())?.to_owned())).collect())
    }
}

impl Draft {
    /// The records and alias entries come first, in the order of [`Draft::writes`].
    fn transaction(&self, basis: &Basis, change: &Change<'_>, mode: Mode<'_>) -> Transaction {
        let mut transaction = Transaction::new();
        for (slot, value) in &self.writes {
            let key = slot.to_string();
            let revision = basis.revisions.get(&key).copied();
            let may_replace =
                basis.replaceable.contains(&key) || (change.retrusts() && matches!(slot, Slot::Record(_)));
            let is_lift = self.lifts.contains_key(slot);
            let replaces = is_lift || self.replacements.contains(slot) || (may_replace && !mode.only_amends);
            // A deliberate replacement also outweighs an earlier record that is erased later, and may then have been an untrust.
            let mark = if is_lift || (replaces && change.retrusts()) { Mark::Lift } else { Mark::Approval };
            let mut options = PutOptions::new().content_type(Record::CONTENT_TYPE).mark(mark);
            if !replaces && (revision.is_some() || mode.is_unconditional) {
                options = options.amendment();
            }
            transaction = transaction.put_reserved(slot.key(), value.clone(), options);
            if !mode.is_unconditional {
                transaction = transaction.precondition(Precondition::RevisionEquals(key.into(), revision));
            }
        }
        for (digest, must_be_sealed) in &self.seals {
            let key = digest.to_string();
            transaction = match (must_be_sealed, basis.sealed.contains(&key)) {
                (true, false) => transaction.seal(key),
                (false, true) => transaction.unseal(key),
                _ => transaction,
            };
        }
        if !self.retracted.is_empty() {
            let retraction = Retraction { facts: self.retracted.clone(), ..Retraction::default() };
            transaction =
                transaction.put_reserved(RETRACTIONS.root(), retraction.to_bytes(), PutOptions::new());
        }
        if mode.marks_indexed && !transaction.is_empty() {
            let options = PutOptions::new().mark(Mark::Approval).amendment();
            transaction = transaction.put_reserved(INDEXED.root(), "true", options);
        }
        match mode.idempotency_key {
            Some(key) => transaction.idempotency_key(Bytes::copy_from_slice(key)),
            None => transaction,
        }
    }
}
