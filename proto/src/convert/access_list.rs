//! The access control configuration in its wire format.

use bytes::Bytes;
use quorate_core::{
    hash::Hash,
    system::{
        access::{CredentialRecord, Grant, PrincipalRecord, principal_key},
        hardening::SystemView,
        login::{ClaimPattern, IssuerRecord, LoginRule, issuer_key},
    },
};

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

pub(super) fn shown_issuer(record: &IssuerRecord, revision: Option<u64>) -> v1::Issuer {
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
