//! The system records that a change of access writes.
//!
//! The leader builds them to propose them. In a hardened cluster, the client builds them too, from proven state, to sign them. The
//! checks here are stricter than those that replicas apply, which must stay the same as in earlier releases.

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    hash::Hash,
    name::{ClusterId, ClusterOrigin},
    system::{
        access::{
            ACCESS_KEY, AccessRecord, CredentialRecord, Grant, PrincipalRecord, RevocationRecord, Role,
            credential_key, principal_key, revocation_key,
        },
        features::{FEATURES_KEY, FeaturesRecord, SIGNED_WRITES},
        hardening::{
            AdminKey, AdminPublicKey, HARDENING_KEY, HardeningRecord, SystemView, is_administrative,
        },
        login::{
            ClaimPattern, IssuerRecord, LoginRule, PROVIDERS_KEY, ProvidersRecord, issuer_key,
            validate_key_set,
        },
    },
};

use crate::v1;

/// A system record to write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedRecord {
    /// The key in `_system`.
    pub key: Vec<u8>,
    /// The encoded record.
    pub value: Vec<u8>,
    /// The revision that it may replace.
    pub expected: ExpectedRevision,
}

/// The revision that a [`PlannedRecord`] may replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExpectedRevision {
    /// Any revision.
    Any,
    /// The revision in the state from which the record was built.
    Current,
    /// The revision that the request names.
    Exactly(u64),
}

/// Why a change of access is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub struct InvalidChange {
    /// The field of the request.
    pub field: String,
    /// What is wrong with it.
    pub problem: String,
}

fn invalid(field: &str, problem: impl ToString) -> InvalidChange {
    InvalidChange { field: field.to_owned(), problem: problem.to_string() }
}

/// The records of a `ChangeAccess` call.
///
/// # Errors
/// [`InvalidChange`].
pub fn access_records(
    request: v1::ChangeAccessRequest,
    cluster: &ClusterId,
    view: SystemView<'_>,
) -> Result<Vec<PlannedRecord>, InvalidChange> {
    let mut change = Change { view, cluster, records: Vec::new() };
    if let Some(closed) = request.closed {
        change.put(ACCESS_KEY.to_vec(), &AccessRecord { closed }, ExpectedRevision::Any);
    }
    let mut principals = Vec::new();
    for (position, principal) in request.principals.into_iter().enumerate() {
        let expected = principal.revision.map_or(ExpectedRevision::Any, ExpectedRevision::Exactly);
        let record = principal_record(principal, &format!("principals[{position}]"))?;
        change.put(principal_key(&record.name), &record, expected);
        principals.push(record);
    }
    let mut credentials = Vec::new();
    for (position, credential) in request.credentials.into_iter().enumerate() {
        credentials.push(change.put_credential(credential, &format!("credentials[{position}]"))?);
    }
    change.revoke(request.revoked_keys)?;
    let removed = request.issuers.iter().filter(|issuer| issuer.rules.is_empty());
    let removed: Vec<String> = removed.map(|issuer| issuer.name.clone()).collect();
    change.put_issuers(request.issuers)?;
    change.amend_hardening(&principals, credentials, &removed);
    Ok(change.records)
}

/// The records of a `Harden` call.
///
/// # Errors
/// [`InvalidChange`].
pub fn hardening_records(
    request: v1::HardenRequest,
    cluster: &ClusterId,
    view: SystemView<'_>,
) -> Result<Vec<PlannedRecord>, InvalidChange> {
    let record = HardeningRecord::decode(request.record).map_err(|error| invalid("record", error))?;
    record.validate(cluster).map_err(|error| invalid("record", error))?;
    let mut change =
        Change { view: SystemView { hardening: Some(&record), ..view }, cluster, records: Vec::new() };
    change.put(HARDENING_KEY.to_vec(), &record, ExpectedRevision::Any);
    // A leader cannot record a feature in a hardened cluster, so the administrator's signature covers that too.
    if record.signed_writes && !view.has_signed_writes() {
        change.put(FEATURES_KEY.to_vec(), &FeaturesRecord { newest: SIGNED_WRITES }, ExpectedRevision::Any);
    }
    let mut unregistered = Vec::new();
    for key_id in request.revoked_keys {
        // A signing key obliges its principal to sign until its own record says that it is revoked.
        match Hash::try_from(&*key_id).ok().and_then(|id| view.credentials.get(&id)) {
            Some(key) => {
                let revoked = CredentialRecord { revoked: true, ..key.clone() };
                change.put(credential_key(&key.id()), &revoked, ExpectedRevision::Any);
            }
            None => unregistered.push(key_id),
        }
    }
    change.revoke(unregistered)?;
    Ok(change.records)
}

struct Change<'a> {
    view: SystemView<'a>,
    cluster: &'a ClusterId,
    records: Vec<PlannedRecord>,
}

impl Change<'_> {
    fn put(&mut self, key: Vec<u8>, record: &impl Message, expected: ExpectedRevision) {
        self.records.push(PlannedRecord { key, value: record.encode_to_vec(), expected });
    }

    fn put_credential(
        &mut self,
        credential: v1::Credential,
        field: &str,
    ) -> Result<CredentialRecord, InvalidChange> {
        // Logins are the leader's claims, so an administrator's signature must not turn one into a registered key.
        if self.view.hardening.is_some() && !credential.issuer.is_empty() && !credential.revoked {
            return Err(invalid(
                field,
                "a hardened cluster cannot register the key of a login: generate a new key",
            ));
        }
        let record = CredentialRecord {
            cluster_id: Bytes::copy_from_slice(self.cluster.as_bytes()),
            principal: credential.principal,
            public_key: credential.public_key,
            expires_at: credential.expires_at,
            revoked: credential.revoked,
            note: credential.note,
            signs: credential.signs,
        };
        record.validate(self.cluster).map_err(|error| invalid(field, error))?;
        let id = record.id();
        if !record.revoked && self.view.is_revoked(&id) {
            return Err(invalid(
                field,
                format!("the key {id} was revoked, and cannot be registered again: generate a new key"),
            ));
        }
        let expected = if record.revoked { ExpectedRevision::Any } else { ExpectedRevision::Current };
        self.put(credential_key(&id), &record, expected);
        Ok(record)
    }

    fn revoke(&mut self, key_ids: Vec<Bytes>) -> Result<(), InvalidChange> {
        for (position, key_id) in key_ids.into_iter().enumerate() {
            let field = format!("revoked_keys[{position}]");
            let id = Hash::try_from(&*key_id).map_err(|_| invalid(&field, "a key ID has 32 bytes"))?;
            if self.view.hardening.is_some_and(|hardening| hardening.recovery_key_id() == id) {
                return Err(invalid(
                    &field,
                    "the recovery key cannot be revoked: `quorate hardening rotate-recovery-key` replaces it",
                ));
            }
            self.put(revocation_key(&id), &RevocationRecord { key_id }, ExpectedRevision::Any);
        }
        Ok(())
    }

    fn put_issuers(&mut self, issuers: Vec<v1::Issuer>) -> Result<(), InvalidChange> {
        let mut after = self.view.issuers.clone();
        let mut concerns_people = false;
        for (position, issuer) in issuers.into_iter().enumerate() {
            let field = format!("issuers[{position}]");
            let expected = issuer.revision.map_or(ExpectedRevision::Any, ExpectedRevision::Exactly);
            let mut record = issuer_record(issuer, self.cluster, self.view.origin);
            let has_same_url = |other: &IssuerRecord| other.url == record.url && other.name != record.name;
            record.shares_url = record.is_enabled() && !record.is_ca() && after.values().any(has_same_url);
            record.validate(self.cluster).map_err(|error| invalid(&field, error))?;
            let before = after.get(&record.name).or_else(|| self.view.disabled_issuers.get(&record.name));
            // A key set that an earlier release accepted must not prevent the removal of a rule.
            if !record.keys.is_empty() && before.is_none_or(|before| before.keys != record.keys) {
                validate_key_set(&record.keys).map_err(|error| invalid(&field, error))?;
            }
            concerns_people |= record.is_for_people() || before.is_some_and(IssuerRecord::is_for_people);
            self.put(issuer_key(&record.name), &record, expected);
            after.insert(record.name.clone(), record);
        }
        if concerns_people {
            self.put(PROVIDERS_KEY.to_vec(), &ProvidersRecord::of(after.values()), ExpectedRevision::Current);
        }
        Ok(())
    }

    /// Makes new keys of administrative principals administrator keys. An existing key is never listed implicitly, because a leader
    /// may have registered it before the cluster was hardened.
    ///
    /// A removed issuer loses its declaration as unsigned, which would otherwise apply to the next issuer of that name.
    fn amend_hardening(
        &mut self,
        principals: &[PrincipalRecord],
        credentials: Vec<CredentialRecord>,
        removed_issuers: &[String],
    ) {
        let view = self.view;
        let Some(hardening) = view.hardening else { return };
        let needs_listing = |credential: &CredentialRecord| {
            let changed = principals.iter().find(|principal| principal.name == credential.principal);
            is_administrative(
                changed.map_or(view.grants(&credential.principal), |principal| &principal.grants),
            ) && !credential.revoked
                && !view.credentials.contains_key(&credential.id())
                && AdminPublicKey::parse(&credential.public_key).is_ok()
        };
        let added: Vec<AdminKey> = credentials
            .into_iter()
            .filter(needs_listing)
            .map(|credential| AdminKey { public_key: credential.public_key, principal: credential.principal })
            .collect();
        let mut record = hardening.clone();
        record.unsigned_issuers.retain(|name| !removed_issuers.contains(name));
        if !added.is_empty() {
            record.keys.retain(|key| !view.is_revoked(&key.id()));
            record.keys.extend(added);
        }
        if record != *hardening {
            self.put(HARDENING_KEY.to_vec(), &record, ExpectedRevision::Current);
        }
    }
}

fn issuer_record(issuer: v1::Issuer, cluster: &ClusterId, origin: &ClusterOrigin) -> IssuerRecord {
    let pattern = |claim: v1::ClaimPattern| ClaimPattern { name: claim.name, value: claim.value };
    let rule = |rule: v1::LoginRule| LoginRule {
        principal: rule.principal,
        claims: rule.claims.into_iter().map(pattern).collect(),
    };
    let needs_audience = issuer.audience.is_empty() && issuer.certificates.is_empty();
    IssuerRecord {
        cluster_id: Bytes::copy_from_slice(cluster.as_bytes()),
        name: issuer.name,
        url: issuer.url,
        audience: if needs_audience { origin.as_str().to_owned() } else { issuer.audience },
        keys_url: issuer.keys_url,
        keys: issuer.keys,
        key_in_audience: issuer.key_in_audience,
        disabled: issuer.disabled && !issuer.rules.is_empty(),
        rules: issuer.rules.into_iter().map(rule).collect(),
        client_id: issuer.client_id,
        scopes: issuer.scopes,
        certificates: issuer.certificates,
        shares_url: false,
        client_secret: issuer.client_secret,
        allows_choice: issuer.allows_choice,
    }
}

fn principal_record(principal: v1::Principal, field: &str) -> Result<PrincipalRecord, InvalidChange> {
    let grant = |grant: v1::Grant| {
        let role = Role::named(&grant.role)
            .ok_or_else(|| invalid(field, format!("there is no role {:?}", grant.role)))?;
        Ok(Grant { key_prefix: grant.key_prefix, ..Grant::new(role, grant.ledger) })
    };
    let grants = principal.grants.into_iter().map(grant).collect::<Result<_, InvalidChange>>()?;
    let record = PrincipalRecord { name: principal.name, grants };
    record.validate().map_err(|error| invalid(field, error))?;
    Ok(record)
}
