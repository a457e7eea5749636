//! What one state of a hardened cluster allows in ledgers other than `_system`.

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_core::access::{CLUSTER, OPERATOR, Right};
use quorate_core::authorship::{SignatureError, WriteDigest};
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hardening::{
    AdminKey, AdminMeta, HardeningError, HardeningRecord, SystemView, writes_subject,
};
use quorate_core::hash::Hash;
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::position::Micros;
use quorate_core::seal::Change;

use super::holders::{Holder, RegisteredKeys};
use crate::signing_keys::AuthoredTransaction;

/// Why a transaction should not have been committed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Violation {
    #[error("the hardened cluster committed a transaction that it must refuse ({0})")]
    Rule(#[from] HardeningError),
    #[error(transparent)]
    Signature(#[from] SignatureError),
    #[error("the hardened cluster committed it without a signature, which {0} requires")]
    Unsigned(String),
    #[error("it is signed with key {0}, which was not a valid registered key at that time")]
    Unregistered(Hash),
    #[error("the system record {0} is withheld, deleted or malformed")]
    Record(String),
    #[error("it claims to begin a restored cluster, but {0} has not ended")]
    FalseRestore(ClusterOrigin),
}

/// The part of the system records that decides about erasures and signed ledgers.
#[derive(Debug, PartialEq)]
pub(super) struct Powers {
    origin: ClusterOrigin,
    hardening: HardeningRecord,
    administrators: BTreeMap<Hash, Holder>,
}

impl Powers {
    /// Returns `None` if the cluster is not hardened.
    pub(super) fn of(view: &SystemView<'_>) -> Option<Self> {
        let hardening = view.hardening?;
        let administrator = |key: Hash| {
            // Expiry is checked later, at the time of each transaction.
            let principal = view.administrator(&key, Micros::default()).ok()?;
            Some((key, Holder::new(view, &key, principal)))
        };
        let keys = hardening.keys.iter().map(AdminKey::id).chain([hardening.recovery_key_id()]);
        let administrators = keys.filter_map(administrator).collect();
        Some(Self { origin: view.origin.clone(), hardening: hardening.clone(), administrators })
    }

    /// Returns whether the transaction has an administrator's signature. The caller verifies those of signing keys.
    pub(super) fn check(
        &self,
        ledger: &LedgerName,
        transaction: &AuthoredTransaction<'_>,
        registered: &RegisteredKeys,
    ) -> Result<bool, Violation> {
        let admin_key = self.verify_signature(ledger, transaction)?;
        if transaction.operations.iter().any(|operation| operation.kind == OpKind::Erase) {
            self.check_erasure(ledger, transaction, admin_key)?;
        } else if ledger.is_system() {
            check_audit_record(transaction)?;
        } else if self.hardening.requires_signatures(ledger) {
            if let Some(key) = admin_key {
                self.administrator(key, transaction)?;
            } else if transaction.meta.signature.is_none() {
                return Err(HardeningError::SignedLedger { ledger: ledger.to_string() }.into());
            }
        }
        if !ledger.is_system() {
            self.check_signer(ledger, transaction, admin_key, registered)?;
        }
        Ok(admin_key.is_some())
    }

    /// Checks that a signature is the author's, and that the writes that need one have it and the right to replace.
    fn check_signer(
        &self,
        ledger: &LedgerName,
        transaction: &AuthoredTransaction<'_>,
        admin_key: Option<Hash>,
        registered: &RegisteredKeys,
    ) -> Result<(), Violation> {
        let protected = protected_keys(transaction);
        let key = match (admin_key, protected.first()) {
            (Some(key), _) => key,
            (None, None) => return Ok(()),
            (None, Some(first)) => {
                let action = format!("changing key \"{}\"", first.escape_ascii());
                transaction.signer(ledger)?.ok_or(Violation::Unsigned(action))?.key_id()
            }
        };
        let holders = registered.holders(&key, transaction.leaf.time.get());
        let mut violation = Violation::Unregistered(key);
        for holder in self.administrators.get(&key).into_iter().chain(holders) {
            let checked = holder.check_author(key, transaction);
            match checked.and_then(|()| holder.check_replaces(ledger, &protected)) {
                Ok(()) => return Ok(()),
                Err(error) => violation = error.into(),
            }
        }
        Err(violation)
    }

    fn verify_signature(
        &self,
        ledger: &LedgerName,
        transaction: &AuthoredTransaction<'_>,
    ) -> Result<Option<Hash>, Violation> {
        let meta =
            AdminMeta::decode(transaction.meta_bytes).map_err(|_| SignatureError::Malformed("meta"))?;
        let Some(signature) = meta.signature else { return Ok(None) };
        let request = Hash::try_from(&*meta.request).map_err(|_| SignatureError::Malformed("request"))?;
        let writes: Vec<_> = transaction.operations.iter().map(WriteDigest::of).collect();
        let subject = writes_subject(&request, transaction.leaf.not_after, &writes);
        Ok(Some(signature.verify(&self.origin.ledger(ledger), &subject)?))
    }

    fn administrator(
        &self,
        key: Hash,
        transaction: &AuthoredTransaction<'_>,
    ) -> Result<&Holder, HardeningError> {
        let administrator = self.administrators.get(&key).ok_or(HardeningError::NotListed { key })?;
        administrator.check_author(key, transaction)?;
        Ok(administrator)
    }

    fn check_erasure(
        &self,
        ledger: &LedgerName,
        transaction: &AuthoredTransaction<'_>,
        admin_key: Option<Hash>,
    ) -> Result<(), Violation> {
        let signing_key = transaction.signer(ledger)?.map(|signer| signer.key_id());
        let unsigned = || HardeningError::SignatureRequired { action: "an erasure".to_owned() };
        let key = admin_key.or(signing_key).ok_or_else(unsigned)?;
        let Holder { principal, grants, .. } = self.administrator(key, transaction)?;
        let is_granted = |erasure: &Operation| {
            grants
                .iter()
                .any(|grant| grant.allows(Right::Erase, ledger) && erasure.key.starts_with(&grant.key_prefix))
        };
        let mut erasures = transaction.operations.iter().filter(|operation| operation.kind == OpKind::Erase);
        if principal == OPERATOR || erasures.all(is_granted) {
            return Ok(());
        }
        Err(HardeningError::NotGranted { principal: principal.clone(), action: "this erasure".to_owned() }
            .into())
    }
}

/// The keys whose writes need a signature whatever the state is. The log does not show attributes, so an auditor cannot tell whether
/// a put to a sealed key is an amendment.
fn protected_keys<'a>(transaction: &'a AuthoredTransaction<'_>) -> Vec<&'a [u8]> {
    let needs_signature = |operation: &&Operation| {
        let change = match operation.kind {
            OpKind::Put if operation.expires_at.is_none() => Change::Replace,
            OpKind::Put | OpKind::Delete => Change::Remove,
            OpKind::Erase => return false,
        };
        change.needs_signature(&operation.key, false)
    };
    transaction.operations.iter().filter(needs_signature).map(|operation| &operation.key[..]).collect()
}

/// Nodes add records to the audit trail, but cannot delete them or make them expire.
fn check_audit_record(transaction: &AuthoredTransaction<'_>) -> Result<(), HardeningError> {
    let adds = |operation: &Operation| operation.kind == OpKind::Put && operation.expires_at.is_none();
    if transaction.meta.author == CLUSTER && transaction.operations.iter().all(adds) {
        return Ok(());
    }
    let principal = transaction.meta.author.escape_debug().to_string();
    Err(HardeningError::NotGranted { principal, action: "changing the audit trail".to_owned() })
}
