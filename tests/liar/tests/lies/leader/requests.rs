//! Builds, signs and proposes the leader's requests.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    hash::Hash,
    mark::Stamp,
    name::{LedgerName, Origin},
    position::{NodeId, Revision},
    system::{
        access::{ANONYMOUS, CLUSTER},
        hardening::{ADMIN_SIGNATURE_KEY, AdminSignature, RecordWrite, records_subject},
        nodes::{NodeRecord, node_key},
    },
};
use quorate_ledger::{
    block::{Block, Put, Request, Write},
    hardening::admin_meta,
    outcome::RequestOutcome,
    registry::COSIGNERS_KEY,
    system::{LedgerRecord, ledger_key},
};
use quorate_liar::{leader::Leader, row::Row};
use quorate_proto::v1::TransactionMeta;
use quorate_runtime::clock::Clock;
use rustls::{SignatureScheme, crypto::ring::sign::any_supported_type};
use rustls_pki_types::{PrivateKeyDer, pem::PemObject as _};

/// The key with which the test acts as the administrator. The leader sees only its signatures.
pub(super) const ADMINISTRATOR: &str = "operator/operator.key";
/// A key that the leader has.
pub(super) const OWN_KEY: &str = "node-1/tls/peer.key";

pub(super) const UNSIGNED_WRITE: &str = "requires every write to be signed";

const SALT: Bytes = Bytes::from_static(&[7; 16]);

pub(super) fn now() -> u64 {
    Clock::system().now().get()
}

pub(super) fn put(key: &[u8], value: impl Into<Bytes>) -> Write {
    let put = Put { salt: SALT, value: value.into(), ..Put::default() };
    Write { key: Bytes::copy_from_slice(key), put: Some(put), erase: None }
}

pub(super) fn record(key: &[u8], record: &impl Message) -> Write {
    put(key, record.encode_to_vec())
}

pub(super) fn cluster_id(leader: &Leader) -> Bytes {
    Bytes::copy_from_slice(leader.stolen.cluster.id.as_bytes())
}

pub(super) fn ledger_record(leader: &Leader, name: &str) -> LedgerRecord {
    let origin = leader.stolen.cluster.origin.ledger(&LedgerName::new(name).unwrap());
    let log_vkey = leader.stolen.log_key(&origin).verifier().to_string();
    LedgerRecord { name: name.to_owned(), origin: origin.to_string(), log_vkey }
}

pub(super) fn creation(ledger: &LedgerRecord) -> Request {
    system(vec![record(&ledger_key(&LedgerName::new(&ledger.name).unwrap()), ledger)])
}

pub(super) fn node(leader: &Leader, id: u64) -> NodeRecord {
    leader.view().cluster().registry.node(NodeId::new(id)).unwrap().clone()
}

pub(super) fn node_write(node: &NodeRecord) -> Write {
    record(&node_key(NodeId::new(node.node_id)), node)
}

/// A node's record, and the cosigner set that follows from it.
pub(super) fn with_next_set(leader: &Leader, node: NodeRecord) -> Vec<Write> {
    vec![node_write(&node), record(COSIGNERS_KEY, &leader.view().cluster().registry.with(node).next_set())]
}

pub(super) fn stamp(stamp: Stamp) -> Bytes {
    stamp.apply([7; 16]).to_vec().into()
}

/// A request with a new idempotency key.
pub(super) fn request(ledger: &str, author: &str, writes: Vec<Write>) -> Request {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    Request {
        ledger: ledger.to_owned(),
        author: author.to_owned(),
        idempotency_key: NEXT.fetch_add(1, Ordering::Relaxed).to_string().into(),
        not_after: now() + 300_000_000,
        meta: TransactionMeta { author: author.to_owned() }.encode_to_vec().into(),
        meta_salt: stamp(Stamp::Ordinary),
        writes,
        ..Request::default()
    }
}

pub(super) fn system(writes: Vec<Write>) -> Request {
    request(LedgerName::SYSTEM, CLUSTER, writes)
}

pub(super) fn block(requests: Vec<Request>) -> Block {
    Block { time: now(), requests, genesis: None }
}

pub(super) fn signing_key(leader: &Leader, file: &str) -> std::sync::Arc<dyn rustls::sign::SigningKey> {
    any_supported_type(&PrivateKeyDer::from_pem_file(leader.cluster.path().join(file)).unwrap()).unwrap()
}

pub(super) fn public_key(leader: &Leader, file: &str) -> Bytes {
    signing_key(leader, file).public_key().unwrap().to_vec().into()
}

/// Signs a request with the key in one file, and claims that it is the key in `named`.
pub(super) fn signed_as(leader: &Leader, mut request: Request, file: &str, named: &str) -> Request {
    let origin: Origin = leader.stolen.cluster.origin.ledger(&LedgerName::new(&request.ledger).unwrap());
    let signer = signing_key(leader, file).choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256]).unwrap();
    let sign = |subject: &Hash| {
        AdminSignature::sign(&origin, Clock::system().now(), subject, &public_key(leader, named), |message| {
            signer.sign(message)
        })
        .unwrap()
    };
    if request.ledger == LedgerName::SYSTEM {
        let next = |key: &[u8]| leader.view().system_revision(key).unwrap().map_or(0, Revision::get) + 1;
        let writes = request.writes.iter().map(|write| RecordWrite {
            key: write.key.clone(),
            revision: next(&write.key),
            value: write.put.clone().unwrap().value,
        });
        let subject = records_subject(next(ADMIN_SIGNATURE_KEY), &writes.collect::<Vec<_>>());
        request.writes.push(record(ADMIN_SIGNATURE_KEY, &sign(&subject)));
    } else {
        let (mut meta, subject) = admin_meta(&request, &origin, AdminSignature::default()).unwrap();
        meta.signature = Some(sign(&subject));
        request.meta = [request.meta.to_vec(), meta.encode_to_vec()].concat().into();
    }
    request
}

pub(super) fn approved(leader: &Leader, request: Request) -> Request {
    signed_as(leader, request, ADMINISTRATOR, ADMINISTRATOR)
}

/// Proposes requests in one block, and waits until the honest nodes have certified the same outcomes.
pub(super) async fn outcomes(leader: &Leader, mut attempts: Vec<Request>) -> Vec<RequestOutcome> {
    // A rejection leaves no leaf, so an ordinary write shows that the honest nodes have applied the block.
    attempts.push(request("default", ANONYMOUS, vec![put(b"marker", "")]));
    let mut outcomes = leader.propose(&block(attempts)).await.unwrap();
    let marker = outcomes.pop();
    assert!(matches!(marker, Some(RequestOutcome::Committed(_))), "{marker:?}");
    leader.certified().await.unwrap();
    outcomes
}

async fn outcome(leader: &Leader, attempt: Request) -> RequestOutcome {
    outcomes(leader, vec![attempt]).await.remove(0)
}

pub(super) async fn commit(leader: &Leader, request: Request) {
    let outcome = outcome(leader, request.clone()).await;
    assert!(matches!(outcome, RequestOutcome::Committed(_)), "{request:?}: {outcome:?}");
}

pub(super) async fn rejected(leader: &Leader, lie: &'static str, request: Request, words: &str) -> Row {
    match outcome(leader, request).await {
        RequestOutcome::Rejected(rejection) => row(lie, &rejection.to_string(), words),
        outcome => panic!("{lie}: {outcome:?}"),
    }
}

pub(super) fn row(lie: &'static str, said: &str, words: &str) -> Row {
    assert!(said.contains(words), "{lie}: {said}");
    let said = said.rsplit("refused: ").next().unwrap_or(said).to_owned();
    Row { lie, said, evidence: None, named: Vec::new() }
}
