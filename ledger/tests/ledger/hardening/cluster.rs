//! A replica, and administrators who sign for it.

use std::{cell::Cell, convert::Infallible};

use ed25519_dalek::{Signer as _, SigningKey};
use prost::{Message, bytes::Bytes};
use quorate_core::{
    authorship::AuthorKey,
    hash::Hash,
    name::{LedgerName, Origin},
    position::Micros,
    receipt::TransactionMeta,
    system::{
        access::{
            CredentialRecord, Grant, PrincipalRecord, RevocationRecord, Role, credential_id, credential_key,
            principal_key, revocation_key,
        },
        hardening::{
            ADMIN_SIGNATURE_KEY, AdminKey, AdminSignature, HARDENING_KEY, HardeningRecord, SystemRecords,
            records_subject,
        },
    },
};
use quorate_ledger::{
    block::{Request, Write},
    outcome::RequestOutcome,
};

use crate::support::{
    nodes::founders,
    replica::{CLUSTER_ID, Replica, START, block, origin},
    requests::{put, request},
};

pub(super) const MINUTE: u64 = 60_000_000;
pub(super) const UNSIGNED: &str = "requires an administrator's signature";
pub(super) const OTHER_CHANGE: &str = "signed a different change";
pub(super) const NOT_LISTED: &str = "is not an administrator key";
pub(super) const INVALID_KEY: &str = "is revoked, has expired, or is not registered";

/// The seed of a key, and its principal.
#[derive(Clone, Copy)]
pub(super) struct Key(pub(super) u8, pub(super) &'static str);

pub(super) const OPERATOR: Key = Key(1, "operator");
pub(super) const RECOVERY: Key = Key(2, "operator");
/// An administrator, whose key expires after an hour.
pub(super) const ADMIN: Key = Key(3, "admin");
/// Has the operator role.
pub(super) const ON_CALL: Key = Key(4, "on-call");
/// May erase keys that start with `user/` in the ledger `events`.
pub(super) const ERASER: Key = Key(5, "eraser");
/// A signing key.
pub(super) const BUILD: Key = Key(6, "build");
/// The leader registered it for the administrator before the cluster was hardened.
pub(super) const PLANTED: Key = Key(7, "admin");

impl Key {
    pub(super) fn author_key(self) -> AuthorKey {
        AuthorKey::from_seed(&[self.0; 32])
    }

    pub(super) fn public(self) -> Bytes {
        self.author_key().public_key().into()
    }

    pub(super) fn id(self) -> Bytes {
        Bytes::copy_from_slice(credential_id(&self.public()).as_bytes())
    }

    pub(super) fn listed(self) -> AdminKey {
        AdminKey { public_key: self.public(), principal: self.1.to_owned() }
    }

    pub(super) fn credential(self) -> CredentialRecord {
        CredentialRecord {
            cluster_id: cluster_id(),
            principal: self.1.to_owned(),
            public_key: self.public(),
            ..Default::default()
        }
    }

    pub(super) fn revocation(self) -> Write {
        record(&revocation_key(&self.credential().id()), &RevocationRecord { key_id: self.id() })
    }

    pub(super) fn sign(self, origin: &Origin, time: u64, subject: &Hash) -> AdminSignature {
        let sign = |message: &[u8]| {
            Ok::<_, Infallible>(SigningKey::from_bytes(&[self.0; 32]).sign(message).to_bytes().to_vec())
        };
        AdminSignature::sign(origin, Micros::new(time), subject, &self.public(), sign).unwrap()
    }
}

pub(super) fn cluster_id() -> Bytes {
    Bytes::copy_from_slice(CLUSTER_ID.as_bytes())
}

pub(super) fn record(key: &[u8], record: &impl Message) -> Write {
    put(key, &record.encode_to_vec())
}

pub(super) fn principal(name: &str, grant: Grant) -> Write {
    record(&principal_key(name), &PrincipalRecord { name: name.to_owned(), grants: vec![grant] })
}

pub(super) fn credential(credential: &CredentialRecord) -> Write {
    record(&credential_key(&credential.id()), credential)
}

fn value(write: &Write) -> Vec<u8> {
    write.put.as_ref().unwrap().value.to_vec()
}

#[track_caller]
pub(super) fn assert_rejected(outcome: &RequestOutcome, words: &str) {
    assert!(
        matches!(outcome, RequestOutcome::Rejected(why) if why.to_string().contains(words)),
        "expected {words:?}: {outcome:?}"
    );
}

pub(super) struct Cluster {
    pub(super) replica: Replica,
    /// What a client would have read.
    records: SystemRecords,
    pub(super) time: u64,
    requests: Cell<u32>,
}

impl Cluster {
    /// Three nodes that are not hardened. Access control is disabled, so that only hardening can reject a request.
    pub(super) fn running() -> Self {
        let replica = Replica::with_ledgers(0, &["events", "releases", "_audit"]);
        let mut cluster =
            Self { replica, records: SystemRecords::new(origin()), time: START, requests: Cell::new(0) };
        cluster.commit(founders(&[1, 2, 3]));
        cluster.commit(vec![
            principal(ADMIN.1, Grant::new(Role::Administrator, "")),
            principal(ON_CALL.1, Grant::new(Role::Operator, "")),
            principal(ERASER.1, Grant { key_prefix: "user/".into(), ..Grant::new(Role::Eraser, "events") }),
            credential(&CredentialRecord { expires_at: START + 60 * MINUTE, ..ADMIN.credential() }),
            credential(&ON_CALL.credential()),
            credential(&ERASER.credential()),
            credential(&CredentialRecord { signs: true, ..BUILD.credential() }),
            credential(&PLANTED.credential()),
        ]);
        cluster
    }

    pub(super) fn hardened() -> Self {
        let mut cluster = Self::running();
        cluster.administer(OPERATOR, vec![record(HARDENING_KEY, &cluster.hardening())]);
        cluster
    }

    /// The current record, or the one that would harden the cluster now.
    pub(super) fn hardening(&self) -> HardeningRecord {
        self.records.view().hardening.cloned().unwrap_or_else(|| HardeningRecord {
            cluster_id: cluster_id(),
            keys: [OPERATOR, ADMIN, ON_CALL, ERASER].map(Key::listed).to_vec(),
            recovery_key: RECOVERY.public(),
            signed_ledgers: vec!["release*".to_owned()],
            hardened_at: self.replica.head("_system").frontier.size().get(),
            last_unsigned_node: self.records.view().highest_node_id(),
            ..HardeningRecord::default()
        })
    }

    pub(super) fn subject(&self, writes: &[Write]) -> Hash {
        let writes: Vec<_> =
            writes.iter().map(|write| self.records.next_write(&write.key, value(write))).collect();
        records_subject(self.records.revision(ADMIN_SIGNATURE_KEY) + 1, &writes)
    }

    /// Appends a signature for the current state.
    pub(super) fn signed(&self, key: Key, mut writes: Vec<Write>) -> Vec<Write> {
        let signature = key.sign(&origin().ledger(&LedgerName::system()), self.time, &self.subject(&writes));
        writes.push(record(ADMIN_SIGNATURE_KEY, &signature));
        writes
    }

    /// A request with a new idempotency key.
    pub(super) fn request(&self, ledger: &str, author: &str, writes: Vec<Write>) -> Request {
        self.requests.set(self.requests.get() + 1);
        let meta = TransactionMeta { author: author.to_owned() };
        let request =
            request(ledger, &self.requests.get().to_string(), Micros::new(self.time + MINUTE), writes);
        Request { meta: meta.encode_to_vec().into(), author: meta.author, ..request }
    }

    pub(super) fn system_request(&self, writes: Vec<Write>) -> Request {
        self.request("_system", "quorate", writes)
    }

    pub(super) fn apply(&mut self, requests: &[Request]) -> Vec<RequestOutcome> {
        let outcomes = self.replica.apply(&block(self.time, requests.iter().cloned())).outcome.requests;
        for (request, outcome) in requests.iter().zip(&outcomes) {
            if request.ledger == "_system" && matches!(outcome, RequestOutcome::Committed(_)) {
                for write in &request.writes {
                    self.records.put(self.records.next_write(&write.key, value(write))).unwrap();
                }
            }
        }
        outcomes
    }

    #[track_caller]
    pub(super) fn accepts(&mut self, request: Request) {
        let outcomes = self.apply(&[request]);
        assert!(matches!(outcomes[0], RequestOutcome::Committed(_)), "{outcomes:?}");
    }

    #[track_caller]
    pub(super) fn rejects(&mut self, request: Request, words: &str) {
        assert_rejected(&self.apply(&[request])[0], words);
    }

    #[track_caller]
    pub(super) fn commit(&mut self, writes: Vec<Write>) {
        self.accepts(self.system_request(writes));
    }

    #[track_caller]
    pub(super) fn rejects_records(&mut self, writes: Vec<Write>, words: &str) {
        self.rejects(self.system_request(writes), words);
    }

    #[track_caller]
    pub(super) fn administer(&mut self, key: Key, writes: Vec<Write>) {
        self.commit(self.signed(key, writes));
    }

    #[track_caller]
    pub(super) fn rejects_signed(&mut self, key: Key, writes: Vec<Write>, words: &str) {
        self.rejects_records(self.signed(key, writes), words);
    }
}
