//! Which keys can be administrator keys, and which credentials can or must be declared unsigned.

use std::collections::BTreeSet;

use quorate_client::{Bytes, Hash, Micros};
use quorate_core::key::can_sign;
use quorate_core::system::access::{ACCESS_KEY, ANONYMOUS, AccessRecord, CredentialRecord, OPERATOR, Right};
use quorate_core::system::hardening::{
    AdminKey, AdminPublicKey, HardeningRecord, SystemRecords, SystemView, is_administrative,
};

use super::error::HardenError;
use crate::access::{AccessError, ClientKey, MIN_KEY_ID_DIGITS};

/// How an administrator names a key.
#[derive(Debug, Clone)]
pub enum KeyReference {
    /// The hexadecimal ID of a registered or listed key, or a unique prefix of it.
    Id(String),
    /// A certificate or public key. The cluster does not know operator certificates, so a new one must be given in this form.
    Certificate(ClientKey),
}

impl KeyReference {
    pub(super) fn id(&self, view: SystemView<'_>) -> Result<Hash, HardenError> {
        let digits = match self {
            Self::Certificate(key) => return Ok(key.id()),
            Self::Id(digits) => digits.to_ascii_lowercase(),
        };
        let listed = listed_keys(view).iter().map(AdminKey::id);
        let recovery = view.hardening.map(|hardening| hardening.recovery_key_id());
        let known = view.credentials.keys().copied().chain(listed).chain(recovery);
        let mut found: BTreeSet<Hash> = known.filter(|id| id.to_string().starts_with(&digits)).collect();
        match found.pop_first() {
            Some(id) if found.is_empty() && digits.len() >= MIN_KEY_ID_DIGITS => Ok(id),
            Some(_) => Err(AccessError::AmbiguousKey(digits).into()),
            None => Err(HardenError::UnknownKey(digits)),
        }
    }

    /// The entry that would list this key.
    fn admin_key(&self, view: SystemView<'_>, now: Micros) -> Result<AdminKey, HardenError> {
        let id = self.id(view)?;
        let ineligible = |problem: &str| HardenError::Ineligible { key: id, problem: problem.to_owned() };
        let listed_operator =
            listed_keys(view).iter().find(|key| key.id() == id && key.principal == OPERATOR);
        let key = match (self, listed_operator, view.credentials.get(&id)) {
            _ if view.is_revoked(&id) => return Err(ineligible("it was revoked")),
            (Self::Certificate(key), _, _) if key.is_operator_of(view.origin) => {
                AdminKey::operator(key.public_key.clone())
            }
            (_, Some(listed), _) => listed.clone(),
            (_, _, None) => {
                return Err(ineligible(
                    "it is neither registered nor that of an operator certificate of this cluster",
                ));
            }
            (_, _, Some(key)) if has_expired(key, now) => return Err(ineligible("it has expired")),
            (_, _, Some(key)) if is_administrative(view.grants(&key.principal)) => entry(key),
            (_, _, Some(key)) => {
                return Err(ineligible(&format!("{} has no administrative role", key.principal)));
            }
        };
        AdminPublicKey::parse(&key.public_key).map_err(|error| ineligible(&error.to_string()))?;
        Ok(key)
    }
}

/// Appends the named keys that are not in `keys` yet.
pub(super) fn extended(
    mut keys: Vec<AdminKey>,
    named: &[KeyReference],
    view: SystemView<'_>,
    now: Micros,
) -> Result<Vec<AdminKey>, HardenError> {
    for reference in named {
        let key = reference.admin_key(view, now)?;
        if !keys.contains(&key) {
            keys.push(key);
        }
    }
    Ok(keys)
}

/// The registered keys that are neither revoked nor expired.
pub(super) fn valid_keys(view: SystemView<'_>, now: Micros) -> impl Iterator<Item = &CredentialRecord> {
    view.credentials.values().filter(move |key| !view.is_revoked(&key.id()) && !has_expired(key, now))
}

/// The valid keys of administrative principals that are not in `listed`.
pub(crate) fn unlisted_keys(view: SystemView<'_>, listed: &[AdminKey], now: Micros) -> Vec<AdminKey> {
    valid_keys(view, now)
        .filter(|key| is_administrative(view.grants(&key.principal)))
        .filter(|key| listed.iter().all(|listed| listed.public_key != key.public_key))
        .map(entry)
        .collect()
}

fn listed_keys(view: SystemView<'_>) -> &[AdminKey] {
    view.hardening.map_or(&[], |hardening| &hardening.keys)
}

fn has_expired(key: &CredentialRecord, now: Micros) -> bool {
    key.expires_at != 0 && key.expires_at <= now.get()
}

fn entry(key: &CredentialRecord) -> AdminKey {
    AdminKey { public_key: key.public_key.clone(), principal: key.principal.clone() }
}

/// The keys and issuers that an administrator names in a declaration.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    /// Registered keys.
    pub keys: Vec<KeyReference>,
    /// The names of issuers.
    pub issuers: Vec<String>,
}

impl Credentials {
    pub(super) fn declare(
        &self,
        view: SystemView<'_>,
        record: &mut HardeningRecord,
    ) -> Result<(), HardenError> {
        let signers = signers(view);
        for reference in &self.keys {
            let id = reference.id(view)?;
            let refused = |problem: String| Err(HardenError::CannotBeUnsigned { key: id, problem });
            match view.credentials.get(&id) {
                _ if view.is_revoked(&id) => return refused("it was revoked".to_owned()),
                None => return refused("it is not registered to a principal".to_owned()),
                Some(CredentialRecord { principal, .. }) if signers.contains(principal.as_str()) => {
                    return refused(format!("{principal} writes only with a signing key"));
                }
                Some(_) if record.is_unsigned_key(&id) => {}
                Some(_) => record.unsigned_keys.push(Bytes::copy_from_slice(id.as_bytes())),
            }
        }
        for name in &self.issuers {
            check_issuer(view, name)?;
            if !record.is_unsigned_issuer(name) {
                record.unsigned_issuers.push(name.clone());
            }
        }
        Ok(())
    }

    pub(super) fn withdraw(
        &self,
        view: SystemView<'_>,
        record: &mut HardeningRecord,
    ) -> Result<(), HardenError> {
        for reference in &self.keys {
            let id = reference.id(view)?;
            record.unsigned_keys.retain(|declared| **declared != *id.as_bytes());
        }
        for name in &self.issuers {
            if !record.is_unsigned_issuer(name) {
                check_issuer(view, name)?;
            }
            record.unsigned_issuers.retain(|declared| declared != name);
        }
        Ok(())
    }
}

fn check_issuer(view: SystemView<'_>, name: &str) -> Result<(), HardenError> {
    let exists = view.issuers.contains_key(name) || view.disabled_issuers.contains_key(name);
    exists.then_some(()).ok_or_else(|| AccessError::UnknownIssuer(name.to_owned()).into())
}

/// The principals that have a signing key. They keep its rules, so no declaration applies to them.
fn signers(view: SystemView<'_>) -> BTreeSet<&str> {
    view.credentials
        .values()
        .filter(|key| key.demands_signatures())
        .map(|key| key.principal.as_str())
        .collect()
}

/// Whether a principal may write to some ledger.
pub(crate) fn may_write(records: &SystemRecords, principal: &str) -> bool {
    let view = records.view();
    let mut grants = view.grants(principal).iter().chain(view.grants(ANONYMOUS));
    grants.any(|grant| grant.role().allows(Right::Write))
        || !records.record::<AccessRecord>(ACCESS_KEY).is_ok_and(|access| access.closed)
}

/// The valid keys that may write without a signature until the cluster has signed writes.
pub(super) fn writing_keys(records: &SystemRecords, now: Micros) -> Vec<&CredentialRecord> {
    let signers = signers(records.view());
    valid_keys(records.view(), now)
        .filter(|key| !signers.contains(key.principal.as_str()) && may_write(records, &key.principal))
        .collect()
}

/// The valid keys that may write, and whose signatures replicas cannot verify, such as RSA and P-384 keys.
pub fn keys_that_cannot_sign(records: &SystemRecords, now: Micros) -> Vec<&CredentialRecord> {
    writing_keys(records, now).into_iter().filter(|key| !can_sign(&key.public_key)).collect()
}
