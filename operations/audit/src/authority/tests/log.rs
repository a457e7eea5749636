//! Builds histories of `_system`, and transactions to check against them.

use std::sync::Arc;

use prost::Message as _;
use quorate_client::{LogLeaf, Meta, OperationRecord, TransactionRecord, Value};
use quorate_core::authorship::{AuthorKey, BatchSignature, SignedMeta, WriteDigest};
use quorate_core::batch::{self, BatchTree, RootVerifier};
use quorate_core::block::BlockKey;
use quorate_core::entry::{OpKind, Operation, TransactionLeaf, meta_digest, ops_root};
use quorate_core::hash::Hash;
use quorate_core::key::CosignerKey;
use quorate_core::mark::Stamp;
use quorate_core::name::{ClusterId, ClusterOrigin, LedgerName, Origin};
use quorate_core::position::{LogIndex, Micros, NodeId, Revision};
use quorate_core::system::access::{
    CLUSTER, CredentialRecord, Grant, OPERATOR, PrincipalRecord, Role, credential_key, principal_key,
};
use quorate_core::system::epochs::CosignerSet;
use quorate_core::system::hardening::{
    ADMIN_SIGNATURE_KEY, AdminKey, AdminMeta, AdminSignature, HardeningRecord, RecordWrite, SystemRecords,
    records_subject, writes_subject,
};
use quorate_core::system::lineage::{Lineage, LineageLedger};
use quorate_core::system::nodes::{NodeRecord, NodeState};
use rustls::SignatureScheme;
use rustls::sign::SigningKey;

use crate::authored::AuthoredTransaction;
use crate::authority::history::AuthorityHistory;
use crate::authority::powers::Violation;

pub(super) const HOUR: u64 = 3_600_000_000;
/// Seeds of keys. The operator key of a cluster has the cluster's number as its seed.
pub(super) const RECOVERY: u8 = 10;
pub(super) const ERASER: u8 = 11;
pub(super) const STRANGER: u8 = 12;
pub(super) const NOTARY: u8 = 13;

pub(super) type Record = (Vec<u8>, Vec<u8>);

fn key(seed: u8) -> Arc<dyn SigningKey> {
    let pkcs8 = [hex::decode("302e020100300506032b657004220420").unwrap(), vec![seed; 32]].concat();
    rustls::crypto::ring::sign::any_eddsa_type(&pkcs8.into()).unwrap()
}

pub(super) fn public_key(seed: u8) -> Vec<u8> {
    key(seed).public_key().unwrap().to_vec()
}

fn sign(seed: u8, origin: &Origin, time: Micros, subject: &Hash) -> AdminSignature {
    let signer = key(seed).choose_scheme(&[SignatureScheme::ED25519]).unwrap();
    AdminSignature::sign(origin, time, subject, &public_key(seed), |message| signer.sign(message)).unwrap()
}

fn origin(cluster: u8) -> ClusterOrigin {
    ClusterOrigin::new("test.example/a", &ClusterId::new([cluster; 16])).unwrap()
}

pub(super) fn members(cluster: u8) -> Vec<Record> {
    let key = CosignerKey::from_seed(&origin(cluster).node(NodeId::new(1)), &[cluster; 32]).unwrap();
    let block_public_key = BlockKey::from_seed(&[cluster; 32]).public().as_bytes().to_vec().into();
    let node = NodeRecord {
        node_id: 1,
        vkey: key.verifier().to_string(),
        block_public_key,
        ..NodeRecord::default()
    }
    .in_state(NodeState::Member);
    let set = CosignerSet { epoch: cluster.into(), cosigners: vec![node.cosigner()] };
    vec![("cosigners".into(), set.encode_to_vec()), ("nodes/1".into(), node.encode_to_vec())]
}

pub(super) fn hardening(cluster: u8, hardened_at: u64) -> HardeningRecord {
    let eraser = AdminKey { public_key: public_key(ERASER).into(), principal: "dpo".to_owned() };
    HardeningRecord {
        cluster_id: vec![cluster; 16].into(),
        keys: vec![AdminKey::operator(public_key(cluster)), eraser],
        recovery_key: public_key(RECOVERY).into(),
        signed_ledgers: vec!["signed".to_owned()],
        hardened_at,
        last_unsigned_node: 1,
        ..HardeningRecord::default()
    }
}

pub(super) fn hardening_record(record: &HardeningRecord) -> Record {
    ("hardening".into(), record.encode_to_vec())
}

pub(super) fn eraser(revoked: bool) -> Vec<Record> {
    principal("dpo", Role::Eraser, ERASER, revoked)
}

/// A principal with a role on the ledger `people`, and its key.
pub(super) fn principal(name: &str, role: Role, seed: u8, revoked: bool) -> Vec<Record> {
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
pub(super) fn restore(stays_hardened: bool) -> Vec<Record> {
    let people = LineageLedger { name: "people".to_owned(), size: 5, ..LineageLedger::default() };
    let lineage = Lineage { number: 1, ledgers: vec![people], ..Lineage::default() };
    let mut records = members(2);
    records.push((lineage.key(), lineage.encode_to_vec()));
    records.extend(stays_hardened.then(|| hardening_record(&hardening(2, 0))));
    records
}

/// A history of `_system` with one transaction every ten hours.
pub(super) struct Log {
    pub(super) history: AuthorityHistory,
    written: SystemRecords,
    next: u64,
    /// The time of the next transaction.
    pub(super) time: u64,
    /// The cluster for which signatures are made.
    pub(super) cluster: u8,
}

impl Log {
    /// Cluster 1, which was hardened at hour 20.
    pub(super) fn hardened(audited: u8) -> Self {
        let history = AuthorityHistory::new(origin(audited));
        let mut log = Self { history, written: SystemRecords::new(origin(1)), next: 0, time: 0, cluster: 1 };
        log.commit(members(1), None).unwrap();
        log.commit(eraser(false), None).unwrap();
        log.commit(vec![hardening_record(&hardening(1, 2))], Some(1)).unwrap();
        log
    }

    pub(super) fn commit(&mut self, records: Vec<Record>, signer: Option<u8>) -> Result<(), Violation> {
        let transaction = self.transaction(records, signer);
        self.history.apply(&transaction)
    }

    pub(super) fn transaction(&mut self, records: Vec<Record>, signer: Option<u8>) -> TransactionRecord {
        let index = LogIndex::new(self.next);
        let time = Micros::new(self.time);
        self.time += 10 * HOUR;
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

    pub(super) fn check(&self, write: Write) -> Result<bool, Violation> {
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
        let origin = origin(self.cluster)
            .ledger(&LedgerName::new(write.signed_ledger.unwrap_or(write.ledger)).unwrap());
        let writes = [WriteDigest::of(&operation(write.signed_key.unwrap_or(write.key)))];
        let subject = writes_subject(&Hash::ZERO, time, &writes);
        let mut meta = SignedMeta {
            author: write.author.to_owned(),
            unsigned: write.is_flagged,
            ..SignedMeta::default()
        };
        let mut single = AdminMeta::default();
        match (write.signer, write.form) {
            (None, _) => {}
            (Some(seed), Form::Single) => {
                single = AdminMeta {
                    signature: Some(sign(seed, &origin, time, &subject)),
                    request: vec![0; 32].into(),
                };
            }
            (Some(seed), form) => {
                let tree = BatchTree::new(vec![batch::leaf(&[3; 16], &origin, &subject), Hash::ZERO]);
                let actual = if form == Form::Forged { STRANGER } else { seed };
                meta.batch = Some(BatchSignature {
                    origin: origin.as_str().to_owned(),
                    request: vec![0; 32].into(),
                    writes: WriteDigest::concat(&writes).into(),
                    public_key: public_key(seed).into(),
                    signature: AuthorKey::from_seed(&[actual; 32]).sign_batch(&tree).to_vec().into(),
                    nonce: vec![3; 16].into(),
                    path: tree.path(0).into(),
                });
            }
        }
        let meta = Meta {
            salt: write.stamp.map_or([0; 16], |stamp| stamp.apply([0; 16])),
            bytes: [meta.encode_to_vec(), single.encode_to_vec(), write.more_meta.to_vec()].concat(),
        };
        let operations = vec![operation(write.key).encode()];
        let (ops_root, meta_digest) = (ops_root(&operations), meta_digest(&meta.salt, &meta.bytes));
        let leaf = TransactionLeaf {
            time,
            not_after: time,
            op_count: 1,
            ops_root,
            request_id: Hash::ZERO,
            meta_digest,
        };
        let entry = LogLeaf { index: LogIndex::new(write.index), leaf: leaf.encode().to_vec(), operations };
        let transaction = AuthoredTransaction::read(&ledger, &entry, Some(&meta)).unwrap().unwrap();
        self.history.check(&ledger, entry.index, &transaction, &mut RootVerifier::default())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Single,
    Batch,
    /// A batch that names the signer's key, but was signed with another.
    Forged,
}

/// A transaction of another ledger.
#[derive(Clone, Copy)]
pub(super) struct Write {
    pub(super) ledger: &'static str,
    pub(super) index: u64,
    pub(super) time: u64,
    pub(super) kind: OpKind,
    pub(super) key: &'static str,
    pub(super) author: &'static str,
    pub(super) signer: Option<u8>,
    /// The key that the signature is for, if it is not the one that is written.
    pub(super) signed_key: Option<&'static str>,
    /// The same for the ledger.
    pub(super) signed_ledger: Option<&'static str>,
    pub(super) form: Form,
    pub(super) stamp: Option<Stamp>,
    /// Whether the metadata says that the credential is declared unsigned.
    pub(super) is_flagged: bool,
    pub(super) more_meta: &'static [u8],
}

pub(super) const ERASURE: Write = Write {
    ledger: "people",
    index: 4,
    time: 25 * HOUR,
    kind: OpKind::Erase,
    key: "a",
    author: OPERATOR,
    signer: Some(1),
    signed_key: None,
    signed_ledger: None,
    form: Form::Single,
    stamp: None,
    is_flagged: false,
    more_meta: &[],
};

#[track_caller]
pub(super) fn finds<T: std::fmt::Debug>(result: Result<T, Violation>, words: &str) {
    let found = result.unwrap_err().to_string();
    assert!(found.contains(words), "{found}");
}
