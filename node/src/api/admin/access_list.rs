//! `ListAccess`: the access control configuration in its wire format.

use bytes::Bytes;
use quorate_core::{
    access::{CredentialRecord, Grant, PrincipalRecord, principal_key},
    hash::Hash,
    login::{ClaimPattern, IssuerRecord, LoginRecord, LoginRule, issuer_key},
    position::Revision,
};
use quorate_proto::v1;

use crate::api::{errors::Problem, interface::Api};

impl Api {
    pub(in crate::api) fn access_now(&self) -> Result<v1::ListAccessResponse, Problem> {
        let view = self.view();
        let access = &view.cluster().access;
        let principal = |record: &PrincipalRecord| {
            let revision = view.system_revision(&principal_key(&record.name))?;
            Ok(v1::Principal {
                name: record.name.clone(),
                grants: record.grants.iter().map(shown_grant).collect(),
                revision: revision.map(Revision::get),
            })
        };
        let issuer = |record: &IssuerRecord| {
            Ok(shown_issuer(record, view.system_revision(&issuer_key(&record.name))?))
        };
        let credentials =
            access.credentials().values().map(shown_credential).chain(access.logins().flat_map(shown_login));
        let credentials = credentials.map(|key| {
            let is_revoked = Hash::try_from(&*key.id).is_ok_and(|id| access.is_revoked(&id));
            v1::Credential { revoked: is_revoked, ..key }
        });
        Ok(v1::ListAccessResponse {
            closed: access.is_closed(),
            principals: access.principals().values().map(principal).collect::<Result<_, Problem>>()?,
            credentials: credentials.collect(),
            issuers: access.issuers().values().map(issuer).collect::<Result<_, Problem>>()?,
            unnamed: self.0.unnamed.now(),
            inherited_credentials: access.inherited_credentials().values().map(shown_credential).collect(),
            disabled_issuers: access
                .disabled_issuers()
                .values()
                .map(issuer)
                .collect::<Result<_, Problem>>()?,
            revoked_keys: access
                .revocations()
                .iter()
                .map(|id| Bytes::copy_from_slice(id.as_bytes()))
                .collect(),
            supports_sso: true,
        })
    }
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

/// A login as one credential for each of its principals.
fn shown_login(login: &LoginRecord) -> impl Iterator<Item = v1::Credential> {
    login.principals().map(|principal| v1::Credential {
        id: Bytes::copy_from_slice(login.credential().as_bytes()),
        principal: principal.clone(),
        public_key: login.public_key.clone(),
        expires_at: login.expires_at,
        revoked: false,
        note: format!("login by a token of {}", login.issuer),
        signs: false,
        issuer: login.issuer.clone(),
    })
}

fn shown_issuer(record: &IssuerRecord, revision: Option<Revision>) -> v1::Issuer {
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
        revision: revision.map(Revision::get),
    }
}
