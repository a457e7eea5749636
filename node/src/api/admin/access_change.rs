//! `ListAccess`, `ChangeAccess`, `Harden`, `AcceptRestore` and `ExpireLedger`. Each change is one transaction of `_system` whose author
//! is the administrator.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    name::{ClusterId, LedgerName},
    position::Revision,
    precondition::Precondition,
    system::{
        dropped::{ExpiryRecord, expired_key},
        hardening::{ADMIN_SIGNATURE_KEY, HardeningError, SystemView},
        login::LoginRecord,
        restore::{RESTORE_KEY, RestoreRecord},
    },
};
use quorate_ledger::{
    block::{Put, Write},
    outcome::{Rejection, RequestOutcome},
};
use quorate_proto::{
    convert::{self, ExpectedRevision, InvalidChange, PlannedRecord},
    v1,
};

use crate::api::{
    auth::caller::Caller,
    errors::{Problem, Reason},
    interface::Api,
    validation,
    writes::salts::draw,
};

/// How long a change stays valid, microseconds.
const VALID_US: u64 = 60 * 1_000_000;

impl Api {
    pub(in crate::api) fn access_now(&self) -> Result<v1::ListAccessResponse, Problem> {
        let view = self.view();
        let access = &view.cluster().access;
        let listed = convert::list_access(
            view.cluster().system_view(&self.parts().node.cluster.origin),
            access.is_closed(),
            access.logins().flat_map(shown_login),
            |key| view.system_revision(key).map(|revision| revision.map(Revision::get)),
        )?;
        Ok(v1::ListAccessResponse { unnamed: self.0.unnamed.now(), ..listed })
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
        check_not_own(&request.revoked_keys, caller)?;
        self.write_records(caller, |cluster, view| {
            let issuers = request.issuers.clone();
            let records = convert::access_records(request, cluster, view)?;
            convert::refuse_open_rules(&issuers, view).map(|()| records)
        })
        .await
    }

    pub(in crate::api) async fn write_hardening(
        &self,
        request: v1::HardenRequest,
        caller: &Caller,
    ) -> Result<v1::ChangeAccessResponse, Problem> {
        if caller.admin_signature.is_none() {
            return Err(HardeningError::SignatureRequired { action: "Harden".to_owned() }.into());
        }
        check_not_own(&request.revoked_keys, caller)?;
        self.write_records(caller, |cluster, view| convert::hardening_records(request, cluster, view)).await
    }

    pub(in crate::api) async fn write_acceptance(
        &self,
        request: v1::AcceptRestoreRequest,
        caller: &Caller,
    ) -> Result<v1::ChangeAccessResponse, Problem> {
        let accepted = RestoreRecord::acceptance(self.view().cluster().restore.as_deref(), &request.reason)
            .map_err(|error| Reason::AccessInvalid.of("reason", error.to_string()))?;
        let value = accepted.encode_to_vec();
        let record = PlannedRecord { key: RESTORE_KEY.to_vec(), value, expected: ExpectedRevision::Current };
        self.write_records(caller, |_, _| Ok(vec![record])).await
    }

    pub(in crate::api) async fn write_expiry(
        &self,
        request: v1::ExpireLedgerRequest,
        caller: &Caller,
    ) -> Result<v1::ChangeAccessResponse, Problem> {
        let key = expired_key(&validation::ledger(&request.ledger)?);
        // Without signed writes, a node of an earlier release may remain, and would stop at this record.
        if !self.view().cluster().access.has_signed_writes() {
            let problem =
                "ledgers can expire only after `quorate hardening enable` has completed the upgrade";
            return Err(Reason::AccessInvalid.of("ledger", problem).into());
        }
        let value = ExpiryRecord { ledger: request.ledger }.encode_to_vec();
        let record = PlannedRecord { key, value, expected: ExpectedRevision::Any };
        self.write_records(caller, |_, _| Ok(vec![record])).await
    }

    async fn write_records(
        &self,
        caller: &Caller,
        build: impl FnOnce(&ClusterId, SystemView<'_>) -> Result<Vec<PlannedRecord>, InvalidChange>,
    ) -> Result<v1::ChangeAccessResponse, Problem> {
        let (mut writes, conditions) = self.transaction_of(build)?;
        if writes.is_empty() {
            return Err(Reason::WritesEmpty.of("principals", "the request changes nothing").into());
        }
        if let Some(signature) = &caller.admin_signature {
            writes.push(put(ADMIN_SIGNATURE_KEY.to_vec(), signature.encode_to_vec())?);
        }
        let once =
            (Bytes::copy_from_slice(&draw()?), self.parts().node.clock.now().get().saturating_add(VALID_US));
        let request = self.completed(&LedgerName::system(), once, writes, conditions, caller)?;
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
        build: impl FnOnce(&ClusterId, SystemView<'_>) -> Result<Vec<PlannedRecord>, InvalidChange>,
    ) -> Result<(Vec<Write>, Vec<Precondition>), Problem> {
        let view = self.view();
        let cluster = &self.parts().node.cluster;
        let records = build(&cluster.id, view.cluster().system_view(&cluster.origin))
            .map_err(|invalid| Reason::AccessInvalid.of(invalid.field, invalid.problem))?;
        let mut writes = Vec::new();
        let mut conditions = Vec::new();
        for PlannedRecord { key, value, expected } in records {
            let revision = match expected {
                ExpectedRevision::Any => None,
                ExpectedRevision::Current => Some(view.system_revision(&key)?.map_or(0, Revision::get)),
                ExpectedRevision::Exactly(revision) => Some(revision),
            };
            conditions.extend(revision.map(|revision| Precondition::at_revision(key.clone(), revision)));
            writes.push(put(key, value)?);
        }
        Ok((writes, conditions))
    }
}

fn put(key: Vec<u8>, value: Vec<u8>) -> Result<Write, Problem> {
    let salt = Bytes::copy_from_slice(&draw()?);
    let put = Put { salt, attributes: Bytes::new(), value: value.into(), expires_at: 0 };
    Ok(Write { key: key.into(), put: Some(put), erase: None })
}

fn check_not_own(revoked_keys: &[Bytes], caller: &Caller) -> Result<(), Problem> {
    let is_own = |id: &Bytes| caller.shown_key.is_some_and(|own| **id == *own.as_bytes());
    let Some(position) = revoked_keys.iter().position(is_own) else { return Ok(()) };
    let problem = "this is the caller's own key: issue another certificate, and use it to revoke this one";
    Err(Reason::AccessInvalid.of(format!("revoked_keys[{position}]"), problem).into())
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
