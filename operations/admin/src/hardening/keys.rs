//! Which keys can be administrator keys.

use std::collections::BTreeSet;

use quorate_client::{Hash, Micros};
use quorate_core::system::access::{CredentialRecord, OPERATOR};
use quorate_core::system::hardening::{AdminKey, AdminPublicKey, SystemView, is_administrative};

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
