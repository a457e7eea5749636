//! Registers public keys.

use quorate_client::{Access, AccessChange, Client, Credential, Grant, Micros};

use super::credentials::all_keys;
use super::error::AccessError;
use super::grants::{can_authenticate, grants_of, with_grants};
use super::retry::change;
use super::trails::with_derived;

/// Whether the cluster accepts a registered key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyState {
    /// The key is accepted.
    Valid,
    /// The key has reached its expiry time.
    Expired,
    /// An administrator revoked the key.
    Revoked,
}

impl KeyState {
    /// The state of a key at the time `now`.
    pub fn of(key: &Credential, now: Micros) -> Self {
        match key.expires_at {
            _ if key.revoked => Self::Revoked,
            at if at != 0 && at <= now.get() => Self::Expired,
            _ => Self::Valid,
        }
    }
}

/// Registers a key. With `first_grant`, its principal must be new, and gets that role in the same transaction. Otherwise
/// the principal must already have a role.
pub async fn add_key(
    client: &Client,
    credential: &Credential,
    first_grant: Option<&Grant>,
) -> Result<Access, AccessError> {
    let name = &credential.principal;
    let grants = match first_grant {
        Some(grant) => with_derived(client, grant).await?,
        None => Vec::new(),
    };
    change(client, |now| {
        if now.credentials.contains(credential) {
            return Ok(AccessChange::default());
        }
        if now.revoked_keys.contains(&credential.id)
            || all_keys(now).any(|key| key.id == credential.id && key.revoked)
        {
            return Err(AccessError::RevokedKey(hex::encode(&credential.id)));
        }
        refuse_other_owner(&now.credentials, credential)?;
        let change = match first_grant {
            Some(_) if !grants_of(now, name).is_empty() => {
                return Err(AccessError::PrincipalExists(name.clone()));
            }
            Some(_) if has_previous_owner(now, name) => return Err(AccessError::PreviousOwner(name.clone())),
            Some(_) => with_grants(now, name, &grants),
            None if grants_of(now, name).is_empty() => return Err(AccessError::NoGrants(name.clone())),
            None => AccessChange::default(),
        };
        Ok(AccessChange { credentials: vec![credential.clone()], ..change })
    })
    .await
}

/// Whether a principal once had roles, and someone can still authenticate as it, or could after an issuer is enabled.
fn has_previous_owner(now: &Access, name: &str) -> bool {
    let mut disabled_rules = now.disabled_issuers.iter().flat_map(|issuer| &issuer.rules);
    now.principals.iter().any(|principal| principal.name == name)
        && (can_authenticate(now, name) || disabled_rules.any(|rule| rule.principal == name))
}

/// A key belongs to one principal. Registering it again for the same one changes when it expires.
fn refuse_other_owner(known: &[Credential], new: &Credential) -> Result<(), AccessError> {
    match known.iter().find(|key| key.id == new.id && key.principal != new.principal) {
        Some(key) => Err(AccessError::KeyInUse { owner: key.principal.clone() }),
        None => Ok(()),
    }
}

/// Whether the cluster rejects unsigned writes of a principal.
pub fn must_sign(access: &Access, name: &str) -> bool {
    let is_own = |key: &&Credential| key.principal == name && !key.revoked && key.issuer.is_empty();
    let mut keys = access.credentials.iter().filter(is_own).peekable();
    match keys.peek() {
        Some(_) => keys.any(|key| key.signs),
        None => access.inherited_credentials.iter().filter(is_own).any(|key| key.signs),
    }
}

/// Whether a principal's next key is a signing key unless the administrator says otherwise.
///
/// That includes a principal whose keys are all revoked, because a stolen key is revoked before it is replaced.
pub(super) fn next_key_signs(access: &Access, name: &str) -> bool {
    let has_key =
        access.credentials.iter().any(|key| key.principal == name && !key.revoked && key.issuer.is_empty());
    must_sign(access, name) || (!has_key && all_keys(access).any(|key| key.principal == name && key.signs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_one_owner() {
        let key = |principal: &str| Credential { principal: principal.into(), ..Credential::default() };
        assert!(refuse_other_owner(&[key("a")], &key("a")).is_ok());
        assert!(refuse_other_owner(&[key("a")], &key("b")).unwrap_err().to_string().contains("belongs to a"));
    }
}
