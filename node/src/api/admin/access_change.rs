//! `ChangeAccess`: each change is one transaction of `_system` whose author is the administrator.
//!
//! The checks here are stricter than those that replicas apply, which must stay the same as in earlier releases.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    access::{
        ACCESS_KEY, AccessRecord, CredentialRecord, Grant, PrincipalRecord, RevocationRecord, Role,
        credential_key, principal_key, revocation_key,
    },
    hash::Hash,
    login::{
        ClaimPattern, IssuerRecord, LoginRule, PROVIDERS_KEY, ProvidersRecord, issuer_key, validate_key_set,
    },
    name::LedgerName,
    position::Revision,
    precondition::Precondition,
};
use quorate_ledger::{
    access::Access,
    block::{Put, Write},
    outcome::{Rejection, RequestOutcome},
};
use quorate_proto::v1;

use crate::{
    api::{
        auth::caller::Caller,
        errors::{Problem, Reason},
        interface::Api,
        writes::commit::{completed, draw},
    },
    config::cluster::Cluster,
    store::state::ReadView,
};

/// How long a change stays valid, microseconds.
const VALID_US: u64 = 60 * 1_000_000;

/// The transaction of a change, and the state against which it was checked.
struct Change<'a> {
    view: &'a ReadView,
    cluster: &'a Cluster,
    writes: Vec<Write>,
    conditions: Vec<Precondition>,
}

impl Api {
    pub(in crate::api) async fn change_access(
        &self,
        request: v1::ChangeAccessRequest,
        caller: &Caller,
    ) -> Result<v1::ChangeAccessResponse, Problem> {
        if request.closed == Some(true) && !caller.is_proven() {
            let problem = "the caller is not authenticated by a key or a certificate, so no one could disable access control again";
            return Err(Reason::OperatorOnly.of("closed", problem).into());
        }
        let (writes, conditions) = self.transaction_of(request, caller)?;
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
                let problem =
                    "a principal, key or issuer was changed concurrently: review it, then repeat the change";
                Err(Reason::AccessChanged.of("principals", problem).into())
            }
            RequestOutcome::Rejected(rejection) => Err(rejection.into()),
        }
    }

    fn transaction_of(
        &self,
        request: v1::ChangeAccessRequest,
        caller: &Caller,
    ) -> Result<(Vec<Write>, Vec<Precondition>), Problem> {
        let (view, cluster) = (self.view(), &self.parts().node.cluster);
        let mut change = Change { view: &view, cluster, writes: Vec::new(), conditions: Vec::new() };
        if let Some(closed) = request.closed {
            change.put(ACCESS_KEY.to_vec(), &AccessRecord { closed }, None)?;
        }
        for (position, principal) in request.principals.into_iter().enumerate() {
            let revision = principal.revision;
            let record = principal_record(principal, position)?;
            change.put(principal_key(&record.name), &record, revision)?;
        }
        for (position, credential) in request.credentials.into_iter().enumerate() {
            change.put_credential(credential, position)?;
        }
        for (position, key_id) in request.revoked_keys.into_iter().enumerate() {
            let invalid = |problem| Reason::AccessInvalid.of(format!("revoked_keys[{position}]"), problem);
            let id = Hash::try_from(&*key_id).map_err(|_| invalid("a key ID has 32 bytes"))?;
            if caller.shown_key == Some(id) {
                return Err(invalid(
                    "this is the caller's own key: issue another certificate, and use it to revoke this one",
                )
                .into());
            }
            change.put(revocation_key(&id), &RevocationRecord { key_id }, None)?;
        }
        change.put_issuers(request.issuers)?;
        Ok((change.writes, change.conditions))
    }
}

impl Change<'_> {
    fn access(&self) -> &Access {
        &self.view.cluster().access
    }

    /// Adds a document that must have this revision, if one is given.
    fn put(&mut self, key: Vec<u8>, document: &impl Message, revision: Option<u64>) -> Result<(), Problem> {
        self.conditions.extend(revision.map(|revision| Precondition::at_revision(key.clone(), revision)));
        let salt = Bytes::copy_from_slice(&draw()?);
        let put =
            Put { salt, attributes: Bytes::new(), value: document.encode_to_vec().into(), expires_at: 0 };
        self.writes.push(Write { key: key.into(), put: Some(put), erase: None });
        Ok(())
    }

    /// Adds a document that must not have changed since the state that was checked.
    fn replace(&mut self, key: Vec<u8>, document: &impl Message) -> Result<(), Problem> {
        let revision = self.view.system_revision(&key)?.map_or(0, Revision::get);
        self.put(key, document, Some(revision))
    }

    fn put_credential(&mut self, credential: v1::Credential, position: usize) -> Result<(), Problem> {
        let record = CredentialRecord {
            cluster_id: Bytes::copy_from_slice(self.cluster.id.as_bytes()),
            principal: credential.principal,
            public_key: credential.public_key,
            expires_at: credential.expires_at,
            revoked: credential.revoked,
            note: credential.note,
            signs: credential.signs,
        };
        let (id, field) = (record.id(), format!("credentials[{position}]"));
        record.validate(&self.cluster.id).map_err(|problem| Reason::AccessInvalid.of(&field, problem))?;
        if record.revoked {
            return self.put(credential_key(&id), &record, None);
        }
        if self.access().is_revoked(&id) {
            let problem =
                format!("the key {id} was revoked, and cannot be registered again: generate a new key");
            return Err(Reason::AccessInvalid.of(field, problem).into());
        }
        self.replace(credential_key(&id), &record)
    }

    fn put_issuers(&mut self, issuers: Vec<v1::Issuer>) -> Result<(), Problem> {
        let (mut after, mut concerns_people) = (self.access().issuers().clone(), false);
        for (position, issuer) in issuers.into_iter().enumerate() {
            let (revision, field) = (issuer.revision, format!("issuers[{position}]"));
            let mut record = issuer_record(issuer, self.cluster);
            let has_same_url = |other: &IssuerRecord| other.url == record.url && other.name != record.name;
            record.shares_url = record.is_enabled() && !record.is_ca() && after.values().any(has_same_url);
            record.validate(&self.cluster.id).map_err(|error| Reason::AccessInvalid.of(&field, error))?;
            let before =
                after.get(&record.name).or_else(|| self.access().disabled_issuers().get(&record.name));
            // A key set that an earlier release accepted must not prevent the removal of a rule.
            if !record.keys.is_empty() && before.is_none_or(|before| before.keys != record.keys) {
                validate_key_set(&record.keys).map_err(|error| Reason::AccessInvalid.of(&field, error))?;
            }
            concerns_people |= record.is_for_people() || before.is_some_and(IssuerRecord::is_for_people);
            self.put(issuer_key(&record.name), &record, revision)?;
            after.insert(record.name.clone(), record);
        }
        if concerns_people {
            self.replace(PROVIDERS_KEY.to_vec(), &ProvidersRecord::of(after.values()))?;
        }
        Ok(())
    }
}

fn issuer_record(issuer: v1::Issuer, cluster: &Cluster) -> IssuerRecord {
    let pattern = |claim: v1::ClaimPattern| ClaimPattern { name: claim.name, value: claim.value };
    let rule = |rule: v1::LoginRule| LoginRule {
        principal: rule.principal,
        claims: rule.claims.into_iter().map(pattern).collect(),
    };
    let needs_audience = issuer.audience.is_empty() && issuer.certificates.is_empty();
    IssuerRecord {
        cluster_id: Bytes::copy_from_slice(cluster.id.as_bytes()),
        name: issuer.name,
        url: issuer.url,
        audience: if needs_audience { cluster.origin.as_str().to_owned() } else { issuer.audience },
        keys_url: issuer.keys_url,
        keys: issuer.keys,
        key_in_audience: issuer.key_in_audience,
        disabled: issuer.disabled && !issuer.rules.is_empty(),
        rules: issuer.rules.into_iter().map(rule).collect(),
        client_id: issuer.client_id,
        scopes: issuer.scopes,
        certificates: issuer.certificates,
        shares_url: false,
    }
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
