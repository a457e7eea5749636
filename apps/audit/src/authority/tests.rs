//! Honest histories pass, and each planted violation is found by the rule that it breaks.

use std::sync::Arc;

use prost::Message as _;
use quorate_client::{OperationRecord, TransactionRecord, Value};
use quorate_core::access::{
    CLUSTER, CredentialRecord, Grant, OPERATOR, PrincipalRecord, Role, credential_key, principal_key,
};
use quorate_core::authorship::{SignedMeta, WriteDigest};
use quorate_core::entry::{OpKind, Operation, TransactionLeaf};
use quorate_core::epochs::CosignerSet;
use quorate_core::hardening::{
    ADMIN_SIGNATURE_KEY, AdminKey, AdminMeta, AdminSignature, HardeningRecord, RecordWrite, SystemRecords,
    records_subject, writes_subject,
};
use quorate_core::hash::Hash;
use quorate_core::key::CosignerKey;
use quorate_core::lineage::{Lineage, LineageLedger};
use quorate_core::name::{ClusterId, ClusterOrigin, LedgerName, Origin};
use quorate_core::nodes::{NodeRecord, NodeState};
use quorate_core::position::{LogIndex, Micros, NodeId, Revision};
use rustls::SignatureScheme;
use rustls::sign::SigningKey;

use super::history::AuthorityHistory;
use super::powers::Violation;
use crate::signing_keys::AuthoredTransaction;

const HOUR: u64 = 3_600_000_000;
/// Seeds of keys. The operator key of a cluster has the cluster's number as its seed.
const RECOVERY: u8 = 10;
const ERASER: u8 = 11;
const STRANGER: u8 = 12;
const NOTARY: u8 = 13;

type Record = (Vec<u8>, Vec<u8>);

fn key(seed: u8) -> Arc<dyn SigningKey> {
    let pkcs8 = [hex::decode("302e020100300506032b657004220420").unwrap(), vec![seed; 32]].concat();
    rustls::crypto::ring::sign::any_eddsa_type(&pkcs8.into()).unwrap()
}

fn public_key(seed: u8) -> Vec<u8> {
    key(seed).public_key().unwrap().to_vec()
}

fn sign(seed: u8, origin: &Origin, time: Micros, subject: &Hash) -> AdminSignature {
    let signer = key(seed).choose_scheme(&[SignatureScheme::ED25519]).unwrap();
    AdminSignature::sign(origin, time, subject, &public_key(seed), |message| signer.sign(message)).unwrap()
}

fn origin(cluster: u8) -> ClusterOrigin {
    ClusterOrigin::new("test.example/a", &ClusterId::new([cluster; 16])).unwrap()
}

fn members(cluster: u8) -> Vec<Record> {
    let key = CosignerKey::from_seed(&origin(cluster).node(NodeId::new(1)), &[cluster; 32]).unwrap();
    let node = NodeRecord { node_id: 1, vkey: key.verifier().to_string(), ..NodeRecord::default() }
        .in_state(NodeState::Member);
    let set = CosignerSet { epoch: cluster.into(), cosigners: vec![node.cosigner()] };
    vec![("cosigners".into(), set.encode_to_vec()), ("nodes/1".into(), node.encode_to_vec())]
}

fn hardening(cluster: u8, hardened_at: u64) -> Record {
    let eraser = AdminKey { public_key: public_key(ERASER).into(), principal: "dpo".to_owned() };
    let record = HardeningRecord {
        cluster_id: vec![cluster; 16].into(),
        keys: vec![AdminKey::operator(public_key(cluster)), eraser],
        recovery_key: public_key(RECOVERY).into(),
        signed_ledgers: vec!["signed".to_owned()],
        hardened_at,
        last_unsigned_node: 1,
    };
    ("hardening".into(), record.encode_to_vec())
}

fn eraser(revoked: bool) -> Vec<Record> {
    principal("dpo", Role::Eraser, ERASER, revoked)
}

/// A principal with a role on the ledger `people`, and its key.
fn principal(name: &str, role: Role, seed: u8, revoked: bool) -> Vec<Record> {
    let principal = PrincipalRecord { name: name.to_owned(), grants: vec![Grant::new(role, "people")] };
    let credential = CredentialRecord {
        cluster_id: vec![1; 16].into(),
        principal: name.to_owned(),
        public_key: public_key(seed).into(),
        expires_at: 50 * HOUR,
        revoked,
        ..CredentialRecord::default()
    };
    vec![
        (principal_key(name), principal.encode_to_vec()),
        (credential_key(&credential.id()), credential.encode_to_vec()),
    ]
}

/// The first transaction of cluster 2, which takes over the ledger `people` at size 5.
fn restore(stays_hardened: bool) -> Vec<Record> {
    let people = LineageLedger { name: "people".to_owned(), size: 5, ..LineageLedger::default() };
    let lineage = Lineage { number: 1, ledgers: vec![people], ..Lineage::default() };
    let mut records = members(2);
    records.push((lineage.key(), lineage.encode_to_vec()));
    records.extend(stays_hardened.then(|| hardening(2, 0)));
    records
}

/// A history of `_system` with one transaction every ten hours.
struct Log {
    history: AuthorityHistory,
    written: SystemRecords,
    next: u64,
    /// The cluster for which signatures are made.
    cluster: u8,
}

impl Log {
    /// Cluster 1, which was hardened at hour 20.
    fn hardened(audited: u8) -> Self {
        let history = AuthorityHistory::new(origin(audited));
        let mut log = Self { history, written: SystemRecords::new(origin(1)), next: 0, cluster: 1 };
        log.commit(members(1), None).unwrap();
        log.commit(eraser(false), None).unwrap();
        log.commit(vec![hardening(1, 2)], Some(1)).unwrap();
        log
    }

    fn commit(&mut self, records: Vec<Record>, signer: Option<u8>) -> Result<(), Violation> {
        let transaction = self.transaction(records, signer);
        self.history.apply(&transaction)
    }

    fn transaction(&mut self, records: Vec<Record>, signer: Option<u8>) -> TransactionRecord {
        let index = LogIndex::new(self.next);
        let time = Micros::new(self.next * 10 * HOUR);
        self.next += 1;
        let mut writes: Vec<_> =
            records.into_iter().map(|(key, value)| self.written.next_write(&key, value)).collect();
        if let Some(seed) = signer {
            let subject = records_subject(self.written.revision(ADMIN_SIGNATURE_KEY) + 1, &writes);
            let signature = sign(seed, &origin(self.cluster).ledger(&LedgerName::system()), time, &subject);
            writes.push(self.written.next_write(ADMIN_SIGNATURE_KEY, signature.encode_to_vec()));
        }
        let put = |write: RecordWrite| {
            self.written.put(write.clone()).unwrap();
            let revision = Revision::new(write.revision);
            let value =
                Value { value: write.value, attributes: "".into(), index, revision, expires_at: None };
            OperationRecord {
                position: 0,
                kind: OpKind::Put,
                key: write.key,
                revision,
                prev_index: None,
                expires_at: None,
                value_len: 0,
                value_digest: Hash::ZERO,
                value: Some(value),
            }
        };
        let operations = writes.into_iter().map(put).collect();
        let author = Some(CLUSTER.to_owned());
        TransactionRecord {
            index,
            time,
            not_after: time,
            request_id: Hash::ZERO,
            author,
            unmarked_authority: None,
            op_count: 0,
            operations,
        }
    }

    fn check(&self, write: Write) -> Result<bool, Violation> {
        let operation = |key: &str| Operation {
            kind: write.kind,
            revision: Revision::FIRST,
            prev_index: None,
            expires_at: None,
            value_len: 0,
            value_digest: Hash::ZERO,
            key: key.into(),
        };
        let ledger = LedgerName::new(write.ledger).unwrap();
        let time = Micros::new(write.time);
        let subject = writes_subject(
            &Hash::ZERO,
            time,
            &[WriteDigest::of(&operation(write.signed_key.unwrap_or(write.key)))],
        );
        let signature =
            write.signer.map(|seed| sign(seed, &origin(self.cluster).ledger(&ledger), time, &subject));
        let transaction = AuthoredTransaction {
            leaf: TransactionLeaf {
                time,
                not_after: time,
                op_count: 1,
                ops_root: Hash::ZERO,
                request_id: Hash::ZERO,
                meta_digest: Hash::ZERO,
            },
            operations: vec![operation(write.key)],
            meta: SignedMeta { author: write.author.to_owned(), signature: None },
            meta_bytes: &AdminMeta { signature, request: vec![0; 32].into() }.encode_to_vec(),
        };
        self.history.check(&ledger, LogIndex::new(write.index), &transaction)
    }
}

/// A transaction of another ledger.
#[derive(Clone, Copy)]
struct Write {
    ledger: &'static str,
    index: u64,
    time: u64,
    kind: OpKind,
    key: &'static str,
    author: &'static str,
    signer: Option<u8>,
    /// The key that the signature is for, if it is not the one that is written.
    signed_key: Option<&'static str>,
}

const ERASURE: Write = Write {
    ledger: "people",
    index: 4,
    time: 25 * HOUR,
    kind: OpKind::Erase,
    key: "a",
    author: OPERATOR,
    signer: Some(1),
    signed_key: None,
};

#[track_caller]
fn finds<T: std::fmt::Debug>(result: Result<T, Violation>, words: &str) {
    let found = result.unwrap_err().to_string();
    assert!(found.contains(words), "{found}");
}

#[test]
fn a_change_of_system_records_needs_an_administrator() {
    finds(Log::hardened(1).commit(eraser(true), None), "requires an administrator's signature");
    finds(Log::hardened(1).commit(eraser(true), Some(STRANGER)), "not an administrator key");
    finds(Log::hardened(1).commit(eraser(true), Some(ERASER)), "no role");

    let mut log = Log::hardened(1);
    log.commit(vec![("ledgers/new".into(), Vec::new())], None).unwrap();
    let mut change = log.transaction(eraser(true), Some(RECOVERY));
    log.history.apply(&change).unwrap();
    assert_eq!(log.history.signatures(), 2);
    change.operations[2].revision = Revision::new(3);
    finds(log.history.apply(&change), "signed a different change");
    change.operations[0].value = None;
    finds(log.history.apply(&change), "withheld");
    change.operations[0].kind = OpKind::Delete;
    finds(log.history.apply(&change), "deleted");
}

#[test]
fn an_erasure_needs_a_key_that_had_the_role_at_that_time() {
    let mut log = Log::hardened(1);
    let unsigned = Write { signer: None, ..ERASURE };
    let by_eraser = Write { author: "dpo", signer: Some(ERASER), ..ERASURE };
    assert!(log.check(ERASURE).unwrap());
    assert!(log.check(by_eraser).unwrap());
    assert!(!log.check(Write { time: 15 * HOUR, ..unsigned }).unwrap());
    assert!(!log.check(Write { time: 20 * HOUR + 1, ..unsigned }).unwrap());
    finds(log.check(unsigned), "an erasure requires");
    finds(log.check(Write { signer: Some(STRANGER), ..ERASURE }), "not an administrator key");
    finds(log.check(Write { signed_key: Some("b"), ..ERASURE }), "signed a different change");
    finds(log.check(Write { author: OPERATOR, ..by_eraser }), "attributed to");
    finds(log.check(Write { ledger: "other", ..by_eraser }), "no role");
    finds(log.check(Write { time: 50 * HOUR, ..by_eraser }), "has expired");

    log.commit(eraser(true), Some(1)).unwrap();
    assert!(log.check(by_eraser).unwrap());
    finds(log.check(Write { time: 31 * HOUR, ..by_eraser }), "not an administrator key");
}

#[test]
fn signed_ledgers_and_the_audit_trail_refuse_other_writes() {
    let log = Log::hardened(1);
    let put = Write { kind: OpKind::Put, ledger: "signed", ..ERASURE };
    assert!(log.check(put).unwrap());
    assert!(!log.check(Write { signer: None, ledger: "other", ..put }).unwrap());
    finds(log.check(Write { signer: None, ..put }), "only signed writes");
    finds(log.check(Write { signer: Some(STRANGER), ..put }), "not an administrator key");

    let record = Write { ledger: "_audit", author: CLUSTER, signer: None, ..put };
    assert!(!log.check(record).unwrap());
    finds(log.check(Write { kind: OpKind::Delete, ..record }), "audit trail");
}

#[test]
fn a_lift_needs_a_key_that_was_registered_and_had_the_right_to_replace() {
    let mut log = Log::hardened(1);
    log.commit(principal("security", Role::Notary, NOTARY, false), Some(1)).unwrap();
    let signed = Write { time: 35 * HOUR, author: "security", signer: Some(NOTARY), ..ERASURE };
    let unseal = Write { kind: OpKind::Delete, key: "_seal/a", ..signed };
    let retract = Write { kind: OpKind::Put, key: "_privileged/a", ..signed };
    for write in [unseal, retract] {
        assert!(log.check(write).unwrap());
        assert!(log.check(Write { author: OPERATOR, signer: Some(1), ..write }).unwrap());
        assert!(!log.check(Write { time: 15 * HOUR, signer: None, ..write }).unwrap());
        finds(log.check(Write { signer: None, ..write }), "without a signature");
        finds(log.check(Write { signer: Some(STRANGER), ..write }), "not a valid registered key");
        finds(log.check(Write { time: 25 * HOUR, ..write }), "not a valid registered key");
        finds(log.check(Write { time: 50 * HOUR, ..write }), "has expired");
        finds(log.check(Write { author: "dpo", ..write }), "attributed to");
        finds(log.check(Write { author: "dpo", signer: Some(ERASER), ..write }), "no role");
        finds(log.check(Write { ledger: "other", ..write }), "no role");
        finds(log.check(Write { ledger: "signed", ..write }), "not an administrator key");
    }
    assert!(!log.check(Write { kind: OpKind::Put, signer: None, ..unseal }).unwrap());
    finds(log.check(signed), "not an administrator key");

    log.commit(principal("security", Role::Notary, NOTARY, true), Some(1)).unwrap();
    assert!(log.check(Write { time: 40 * HOUR + 1, ..unseal }).unwrap());
    finds(log.check(Write { time: 41 * HOUR, ..unseal }), "not a valid registered key");
}

#[test]
fn a_restore_replaces_the_keys_and_cannot_be_feigned() {
    finds(Log::hardened(1).commit(restore(true), None), "has not ended");
    finds(Log::hardened(2).commit(restore(false), None), "must keep that");

    let mut log = Log::hardened(2);
    log.commit(restore(true), None).unwrap();
    assert!(log.check(ERASURE).unwrap());
    finds(log.check(Write { index: 5, ..ERASURE }), "another cluster");
    log.cluster = 2;
    assert!(log.check(Write { index: 5, signer: Some(2), ..ERASURE }).unwrap());
    log.commit(eraser(true), Some(2)).unwrap();
    finds(log.commit(eraser(true), Some(1)), "not an administrator key");
}
