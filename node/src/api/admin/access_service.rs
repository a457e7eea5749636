//! The calls of administrators: who may do what, and changes to it.
//!
//! Each change is one transaction of `_system` whose author is the administrator.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    access::{
        ACCESS_KEY, AccessRecord, CredentialRecord, Grant, PrincipalRecord, Role, credential_key,
        principal_key,
    },
    login::{ClaimPattern, IssuerRecord, LoginRecord, LoginRule, issuer_key},
    name::LedgerName,
    position::Revision,
    precondition::Precondition,
};
use quorate_ledger::{
    block::{Put, Write},
    outcome::{Rejection, RequestOutcome},
};
use quorate_proto::v1;

use crate::{
    api::{
        auth::access::Caller,
        errors::{Problem, Reason},
        interface::Api,
        writes::commit::{completed, draw},
    },
    oidc::check_keys,
};

/// How long a change stays valid, microseconds.
const VALID_US: u64 = 60 * 1_000_000;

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
        let is_registered = |login: &&LoginRecord| access.credentials().contains_key(&login.credential());
        let logins = access.logins().filter(|login| !is_registered(login));
        Ok(v1::ListAccessResponse {
            closed: access.is_closed(),
            principals: access.principals().values().map(principal).collect::<Result<_, Problem>>()?,
            credentials: access
                .credentials()
                .values()
                .map(shown_credential)
                // Who takes back the key of a login registers it.
                .chain(logins.map(shown_login))
                .collect(),
            issuers: access.issuers().values().map(shown_issuer).collect(),
            unnamed: self.0.unnamed.now(),
        })
    }

    pub(in crate::api) async fn change_access(
        &self,
        request: v1::ChangeAccessRequest,
        caller: &Caller,
    ) -> Result<v1::ChangeAccessResponse, Problem> {
        if request.closed == Some(true) && !caller.is_proven() {
            let problem = "the caller is not authenticated by a key or a certificate, so no one could disable access control again";
            return Err(Reason::OperatorOnly.of("closed", problem).into());
        }
        let (mut writes, mut conditions) = (Vec::new(), Vec::new());
        if let Some(closed) = request.closed {
            writes.push(put(ACCESS_KEY.to_vec(), &AccessRecord { closed })?);
        }
        for (position, principal) in request.principals.into_iter().enumerate() {
            let expected = principal.revision;
            let record = principal_record(principal, position)?;
            let key = principal_key(&record.name);
            conditions.extend(expected.map(|revision| Precondition::at_revision(key.clone(), revision)));
            writes.push(put(key, &record)?);
        }
        for (position, credential) in request.credentials.into_iter().enumerate() {
            let record = self.credential_record(credential, position)?;
            writes.push(put(credential_key(&record.id()), &record)?);
        }
        for (position, issuer) in request.issuers.into_iter().enumerate() {
            let record = self.issuer_record(issuer, position)?;
            writes.push(put(issuer_key(&record.name), &record)?);
        }
        if writes.is_empty() {
            return Err(Reason::WritesEmpty.of("principals", "the request changes nothing").into());
        }
        let once =
            (Bytes::copy_from_slice(&draw()?), self.parts().node.clock.now().get().saturating_add(VALID_US));
        let (request, _) = completed(LedgerName::SYSTEM, once, writes, conditions, caller)?;
        match self.backend().submit(request, Duration::MAX).await? {
            RequestOutcome::Committed(committed) => {
                Ok(v1::ChangeAccessResponse { index: committed.index.get() })
            }
            RequestOutcome::Known { index } => Ok(v1::ChangeAccessResponse { index: index.get() }),
            RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
                let problem = "this principal was changed concurrently: review it, then repeat the change";
                Err(Reason::AccessChanged.of("principals", problem).into())
            }
            RequestOutcome::Rejected(rejection) => Err(rejection.into()),
        }
    }

    fn credential_record(
        &self,
        credential: v1::Credential,
        position: usize,
    ) -> Result<CredentialRecord, Problem> {
        let cluster = self.parts().node.cluster.id;
        let record = CredentialRecord {
            cluster_id: Bytes::copy_from_slice(cluster.as_bytes()),
            principal: credential.principal,
            public_key: credential.public_key,
            expires_at: credential.expires_at,
            revoked: credential.revoked,
            note: credential.note,
            signs: credential.signs,
        };
        match record.validate(&cluster) {
            Ok(()) => Ok(record),
            Err(problem) => Err(Reason::AccessInvalid.of(format!("credentials[{position}]"), problem).into()),
        }
    }
}

impl Api {
    fn issuer_record(&self, issuer: v1::Issuer, position: usize) -> Result<IssuerRecord, Problem> {
        let cluster = &self.parts().node.cluster;
        let pattern = |claim: v1::ClaimPattern| ClaimPattern { name: claim.name, value: claim.value };
        let rule = |rule: v1::LoginRule| LoginRule {
            principal: rule.principal,
            claims: rule.claims.into_iter().map(pattern).collect(),
        };
        let own = || cluster.origin.as_str().to_owned();
        let record = IssuerRecord {
            cluster_id: Bytes::copy_from_slice(cluster.id.as_bytes()),
            name: issuer.name,
            url: issuer.url,
            audience: if issuer.audience.is_empty() { own() } else { issuer.audience },
            keys_url: issuer.keys_url,
            keys: issuer.keys,
            key_in_audience: issuer.key_in_audience,
            rules: issuer.rules.into_iter().map(rule).collect(),
        };
        let field = || format!("issuers[{position}]");
        record.validate(&cluster.id).map_err(|error| Reason::AccessInvalid.of(field(), error))?;
        check_keys(&record.keys).map_err(|error| Reason::AccessInvalid.of(field(), error))?;
        Ok(record)
    }
}

fn put(key: Vec<u8>, document: &impl Message) -> Result<Write, Problem> {
    let salt = Bytes::copy_from_slice(&draw()?);
    let put = Put { salt, attributes: Bytes::new(), value: document.encode_to_vec().into(), expires_at: 0 };
    Ok(Write { key: key.into(), put: Some(put), erase: None })
}

fn principal_record(principal: v1::Principal, position: usize) -> Result<PrincipalRecord, Problem> {
    let wrong =
        |problem: String| Problem::from(Reason::AccessInvalid.of(format!("principals[{position}]"), problem));
    let grant = |grant: v1::Grant| {
        let role = Role::named(&grant.role);
        let role = role.ok_or_else(|| wrong(format!("there is no role {:?}", grant.role)))?;
        Ok(Grant { key_prefix: grant.key_prefix, ..Grant::new(role, grant.ledger) })
    };
    let grants = principal.grants.into_iter().map(grant).collect::<Result<_, Problem>>()?;
    let record = PrincipalRecord { name: principal.name, grants };
    record.validate().map_err(|error| wrong(error.to_string()))?;
    Ok(record)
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
    }
}

/// A login as the credential that it stands for.
fn shown_login(login: &LoginRecord) -> v1::Credential {
    v1::Credential {
        id: Bytes::copy_from_slice(login.credential().as_bytes()),
        principal: login.principal.clone(),
        public_key: login.public_key.clone(),
        expires_at: login.expires_at,
        revoked: false,
        note: format!("login by a token of {}", login.issuer),
        signs: false,
    }
}

fn shown_issuer(record: &IssuerRecord) -> v1::Issuer {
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
    }
}
