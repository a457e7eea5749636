//! What one state of a hardened cluster allows in ledgers other than `_system`.
//!
//! The signature in a transaction's metadata is verified in whichever form it is.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message as _;
use quorate_core::authorship::{BatchSignature, SignatureError, SignedMeta, Signer, WriteDigest};
use quorate_core::batch::RootVerifier;
use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::Hash;
use quorate_core::mark::Stamp;
use quorate_core::name::{ClusterOrigin, LedgerName, Origin};
use quorate_core::position::Micros;
use quorate_core::seal::{self, Change};
use quorate_core::system::access::{ANONYMOUS, CLUSTER, Grant, OPERATOR, Right};
use quorate_core::system::hardening::{
    AdminKey, AdminMeta, HardeningError, HardeningRecord, SystemView, writes_subject,
};
use quorate_core::system::login::IssuerRecord;

use super::holders::{Holder, Registrations};
use super::logins::{Login, Logins};
use crate::authored::AuthoredTransaction;

/// The part of the system records that decides who must sign what.
#[derive(Debug, PartialEq)]
pub(super) struct Powers {
    origin: ClusterOrigin,
    hardening: HardeningRecord,
    has_access_control: bool,
    administrators: BTreeMap<Hash, Holder>,
    /// The principals in the rules of each enabled issuer.
    issuers: BTreeMap<String, BTreeSet<String>>,
    /// The principals with a credential that is declared unsigned, and when the last of those expires.
    unsigned: BTreeMap<String, u64>,
}

/// A transaction, and the histories that all states share.
pub(super) struct Case<'a> {
    pub(super) ledger: &'a LedgerName,
    pub(super) transaction: &'a AuthoredTransaction<'a>,
    pub(super) registrations: &'a Registrations,
    pub(super) logins: &'a Logins,
}

impl Powers {
    /// Returns `None` if the cluster is not hardened.
    pub(super) fn of(view: &SystemView<'_>, has_access_control: bool) -> Option<Self> {
        let hardening = view.hardening?;
        // Expiry is checked later, at the time of each transaction.
        let administrator = |key: Hash| match view.administrator(&key, Micros::default()).ok()? {
            OPERATOR => Some((key, Holder::operator())),
            _ => Some((key, Holder::registered(view, &key)?)),
        };
        let keys = hardening.keys.iter().map(AdminKey::id).chain([hardening.recovery_key_id()]);
        let principals =
            |issuer: &IssuerRecord| issuer.rules.iter().map(|rule| rule.principal.clone()).collect();
        let issuers: BTreeMap<_, BTreeSet<_>> =
            view.issuers.iter().map(|(name, issuer)| (name.clone(), principals(issuer))).collect();

        let of_issuers = hardening.unsigned_issuers.iter().filter_map(|name| issuers.get(name)).flatten();
        let mut unsigned: BTreeMap<_, _> = of_issuers.map(|name| (name.clone(), u64::MAX)).collect();
        let unsigned_keys = hardening.unsigned_keys.iter().filter_map(|key| Hash::try_from(&**key).ok());
        for holder in unsigned_keys.filter_map(|key| Holder::registered(view, &key)) {
            let expires_at = unsigned.entry(holder.principal).or_default();
            *expires_at = holder.expires_at.max(*expires_at);
        }
        Some(Self {
            origin: view.origin.clone(),
            hardening: hardening.clone(),
            has_access_control,
            administrators: keys.filter_map(administrator).collect(),
            issuers,
            unsigned,
        })
    }

    /// Returns whether the transaction is signed.
    pub(super) fn check(&self, case: &Case<'_>, roots: &mut RootVerifier) -> Result<bool, Violation> {
        let Case { ledger, transaction, .. } = *case;
        if ledger.is_system() && !case.erases() {
            check_audit_record(transaction)?;
            return Ok(false);
        }
        let meta = self.hardening.signed_writes.then(|| SignedMeta::read(transaction.meta)).transpose()?;
        let batch = meta.as_ref().and_then(|meta| meta.batch.as_ref());
        let key = verify_signature(&self.origin.ledger(ledger), transaction, batch, roots)?;
        match key {
            Some(key) => self.check_signed(case, key)?,
            None => self.check_unsigned(case)?,
        }
        if let Some(SignedMeta { unsigned, .. }) = meta {
            if key.is_none() {
                self.check_declared(transaction, unsigned)?;
            }
            // An erasure from the audit trail needs an administrator key, so replicas disregard its declaration.
            self.check_roles(case, key.is_some() && (!unsigned || ledger.is_system()))?;
        }
        Ok(key.is_some())
    }

    /// Checks that the key is the author's, and that the author has the roles which count even without access control.
    fn check_signed(&self, case: &Case<'_>, key: Hash) -> Result<(), Violation> {
        let Case { ledger, transaction, .. } = *case;
        // Without signed writes, a signed ledger accepts only signing keys and administrator keys.
        let is_restricted = !self.hardening.signed_writes
            && self.hardening.requires_signatures(ledger)
            && transaction.signer.is_none();
        let administrator = self.administrators.get(&key);
        // A key of `operator` has no second holder, even if it is also registered or has a login.
        if case.erases() || is_restricted || administrator.is_some_and(|it| it.principal == OPERATOR) {
            administrator.ok_or(HardeningError::NotListed { key })?.check_author(key, transaction)?;
        } else if !self.has_login(case, &key) {
            self.check_registered(case, key)?;
        }
        for erasure in transaction.operations.iter().filter(|operation| operation.kind == OpKind::Erase) {
            let allows = |grant: &Grant| {
                grant.allows(Right::Erase, ledger) && erasure.key.starts_with(&grant.key_prefix)
            };
            case.require(allows, || "this erasure".to_owned())?;
        }
        for key in case.protected_keys() {
            case.require(
                |grant| seal::may_replace(std::slice::from_ref(grant), ledger, key),
                || changing(key),
            )?;
        }
        Ok(())
    }

    fn has_login(&self, case: &Case<'_>, key: &Hash) -> bool {
        let (author, time) = (&case.transaction.author, case.transaction.time());
        let is_authors = |login: &Login| {
            self.origin.has_id(&login.cluster)
                && login.principals.contains(author)
                && self.issuers.get(&login.issuer).is_some_and(|principals| principals.contains(author))
        };
        self.hardening.signed_writes
            && case.registrations.allows_login(key, time)
            && case.logins.of(key, time).any(is_authors)
    }

    fn check_registered(&self, case: &Case<'_>, key: Hash) -> Result<(), Violation> {
        let mut violation = None;
        for holder in case.registrations.holders(&key, case.transaction.time()) {
            match holder.check_author(key, case.transaction) {
                Ok(()) => return Ok(()),
                Err(error) => violation = Some(error.into()),
            }
        }
        Err(violation.unwrap_or_else(|| match self.hardening.signed_writes {
            true => Violation::NotAuthors { key, author: case.transaction.shown_author() },
            false => Violation::Unregistered(key),
        }))
    }

    /// Checks that the transaction has none of the writes that need a signature whoever their author is.
    fn check_unsigned(&self, case: &Case<'_>) -> Result<(), Violation> {
        if case.erases() {
            return Err(HardeningError::SignatureRequired { action: "an erasure".to_owned() }.into());
        }
        if self.hardening.requires_signatures(case.ledger) {
            return Err(HardeningError::SignedLedger { ledger: case.ledger.to_string() }.into());
        }
        case.protected_keys().next().map_or(Ok(()), |key| Err(Violation::Unsigned(changing(key))))
    }

    /// Checks that the author may write without a signature. The log does not show which of its credentials it used.
    fn check_declared(
        &self,
        transaction: &AuthoredTransaction<'_>,
        is_flagged: bool,
    ) -> Result<(), Violation> {
        if transaction.author == ANONYMOUS {
            return Ok(());
        }
        if self.unsigned.get(&transaction.author).is_none_or(|expires_at| transaction.time() >= *expires_at) {
            return Err(Violation::Undeclared(transaction.shown_author()));
        }
        if is_flagged { Ok(()) } else { Err(Violation::Concealed(transaction.shown_author())) }
    }

    /// Checks the author's rights to write and to lift, and the stamp, which no signature covers.
    fn check_roles(&self, case: &Case<'_>, is_proven: bool) -> Result<(), Violation> {
        let Case { ledger, transaction, registrations, .. } = *case;
        let stamp = transaction.stamp.ok_or(Violation::Unstamped)?;
        if !self.has_access_control {
            return Ok(());
        }
        for write in transaction.operations.iter().filter(|operation| operation.kind != OpKind::Erase) {
            let allows = |grant: &Grant| {
                grant.allows(Right::Write, ledger) && seal::prefix_covers(&grant.key_prefix, &write.key)
            };
            case.require(allows, || changing(&write.key))?;
        }
        for key in case.protected_keys() {
            case.require(|grant| grant.allows(Right::Lift, ledger), || changing(key))?;
        }
        match stamp {
            Stamp::Ordinary => Ok(()),
            Stamp::Approver if !is_proven => {
                Err(Violation::Stamp("an unsigned credential confers no trust".to_owned()))
            }
            Stamp::Approver
                if registrations.grants(transaction, |grant| grant.allows(Right::Approve, ledger)) =>
            {
                Ok(())
            }
            Stamp::Approver => {
                Err(Violation::Stamp(format!("{} could not approve", transaction.shown_author())))
            }
        }
    }
}

impl Case<'_> {
    fn erases(&self) -> bool {
        self.transaction.operations.iter().any(|operation| operation.kind == OpKind::Erase)
    }

    /// The keys whose writes need a signature whatever the state is. The log does not show attributes, so an auditor cannot tell
    /// whether a put to a sealed key is an amendment.
    fn protected_keys(&self) -> impl Iterator<Item = &[u8]> {
        let needs_signature = |operation: &&Operation| {
            let change = match operation.kind {
                OpKind::Put if operation.expires_at.is_none() => Change::Replace,
                OpKind::Put | OpKind::Delete => Change::Remove,
                OpKind::Erase => return false,
            };
            !self.ledger.is_system() && change.needs_signature(&operation.key, false)
        };
        self.transaction.operations.iter().filter(needs_signature).map(|operation| &operation.key[..])
    }

    fn require(
        &self,
        allows: impl Fn(&Grant) -> bool,
        action: impl FnOnce() -> String,
    ) -> Result<(), HardeningError> {
        if self.registrations.grants(self.transaction, allows) {
            return Ok(());
        }
        Err(HardeningError::NotGranted { principal: self.transaction.shown_author(), action: action() })
    }
}

fn changing(key: &[u8]) -> String {
    format!("changing key \"{}\"", key.escape_ascii())
}

/// Nodes add records to the audit trail, but cannot delete them or make them expire.
fn check_audit_record(transaction: &AuthoredTransaction<'_>) -> Result<(), HardeningError> {
    let adds = |operation: &Operation| operation.kind == OpKind::Put && operation.expires_at.is_none();
    if transaction.author == CLUSTER && transaction.operations.iter().all(adds) {
        return Ok(());
    }
    let principal = transaction.shown_author();
    Err(HardeningError::NotGranted { principal, action: "changing the audit trail".to_owned() })
}

/// Returns the key that signed a transaction for this ledger. `batch` is the signature of a batch, if the cluster accepts those.
fn verify_signature(
    origin: &Origin,
    transaction: &AuthoredTransaction<'_>,
    batch: Option<&BatchSignature>,
    roots: &mut RootVerifier,
) -> Result<Option<Hash>, Violation> {
    let malformed = SignatureError::Malformed;
    let single = AdminMeta::decode(transaction.meta).map_err(|_| malformed("meta"))?;
    let writes = || transaction.operations.iter().map(WriteDigest::of).collect::<Vec<_>>();
    let not_after = transaction.leaf.not_after;
    match (single.signature, batch, &transaction.signer) {
        (None, None, signer) => Ok(signer.as_ref().map(Signer::key_id)),
        (Some(signature), None, _) => {
            let request = Hash::try_from(&*single.request).map_err(|_| malformed("request"))?;
            Ok(Some(signature.verify(origin, &writes_subject(&request, not_after, &writes()))?))
        }
        (None, Some(batch), None) => {
            if batch.origin != origin.as_str() {
                return Err(HardeningError::OtherOrigin.into());
            }
            if *batch.writes != *WriteDigest::concat(&writes()) {
                return Err(SignatureError::OtherWrites.into());
            }
            Ok(Some(batch.verify(origin, not_after, roots)?))
        }
        // Readers could disagree about which key signed.
        (_, Some(_), _) => Err(malformed("meta").into()),
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum Violation {
    #[error("the hardened cluster committed a transaction that it must refuse ({0})")]
    Rule(#[from] HardeningError),
    #[error(transparent)]
    Signature(#[from] SignatureError),
    #[error("the hardened cluster committed it without a signature, which {0} requires")]
    Unsigned(String),
    #[error("it is not signed, and {0} had no credential that was declared unsigned")]
    Undeclared(String),
    #[error("it is not signed, but its metadata does not say so, and gates would count it as a write by {0}")]
    Concealed(String),
    #[error("it is signed with key {0}, which was not a valid registered key at that time")]
    Unregistered(Hash),
    #[error(
        "it is signed with key {key}, which was neither a valid key nor a login of {author} at that time"
    )]
    NotAuthors { key: Hash, author: String },
    #[error("it has no stamp, so readers would let it lift a refusal")]
    Unstamped,
    #[error("it has the stamp of an approver, but {0}")]
    Stamp(String),
    #[error("the system record {0} is withheld, deleted or malformed")]
    Record(String),
    #[error("it claims to begin a restored cluster, but {0} has not ended")]
    FalseRestore(ClusterOrigin),
}
