//! The access control configuration in its wire format.
//!
//! The rules of an issuer that a stranger's token could match are found here, and new ones are refused.
//! A stored rule is never refused, so that it cannot prevent another change to its issuer, such as the removal of a rule.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::{
    hash::Hash,
    system::{
        access::{CredentialRecord, Grant, PrincipalRecord, principal_key},
        hardening::SystemView,
        login::{ClaimPattern, IssuerRecord, LoginRule, is_public_provider, issuer_key, names_owner},
    },
};

use super::access_change::InvalidChange;
use crate::v1;

/// Lists the principals, keys and issuers of a cluster. `revision` gives the latest revision of a system record.
///
/// # Errors
/// The error of `revision`.
pub fn list_access<E>(
    view: SystemView<'_>,
    closed: bool,
    logins: impl Iterator<Item = v1::Credential>,
    revision: impl Fn(&[u8]) -> Result<Option<u64>, E>,
) -> Result<v1::ListAccessResponse, E> {
    let principal = |record: &PrincipalRecord| {
        Ok(v1::Principal {
            name: record.name.clone(),
            grants: record.grants.iter().map(shown_grant).collect(),
            revision: revision(&principal_key(&record.name))?,
        })
    };
    let issuer = |record: &IssuerRecord| Ok(shown_issuer(record, revision(&issuer_key(&record.name))?));
    let credentials = view.credentials.values().map(shown_credential).chain(logins).map(|key| {
        let revoked = Hash::try_from(&*key.id).is_ok_and(|id| view.is_revoked(&id));
        v1::Credential { revoked, ..key }
    });
    Ok(v1::ListAccessResponse {
        closed,
        principals: view.principals.values().map(principal).collect::<Result<_, E>>()?,
        credentials: credentials.collect(),
        issuers: view.issuers.values().map(issuer).collect::<Result<_, E>>()?,
        unnamed: Vec::new(),
        inherited_credentials: view.inherited_credentials.values().map(shown_credential).collect(),
        disabled_issuers: view.disabled_issuers.values().map(issuer).collect::<Result<_, E>>()?,
        revoked_keys: view.revocations.iter().map(|id| Bytes::copy_from_slice(id.as_bytes())).collect(),
        // Clients of 0.3.0 refuse some changes without these.
        supports_sso: true,
        supports_client_options: true,
    })
}

fn shown_grant(grant: &Grant) -> v1::Grant {
    v1::Grant {
        role: grant.role().name().to_owned(),
        ledger: grant.ledger.clone(),
        key_prefix: grant.key_prefix.clone(),
    }
}

fn shown_credential(record: &CredentialRecord) -> v1::Credential {
    v1::Credential {
        id: Bytes::copy_from_slice(record.id().as_bytes()),
        principal: record.principal.clone(),
        public_key: record.public_key.clone(),
        expires_at: record.expires_at,
        revoked: record.revoked,
        note: record.note.clone(),
        signs: record.signs,
        issuer: String::new(),
    }
}

fn shown_issuer(record: &IssuerRecord, revision: Option<u64>) -> v1::Issuer {
    let claim =
        |claim: &ClaimPattern| v1::ClaimPattern { name: claim.name.clone(), value: claim.value.clone() };
    let rule = |rule: &LoginRule| v1::LoginRule {
        principal: rule.principal.clone(),
        claims: rule.claims.iter().map(claim).collect(),
    };
    v1::Issuer {
        name: record.name.clone(),
        url: record.url.clone(),
        audience: record.audience.clone(),
        keys_url: record.keys_url.clone(),
        keys: record.keys.clone(),
        key_in_audience: record.key_in_audience,
        rules: record.rules.iter().map(rule).collect(),
        client_id: record.client_id.clone(),
        scopes: record.scopes.clone(),
        certificates: record.certificates.clone(),
        disabled: record.disabled,
        client_secret: record.client_secret.clone(),
        allows_choice: record.allows_choice,
        revision,
    }
}

/// A rule for tokens in which no claim [names an owner](names_owner).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a stranger's token could match the rule of issuer {issuer} for {principal}, because {} names no owner", .claims.join(", "))]
pub struct OpenRule {
    issuer: String,
    url: String,
    principal: String,
    claims: Vec<String>,
}

impl OpenRule {
    /// The open rules of an issuer.
    pub fn all_of(issuer: &v1::Issuer) -> impl Iterator<Item = Self> {
        issuer.rules.iter().filter_map(move |rule| Self::of(issuer, rule))
    }

    /// The first open rule that the `wanted` issuers have and the stored ones lack. `stored` finds an issuer by its name.
    pub fn first_added(wanted: &[v1::Issuer], stored: impl Fn(&str) -> Option<v1::Issuer>) -> Option<Self> {
        wanted.iter().find_map(|issuer| {
            let before = stored(&issuer.name).filter(|before| before.url == issuer.url).unwrap_or_default();
            let is_stored = |rule: &v1::LoginRule| {
                before.rules.iter().any(|own| own.principal == rule.principal && claims(own) == claims(rule))
            };
            issuer.rules.iter().filter(|rule| !is_stored(rule)).find_map(|rule| Self::of(issuer, rule))
        })
    }

    /// How to correct the rule.
    #[must_use]
    pub fn advice(&self) -> String {
        let advice = "require a claim that only you can have, such as repository=OWNER/NAME, project_path=GROUP/*, \
                      organization_slug=NAME, hd=DOMAIN, or email=ADDRESS with email_verified=true; a wildcard must follow the \
                      owner's whole name and a separator";
        if is_public_provider(&self.url) {
            return advice.to_owned();
        }
        format!("{advice}; if this provider serves only your organisation, add the claim iss={}", self.url)
    }

    fn of(issuer: &v1::Issuer, rule: &v1::LoginRule) -> Option<Self> {
        let has_owner = names_owner(&issuer.url, &Vec::from_iter(claims(rule)));
        (issuer.certificates.is_empty() && !has_owner).then(|| Self {
            issuer: issuer.name.clone(),
            url: issuer.url.clone(),
            principal: rule.principal.clone(),
            claims: claims(rule).iter().map(|(name, value)| format!("{name}={value}")).collect(),
        })
    }
}

fn claims(rule: &v1::LoginRule) -> BTreeSet<(&str, &str)> {
    rule.claims.iter().map(|claim| (claim.name.as_str(), claim.value.as_str())).collect()
}

/// Refuses a change that adds an [`OpenRule`] to a cluster.
///
/// # Errors
/// [`InvalidChange`].
pub fn refuse_open_rules(issuers: &[v1::Issuer], view: SystemView<'_>) -> Result<(), InvalidChange> {
    let stored = |name: &str| {
        let record = view.issuers.get(name).or_else(|| view.disabled_issuers.get(name));
        record.map(|record| shown_issuer(record, None))
    };
    OpenRule::first_added(issuers, stored).map_or(Ok(()), |rule| {
        Err(InvalidChange { field: "issuers".to_owned(), problem: format!("{rule}: {}", rule.advice()) })
    })
}
