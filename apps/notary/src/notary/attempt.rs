//! One attempt to commit records: reads their keys, and builds the transaction with its seals, amendments and preconditions.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{
    Bytes, Committed, Error as ClientError, Hash, LogIndex, OpKind, Precondition, PutOptions, Revision,
    Transaction,
};
use quorate_keys::registry::{RETRACTIONS, SEAL};

use super::change::{Change, Draft};
use super::handle::Notary;
use super::lookup::Lookup;
use super::retrust::RetrustPolicy;
use crate::artifact::Artifact;
use crate::error::Error;
use crate::observer::Notice;
use crate::record::{Record, Status};
use crate::rule::{Retraction, Slot, Withdrawal};

/// A draft, and its transaction unless it had nothing to write.
pub(super) type Done = (Draft, Option<Committed>);

/// What is known about the caller, and what earlier attempts have shown.
#[derive(Clone, Copy)]
pub(super) struct Mode<'a> {
    pub(super) can_read: bool,
    /// Whether the caller may only amend records. Otherwise it replaces a trusted one, so that the old one can then be erased.
    pub(super) only_amends: bool,
    /// Whether the transaction commits even if its keys have changed since they were read.
    pub(super) is_unconditional: bool,
    pub(super) idempotency_key: Option<&'a [u8]>,
}

/// The state of the keys when they were read.
struct Basis {
    revisions: BTreeMap<String, Revision>,
    replaceable: BTreeSet<String>,
    sealed: BTreeSet<String>,
}

impl Notary {
    /// Reads the keys of the artifacts, and commits one transaction for as many of them as fit.
    pub(super) async fn attempt(
        &self,
        artifacts: &[Artifact],
        change: &Change<'_>,
        mode: Mode<'_>,
    ) -> Result<Done, Error> {
        let mut lookup = Lookup::new(self).quiet().shallow_if(change.is_routine());
        let judgements = if mode.can_read { lookup.judge(artifacts).await? } else { Vec::new() };
        let Lookup { facts, revisions, replaced, .. } = lookup;
        let mut draft = change.draft(facts.into_view(), artifacts);
        // The untrust may be newer than the check in `admit`.
        if !draft.writes.is_empty()
            && !change.retrusts()
            && let Err(refusal) = change.refuse_untrusted(artifacts, &judgements)
            && self.retrust_policy().await? == RetrustPolicy::Explicit
        {
            return Err(refusal);
        }
        if change.status() == Status::Trusted {
            let covered =
                artifacts.iter().zip(judgements).take(draft.artifacts).filter_map(|(artifact, judgement)| {
                    let withdrawal = judgement.withdrawal.filter(Withdrawal::is_by_range)?;
                    Some(Notice::StillWithdrawn { name: artifact.name.clone(), withdrawal })
                });
            draft.notices.extend(covered);
        }
        let recorded = draft.seals.keys().map(Hash::to_string).filter(|key| revisions.contains_key(key));
        let sealed = self.sealed(recorded).await?;
        let transaction =
            draft.transaction(&Basis { revisions, replaceable: replaced, sealed }, change, mode);
        if transaction.is_empty() {
            return Ok((draft, None));
        }
        let committed = match (self.ledger.commit(transaction).await, mode.idempotency_key) {
            (Err(ClientError::IdempotencyKeyReused { index }), Some(key)) => {
                self.repeat(&mut draft, index, key).await
            }
            (result, _) => result,
        };
        if let Ok(first) = &committed
            && first.known
            && mode.idempotency_key.is_some()
            && mode.can_read
        {
            draft.notices = self.notices_of(first.index, artifacts, change).await?;
        }
        match (committed, draft.lifts.values().next()) {
            (Err(error), Some(name)) if error.is_sealed() || error.needs_amendment() => {
                Err(Error::LiftDenied { name: name.clone(), others: draft.lifts.len() - 1 })
            }
            (result, _) => Ok((draft, Some(result?))),
        }
    }

    /// The notices of the request that committed a transaction. Those of a repetition would describe a write that was not made.
    async fn notices_of(
        &self,
        index: LogIndex,
        artifacts: &[Artifact],
        change: &Change<'_>,
    ) -> Result<Vec<Notice>, Error> {
        let before = self.read_options.at(index.previous().unwrap_or_default());
        let mut lookup = Lookup::new(&self.clone().with_read_options(before)).quiet();
        lookup.judge(artifacts).await?;
        Ok(change.draft(lookup.facts.into_view(), artifacts).notices)
    }

    /// Those of these keys that are sealed.
    pub(super) async fn sealed(&self, keys: impl Iterator<Item = String>) -> Result<BTreeSet<String>, Error> {
        let seals: Vec<_> = keys.map(|key| SEAL.key(key).to_string()).collect();
        let entries = self.read_current(&seals, &()).await?.entries.into_iter();
        // Nodes ignore the expiry and the erasure of a seal.
        let present = entries.filter(|(_, entry)| entry.state != quorate_client::KeyState::Deleted);
        Ok(present.filter_map(|(seal, _)| Some(seal.strip_prefix(SEAL.prefix())?.to_owned())).collect())
    }

    /// A caller repeated a request that had been committed. The ledger has changed by that, so this attempt has other seals and
    /// amendments. If it has the same records, the first transaction is sent again, to get its result.
    #[expect(
        clippy::disallowed_methods,
        reason = "the keys are those of a transaction that this crate built"
    )]
    async fn repeat(&self, draft: &mut Draft, index: LogIndex, key: &[u8]) -> Result<Committed, ClientError> {
        let mut transaction = Transaction::new().idempotency_key(key);
        let mut written = BTreeMap::new();
        for operation in self.ledger.transaction(index).await?.operations {
            match operation.value {
                Some(value) => {
                    let mut options = PutOptions::new();
                    if let Some(content_type) = value.content_type() {
                        options = options.content_type(content_type);
                    }
                    if value.is_amendment() {
                        options = options.amendment();
                    }
                    let slot = str::from_utf8(&operation.key).ok().and_then(Slot::parse);
                    written.extend(slot.map(|slot| (slot, value.value.to_vec())));
                    transaction = transaction.put_with(operation.key, value.value, options);
                }
                None if operation.kind == OpKind::Delete => transaction = transaction.delete(operation.key),
                None => return Err(ClientError::IdempotencyKeyReused { index }),
            }
        }
        let is_record = |(slot, _): &(&Slot, &Vec<u8>)| matches!(slot, Slot::Record(_));
        if !written.iter().filter(is_record).eq(draft.writes.iter().filter(is_record)) {
            return Err(ClientError::IdempotencyKeyReused { index });
        }
        draft.writes = written;
        self.ledger.commit(transaction).await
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
            let replaces = self.lifts.contains_key(slot) || (may_replace && !mode.only_amends);
            let mut options = PutOptions::new().content_type(Record::CONTENT_TYPE);
            if !replaces && (revision.is_some() || mode.is_unconditional) {
                options = options.amendment();
            }
            transaction = transaction.put_reserved(slot.key(), value.clone(), options);
            if mode.can_read && !mode.is_unconditional {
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
        if !mode.can_read {
            transaction = transaction.precondition(Precondition::Absent(RetrustPolicy::KEY.into()));
        }
        match mode.idempotency_key {
            Some(key) => transaction.idempotency_key(Bytes::copy_from_slice(key)),
            None => transaction,
        }
    }
}
