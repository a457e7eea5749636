//! Validates the documents of `_system` that define access control.

use quorate_core::{
    access::{
        CredentialRecord, PrincipalRecord, RevocationRecord, credential_key, principal_key, revocation_key,
    },
    hash::Hash,
    login::{IssuerRecord, LoginError, LoginRecord, TokenId, issuer_key},
};

use super::{DocumentWrite, NotCommitted, SystemChange, SystemRules};
use crate::features::SINGLE_SIGN_ON;

pub(super) fn principal(write: &DocumentWrite<'_>) -> Result<SystemChange, NotCommitted> {
    let record: PrincipalRecord = write.document()?;
    record.validate().map_err(|error| write.invalid(error))?;
    if write.key != principal_key(&record.name) {
        return Err(write.invalid(format!("name is {:?}, which is not in the key", record.name)));
    }
    Ok(SystemChange::Principal(record))
}

pub(super) fn credential(
    write: &DocumentWrite<'_>,
    rules: &SystemRules<'_>,
) -> Result<SystemChange, NotCommitted> {
    let record: CredentialRecord = write.document()?;
    record.validate(write.cluster(rules)?).map_err(|error| write.invalid(error))?;
    if write.key != credential_key(&record.id()) {
        return Err(write.invalid(format!("the key names another public key than this one, {}", record.id())));
    }
    Ok(SystemChange::Credential(record))
}

pub(super) fn revocation(write: &DocumentWrite<'_>) -> Result<SystemChange, NotCommitted> {
    let record: RevocationRecord = write.document()?;
    let id = Hash::try_from(&*record.key_id).ok().filter(|id| write.key == revocation_key(id));
    id.map(SystemChange::Revocation).ok_or_else(|| write.invalid("key_id is not the ID in the key"))
}

pub(super) fn issuer(
    write: &DocumentWrite<'_>,
    rules: &SystemRules<'_>,
) -> Result<SystemChange, NotCommitted> {
    let record: IssuerRecord = write.document()?;
    record.validate(write.cluster(rules)?).map_err(|problem| write.invalid(problem))?;
    if write.key != issuer_key(&record.name) {
        return Err(write.invalid(format!("name is {:?}, which is not in the key", record.name)));
    }
    let is_same = |other: &&IssuerRecord| other.url == record.url && other.name != record.name;
    match rules.cluster.access.issuers().values().find(is_same) {
        Some(other) if record.is_enabled() && !record.is_ca() && !record.shares_url => {
            Err(write.invalid(format!("url: it is that of the issuer {} already", other.name)))
        }
        _ => Ok(SystemChange::Issuer(record)),
    }
}

pub(super) fn login(
    write: &DocumentWrite<'_>,
    rules: &SystemRules<'_>,
) -> Result<SystemChange, NotCommitted> {
    let token = TokenId::of_key(write.key).ok_or_else(|| write.wrong("key", "it names no token"))?;
    let record: LoginRecord = write.document()?;
    // Older releases reject the announcement of a long-lived token, and every replica must reach the same outcome.
    let may_be_long_lived = record.is_announcement() && rules.cluster.features >= SINGLE_SIGN_ON;
    match record.validate(write.cluster(rules)?, &token, rules.time) {
        Err(LoginError::TokenLifetime) if may_be_long_lived && token.expires_at() > rules.time => {}
        validated => validated.map_err(|problem| write.invalid(problem))?,
    }
    if write.exists && record.is_announcement() {
        return Err(write.wrong("key", "this token was announced already: the first key counts"));
    }
    Ok(SystemChange::Login(token, record))
}
