//! Roles, access control and hardening. The transition function enforces them for writes, and reads stay open.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::authorship::AuthorKey;
use quorate_core::hash::sha256;
use quorate_core::name::LedgerName;
use quorate_core::system::access::{
    ACCESS_KEY, ANONYMOUS, AccessRecord, CredentialRecord, Grant, PrincipalRecord, Role, credential_id,
    ed25519_key, principal_key,
};
use quorate_core::system::frozen::{FreezeRecord, FreezeState, frozen_key};
use quorate_core::system::hardening::{AdminKey, HardeningRecord};
use quorate_core::system::restore::RESTORE_KEY;
use quorate_fixtures::ledger::replica::{CLUSTER_ID, origin};
use quorate_fixtures::ledger::requests::put;
use quorate_ledger::access::{Access, AccessDocuments};
use quorate_ledger::block::Request;
use quorate_ledger::features::{FEATURES_KEY, FeaturesRecord, HARDENING};
use quorate_ledger::outcome::RequestOutcome;
use quorate_ledger::signatures;

use crate::state::State;

pub(crate) fn grant(state: &mut State, principal: &str, role: Role) {
    let mut grants = state.access().grants(principal).to_vec();
    grants.push(Grant::new(role, if role.is_of_cluster() { "" } else { "*" }));
    let record = PrincipalRecord { name: principal.to_owned(), grants };
    write_record(state, &principal_key(principal), &record.encode_to_vec());
}

pub(crate) fn close(state: &mut State) {
    write_record(state, ACCESS_KEY, &AccessRecord { closed: true }.encode_to_vec());
}

pub(crate) fn accept_restore(state: &mut State) {
    let accepted = state.assume_restore();
    write_record(state, RESTORE_KEY, &accepted.encode_to_vec());
}

pub(crate) fn set_frozen(state: &mut State, ledger: &LedgerName, to: FreezeState, reason: &str) {
    write_record(state, &frozen_key(ledger), &FreezeRecord::new(ledger, to, reason).encode_to_vec());
}

fn write_record(state: &mut State, key: &[u8], record: &[u8]) {
    let features = put(FEATURES_KEY, &FeaturesRecord { newest: HARDENING }.encode_to_vec());
    let outcome =
        state.submit(Request { writes: vec![features, put(key, record)], ..state.system_request() });
    assert!(matches!(outcome, RequestOutcome::Committed(_)), "{outcome:?}");
}

/// Gives each principal a listed signing key. This changes the replica's state directly, because no administrator can sign here.
pub(crate) fn harden(state: &mut State) {
    let access = state.access_mut();
    let mut hardening = HardeningRecord::default();
    let mut credentials = Vec::new();
    for principal in access.principals().keys().filter(|name| *name != ANONYMOUS) {
        let public_key = Bytes::from(signing_key(principal).public_key());
        hardening.keys.push(AdminKey { public_key: public_key.clone(), principal: principal.clone() });
        credentials.push(CredentialRecord {
            cluster_id: Bytes::copy_from_slice(CLUSTER_ID.as_bytes()),
            principal: principal.clone(),
            public_key,
            signs: true,
            ..CredentialRecord::default()
        });
    }
    let documents = AccessDocuments {
        mode: Some(AccessRecord { closed: access.is_closed() }),
        hardening: Some(hardening),
        principals: access.principals().values().cloned().collect(),
        credentials,
        ..AccessDocuments::default()
    };
    *access = Access::from_documents(&CLUSTER_ID, documents);
}

/// Signs a request on behalf of its author, if [`harden`] gave that principal a key.
pub(crate) fn sign(access: &Access, ledger: &LedgerName, request: &mut Request) {
    if !access.credentials().values().any(|credential| credential.principal == request.author) {
        return;
    }
    let key = signing_key(&request.author);
    let Some(statement) = signatures::statement(request, origin().ledger(ledger)) else { return };
    let meta = statement.meta(&ed25519_key(&key.public_key()).unwrap(), &key.sign(&statement));
    request.meta = meta.encode_to_vec().into();
    request.credential = Bytes::copy_from_slice(credential_id(&key.public_key()).as_bytes());
}

fn signing_key(principal: &str) -> AuthorKey {
    AuthorKey::from_seed(sha256(&[principal.as_bytes()]).as_bytes())
}
