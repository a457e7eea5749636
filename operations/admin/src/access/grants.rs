//! Grants roles, and revokes roles and keys.

use quorate_client::{Access, AccessChange, Bytes, Client, Credential, Grant, Hash, Principal};
use quorate_core::system::access::ANONYMOUS;

use super::credentials::{all_keys, credential, without_keys};
use super::derived::{is_within, remaining};
use super::error::{AccessError, MIN_KEY_ID_DIGITS};
use super::issuers::without_rules;
use super::retry::change;
use super::trails::with_derived;

/// What [`revoke`] takes from a principal.
#[derive(Debug, Clone)]
pub enum Revocation {
    /// One role.
    Role {
        /// The role and its ledger, as they were granted. The name of a trail stands for all of its ledgers.
        grant: Grant,
        /// Whether to revoke it for every key prefix, and not only for that of `grant`.
        any_prefix: bool,
    },
    /// The only key whose hexadecimal ID starts with these digits.
    Key(String),
    /// A public key (DER) of the principal, which need not be registered: a CA may have issued its certificate.
    PublicKey(Vec<u8>),
    /// All roles, keys, logins and issuer rules.
    All,
}

/// Grants a role to a principal, which is created if it does not exist. A role on a trail is granted on all of its ledgers.
pub async fn grant(client: &Client, name: &str, grant: &Grant) -> Result<Access, AccessError> {
    let grants = with_derived(client, grant).await?;
    change(client, |now| Ok(with_grants(now, name, &grants))).await
}

/// Revokes roles or keys. An unknown principal, role or key is an error, so that a typo does not leave access in place.
pub async fn revoke(client: &Client, name: &str, what: &Revocation) -> Result<Access, AccessError> {
    let known = client.list_access().await?;
    let exists = known.principals.iter().any(|principal| principal.name == name)
        || all_keys(&known).any(|key| key.principal == name)
        || !without_rules(&known, |_, rule| rule.principal == name).is_empty();
    if !exists {
        return Err(AccessError::UnknownPrincipal(name.to_owned()));
    }
    match what {
        Revocation::Role { grant, any_prefix } => {
            let matches = |own: &Grant| {
                let same_prefix = *any_prefix || own.key_prefix == grant.key_prefix;
                let same_place = own.ledger == grant.ledger || is_within(&grant.ledger, &own.ledger);
                own.role == grant.role && same_place && same_prefix
            };
            if !grants_of(&known, name).iter().any(matches) {
                return Err(AccessError::UnknownGrant(name.to_owned()));
            }
            change(client, |now| Ok(without_grants(now, name, matches))).await
        }
        Revocation::Key(id) => {
            let key = key_with(&known, name, id)?;
            change(client, |now| Ok(without_keys(now, |own| own.id == key.id))).await
        }
        Revocation::PublicKey(public_key) => {
            change(client, |now| without_public_key(now, name, public_key)).await
        }
        Revocation::All => {
            change(client, |now| {
                let AccessChange { principals, .. } = without_grants(now, name, |_| true);
                let issuers = without_rules(now, |_, rule| rule.principal == name);
                Ok(AccessChange { principals, issuers, ..without_keys(now, |own| own.principal == name) })
            })
            .await
        }
    }
}

/// Revokes the operator certificates that have this key, without changing the cluster's CA.
pub async fn revoke_operator_key(client: &Client, key: Hash) -> Result<Access, AccessError> {
    let id = Bytes::copy_from_slice(key.as_bytes());
    change(client, |now| {
        if let Some(key) = now.credentials.iter().find(|key| key.id == id) {
            return Err(AccessError::KeyInUse { owner: key.principal.clone() });
        }
        let revoked_keys = (!now.revoked_keys.contains(&id)).then(|| id.clone()).into_iter().collect();
        Ok(AccessChange { revoked_keys, ..AccessChange::default() })
    })
    .await
}

/// Whether the principal has an unrevoked key or a login rule, or needs neither.
pub fn can_authenticate(now: &Access, name: &str) -> bool {
    let has_key = now.credentials.iter().any(|key| key.principal == name && !key.revoked);
    let mut rules = now.issuers.iter().flat_map(|issuer| &issuer.rules);
    let has_tokens = rules.any(|rule| rule.principal == name);
    name == ANONYMOUS || has_key || has_tokens
}

/// What a principal is granted now; nothing if it does not exist.
pub fn grants_of<'a>(access: &'a Access, name: &str) -> &'a [Grant] {
    let found = access.principals.iter().find(|principal| principal.name == name);
    found.map_or(&[], |principal| &principal.grants)
}

/// Replaces the grants of a principal, unless somebody else does so first.
fn replace_grants(access: &Access, name: &str, grants: Vec<Grant>) -> AccessChange {
    let found = access.principals.iter().find(|principal| principal.name == name);
    let revision = found.and_then(|principal| principal.revision).unwrap_or(0);
    let principal = Principal { name: name.to_owned(), grants, revision: Some(revision) };
    AccessChange { principals: vec![principal], ..AccessChange::default() }
}

/// What has to be written so that a principal has these grants; nothing if it has them.
pub(super) fn with_grants(now: &Access, name: &str, wanted: &[Grant]) -> AccessChange {
    let grants = grants_of(now, name);
    let added: Vec<Grant> = wanted.iter().filter(|grant| !grants.contains(grant)).cloned().collect();
    if added.is_empty() {
        AccessChange::default()
    } else {
        replace_grants(now, name, [grants, &added].concat())
    }
}

fn without_grants(now: &Access, name: &str, is_gone: impl Fn(&Grant) -> bool) -> AccessChange {
    let grants = grants_of(now, name);
    let kept = remaining(grants, is_gone);
    if kept.len() == grants.len() { AccessChange::default() } else { replace_grants(now, name, kept) }
}

fn without_public_key(now: &Access, name: &str, public_key: &[u8]) -> Result<AccessChange, AccessError> {
    let key = credential(name, public_key.to_vec());
    let mut known = all_keys(now).filter(|known| known.id == key.id).peekable();
    match known.peek().copied() {
        None => Ok(AccessChange {
            credentials: vec![Credential { revoked: true, ..key }],
            ..AccessChange::default()
        }),
        Some(_) if known.any(|known| known.principal == name) => {
            Ok(without_keys(now, |known| known.id == key.id))
        }
        Some(other) => Err(AccessError::KeyInUse { owner: other.principal.clone() }),
    }
}

/// The key of a principal whose id begins with these digits.
fn key_with<'a>(access: &'a Access, name: &str, id: &str) -> Result<&'a Credential, AccessError> {
    let begins = |key: &&Credential| hex::encode(&key.id).starts_with(&id.to_ascii_lowercase());
    let mut found = all_keys(access).filter(|key| key.principal == name).filter(begins);
    match (found.next(), found.next()) {
        (Some(key), None) if id.len() >= MIN_KEY_ID_DIGITS => Ok(key),
        (None, _) => Err(AccessError::UnknownKey { principal: name.to_owned(), id: id.to_owned() }),
        _ => Err(AccessError::AmbiguousKey(id.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::Bytes;

    use super::*;

    fn grant(role: &str, ledger: &str) -> Grant {
        Grant { role: role.into(), ledger: ledger.into(), key_prefix: Bytes::new() }
    }

    fn access() -> Access {
        let ci = Principal {
            name: "ci".into(),
            grants: vec![grant("writer", "a"), grant("reader", "b")],
            revision: Some(3),
        };
        let key = |id: [u8; 4], revoked| Credential {
            id: Bytes::copy_from_slice(&id),
            principal: "ci".into(),
            revoked,
            ..Credential::default()
        };
        let credentials = vec![key([1, 2, 3, 4], false), key([1, 2, 3, 5], false), key([9, 9, 9, 9], true)];
        Access { principals: vec![ci], credentials, ..Access::default() }
    }

    #[test]
    fn a_change_names_the_state_that_it_was_decided_on() {
        let change = with_grants(&access(), "ci", &[grant("reader", "c")]);
        assert_eq!((change.principals[0].revision, change.principals[0].grants.len()), (Some(3), 3));
        assert_eq!(with_grants(&access(), "ci", &[grant("reader", "b")]), AccessChange::default());
        assert_eq!(with_grants(&access(), "new", &[grant("reader", "b")]).principals[0].revision, Some(0));
        let change = without_grants(&access(), "ci", |own| own.role == "writer");
        assert_eq!(change.principals[0].grants, [grant("reader", "b")]);
        assert_eq!(without_grants(&access(), "ci", |_| false), AccessChange::default());
    }

    #[test]
    fn a_key_is_revoked_once_and_only_if_it_is_clear_which() {
        let (all, access) = (without_keys(&access(), |_| true), access());
        assert_eq!(all.credentials.len(), 2, "one was revoked before");
        assert!(all.credentials.iter().all(|key| key.revoked));
        assert_eq!(key_with(&access, "ci", "01020305").unwrap().id[..], [1, 2, 3, 5]);
        for (name, id) in [("ci", "010203"), ("ci", "09090909ff"), ("other", "01020305")] {
            assert!(key_with(&access, name, id).is_err(), "{name} {id}");
        }
    }
}
