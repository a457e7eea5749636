//! Audits a log by recomputing it from the transactions of its ledger.
//!
//! Each batch must write exactly the tree and the index keys that follow from its entries. Each entry must have a valid signature,
//! as far as it shows one, by a signer that was registered at the time. Only the head, the signers and the successors may ever be
//! rewritten, and a successor must close the log at its head with a key that the log has not had.
//! An amendment of the signers is ignored, as it is by every reader. Any other amendment is a finding, and so is a
//! descriptor or a head from an author who may not approve.

use std::collections::BTreeMap;

use quorate_client::{Ledger, LogIndex, OpKind, ReadOptions, Revision, TransactionRecord, Value};
use quorate_core::tree::Frontier;
use quorate_keys::Key;
use quorate_keys::registry::{SIGSTORE_ENTRY, SIGSTORE_LOG};

use super::authority;
use super::batch::Batch;
use super::descriptor::Descriptor;
use super::handle::tree_in;
use super::layout;
use super::signers::StoredSigners;
use super::signers_in_force::SignersInForce;
use super::succession::Succession;
use crate::error::Error;
use crate::format::entry::Entry;

/// The state of a log after the transactions that have been checked.
#[derive(Debug, Clone, Default)]
pub struct Replay {
    tree: Frontier,
    signers: SignersInForce,
    keys: Option<Succession>,
}

impl Replay {
    /// Continues an audit that has checked everything before `next`.
    pub async fn resume(ledger: &Ledger, next: LogIndex) -> Result<Self, Error> {
        let mut replay = Self::default();
        let Some(last) = next.previous() else { return Ok(replay) };
        if let Some(head) = ledger.get(layout::HEAD, ReadOptions::new().at(last)).await?.value {
            replay.tree = tree_in(ledger, Some(&head)).await?;
        }
        let signers = ledger.get(layout::SIGNERS, ReadOptions::new().at(last)).await?;
        if let Some(stored) = StoredSigners::resolve(ledger, &signers).await? {
            replay.signers = stored.signers.into();
        }
        replay.keys = Succession::read(ledger, ReadOptions::new().at(last)).await?;
        Ok(replay)
    }

    /// Checks the next transaction, which must include its values. Every error is a finding.
    pub fn apply(&mut self, transaction: &TransactionRecord) -> Result<(), Error> {
        let mut writes = log_writes(transaction)?;
        writes.remove(&layout::SIGNERS);
        if let Some(value) = writes.remove(&layout::DESCRIPTOR) {
            self.keys = Some(Succession::new(Descriptor::decode(&value)?, transaction.index));
        }
        if let Some(value) = writes.remove(&layout::SUCCESSORS) {
            let keys = self.keys.as_ref().ok_or_else(|| Error::damaged_key(layout::DESCRIPTOR))?;
            self.keys = Some(keys.followed_by(&value, transaction.index, &self.tree)?);
        }
        if !writes.is_empty() {
            let mut entries = Vec::new();
            for (key, body) in
                writes.iter().filter(|(key, _)| key.as_ref().starts_with(SIGSTORE_ENTRY.prefix().as_bytes()))
            {
                entries.push(
                    self.check_entry(body, transaction)
                        .map_err(|error| Error::Damaged(format!("{key}: {error}")))?,
                );
            }
            let batch = Batch::new(&self.tree, &entries);
            if let Some(key) = batch
                .writes
                .keys()
                .chain(writes.keys())
                .find(|key| batch.writes.get(*key) != writes.get(*key))
            {
                let problem = if writes.contains_key(key) {
                    "does not follow from the entries"
                } else {
                    "was not written"
                };
                return Err(Error::Damaged(format!("{key} {problem}")));
            }
            self.tree = batch.tree;
        }
        let signers = transaction.operations.iter().find(|it| it.key == layout::SIGNERS.as_ref());
        if let Some(value) = signers.and_then(|it| it.value.as_ref()).filter(|value| !value.is_amendment()) {
            self.signers.put(value, authority::within(transaction, value)?);
            self.signers.get()?;
        }
        Ok(())
    }

    fn check_entry(&self, body: &[u8], transaction: &TransactionRecord) -> Result<Entry, Error> {
        let entry = Entry::parse(body)?;
        entry.verify_digest_signature()?;
        for credential in entry.credentials() {
            let standing = self.signers.get()?.standing_on_admission(credential, transaction.time);
            if standing.names().is_empty() {
                let signer = self.signers.get()?.signer(credential, standing);
                return Err(Error::SignerRefused(format!("it is signed by {signer}")));
            }
        }
        Ok(entry)
    }
}

fn log_writes(transaction: &TransactionRecord) -> Result<BTreeMap<Key, Vec<u8>>, Error> {
    let mut writes = BTreeMap::new();
    for operation in &transaction.operations {
        let successors = || Some(layout::SUCCESSORS).filter(|key| key.as_ref() == operation.key);
        let Some(key) =
            SIGSTORE_LOG.recognise(&operation.key).or_else(successors).filter(|key| *key != layout::TURN)
        else {
            continue;
        };
        let is_amendment = operation.value.as_ref().is_some_and(Value::is_amendment);
        if is_amendment && key == layout::SIGNERS {
            continue;
        }
        let is_permanent = operation.kind == OpKind::Put && operation.expires_at.is_none();
        let may_write = operation.revision == Revision::FIRST
            || [layout::HEAD, layout::SIGNERS, layout::SUCCESSORS].contains(&key);
        let value = operation.value.as_ref().filter(|_| is_permanent && may_write && !is_amendment);
        let value = value.ok_or_else(|| {
            Error::Damaged(format!("{key} was overwritten, amended, deleted, erased or set to expire"))
        })?;
        if [layout::DESCRIPTOR, layout::HEAD].contains(&key) {
            authority::require_approver(&key, authority::within(transaction, value)?)?;
        }
        writes.insert(key, value.value.to_vec());
    }
    Ok(writes)
}
