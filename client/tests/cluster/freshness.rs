//! Age limits, future-dated cosignatures, and the newest checkpoint of all nodes.

use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use quorate_client::{
    Distrust, Error, KeyState, LogIndex, MemoryTrust, Micros, PutOptions, Query, ReadOptions, Transaction,
    to_micros,
};
use quorate_core::evidence::EvidenceKind;
use quorate_core::note::SignedNote;
use quorate_proto::v1;

use crate::support::model::node_key;
use crate::support::{Cluster, Mode, Node, client, client_with};

const NOW: ReadOptions = ReadOptions::new();

#[expect(clippy::disallowed_methods, reason = "the client compares cosignatures with the real clock")]
fn from_now(seconds: i64) -> u64 {
    to_micros(SystemTime::now()).as_secs().saturating_add_signed(seconds)
}

/// Dates the notes that these nodes send this many seconds from now.
pub(crate) fn sign_at(nodes: &[&Node], seconds: i64) {
    nodes.iter().for_each(|node| node.state().cosign_time = from_now(seconds));
}

/// Gives a node its own copy of the ledgers, which later writes do not reach.
pub(crate) fn detach(cluster: &Cluster, node: &Node) {
    node.state().model = Arc::new(Mutex::new(cluster.model.lock().unwrap().clone()));
}

fn spoil_proofs(node: &Node) {
    node.alter(|alter| {
        alter.consistency = Some(Arc::new(|it: &mut v1::ConsistencyProofResponse| it.path.clear()))
    });
}

/// Makes node 2 sign its old checkpoint later than the newest one, which is rollback evidence against it alone.
fn postdate_own_cosignature(node: &Node) {
    node.state().cosigners = vec![1];
    let later = node.state().cosign_time + 1;
    let add = move |response: &mut v1::GetCheckpointResponse| {
        let proof = response.checkpoint.as_mut().unwrap();
        let mut note = SignedNote::parse(&proof.note).unwrap();
        note.add(node_key(2).cosign(note.checkpoint(), later).unwrap().to_line());
        proof.note = note.to_string();
    };
    node.alter(|alter| alter.checkpoint = Some(Arc::new(add)));
}

fn distrust(error: Error) -> Distrust {
    let Error::Untrusted { what, .. } = error else { panic!("{error}") };
    *what
}

#[tokio::test]
async fn only_verdicts_about_the_present_have_a_default_age_limit() {
    let cluster = Cluster::start().await;
    let index = LogIndex::new(cluster.put("a", "1"));
    sign_at(&cluster.all(), -400);
    let plain = client(&cluster.all()).ledger("default");
    let verdicts = plain.for_verdicts();
    let (first, second, get, scan, history) = tokio::join!(
        plain.get("a", NOW),
        plain.get("a", NOW),
        verdicts.get("a", NOW),
        verdicts.scan(Query::Prefix("a".into()), NOW).all(),
        verdicts.history("a").all(),
    );
    first.and(second).unwrap();
    for error in [get.unwrap_err(), scan.unwrap_err(), history.unwrap_err()] {
        assert!(matches!(distrust(error), Distrust::NotFresh { allowed_secs: 301, .. }));
    }
    verdicts.get("a", NOW.at(index)).await.unwrap();
    plain.with_max_age(Duration::from_secs(600)).for_verdicts().get("a", NOW).await.unwrap();
}

#[tokio::test]
async fn fresh_cosignatures_from_another_node_count_only_for_the_same_tree() {
    let cluster = Cluster::start().await;
    cluster.put("a", "trusted");
    sign_at(&cluster.all(), 0);
    sign_at(&[&cluster.nodes[0]], -400);
    client(&cluster.all()).ledger("default").for_verdicts().get("a", NOW).await.unwrap();

    let replaying = &cluster.nodes[0];
    let old = cluster.with(|ledger| ledger.size());
    detach(&cluster, replaying);
    cluster.put("a", "untrusted");
    let (note, path) =
        cluster.with(|it| (it.note(it.size(), &[2, 3], from_now(0)), it.consistency(old, it.size())));
    let newer = move |response: &mut v1::GetCheckpointResponse| {
        let proof = response.checkpoint.as_mut().unwrap();
        proof.note = note.to_string();
        proof.consistency = quorate_proto::convert::path_to_wire(&path);
    };
    replaying.alter(|alter| alter.checkpoint = Some(Arc::new(newer)));
    let read = client(&[replaying]).ledger("default").for_verdicts().get("a", NOW).await;
    assert!(distrust(read.unwrap_err()).is_stale());
}

#[tokio::test]
async fn future_dated_cosignatures_are_not_fresh_and_expire_nothing() {
    let cluster = Cluster::start().await;
    sign_at(&cluster.all(), 86_400);
    let ledger = client(&cluster.all()).ledger("default");
    for (lifetime, state) in [(3_600, KeyState::Present), (-60, KeyState::Expired)] {
        let options = PutOptions::new().expires_at(Micros::from_secs(from_now(lifetime)).unwrap());
        ledger.commit(Transaction::new().put_with("licence", "valid", options)).await.unwrap();
        assert_eq!(ledger.get("licence", NOW).await.unwrap().state, state);
    }
    assert_eq!(
        distrust(ledger.for_verdicts().get("licence", NOW).await.unwrap_err()),
        Distrust::FUTURE_DATED
    );
}

#[tokio::test]
async fn one_node_can_neither_hide_nor_block_the_newest_checkpoint() {
    let faults: [fn(&Node); 6] = [
        |_| {},
        |node| node.set_mode(Mode::Hanging),
        |node| node.set_mode(Mode::Broken),
        |node| node.state().cosigners = vec![2],
        postdate_own_cosignature,
        spoil_proofs,
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let cluster = Cluster::start().await;
        cluster.put("a", "trusted");
        cluster.nodes[..2].iter().for_each(|node| detach(&cluster, node));
        // The client has to discover the other two nodes.
        let ledger = client(&[&cluster.nodes[0]]).ledger("default");
        ledger.get("a", NOW).await.unwrap();
        cluster.put("a", "untrusted");
        fault(&cluster.nodes[1]);
        let newest = ledger.newest_of_all(None).await.unwrap().unwrap();
        assert_eq!(newest.checkpoint().size.get(), cluster.with(|it| it.size()), "fault {number}");
        assert_eq!(ledger.get("a", NOW).await.unwrap().value.unwrap().value, "untrusted", "fault {number}");
    }
}

#[tokio::test]
async fn two_certified_histories_block_the_newest_checkpoint() {
    for (writes, kind) in [(1, EvidenceKind::Fork), (2, EvidenceKind::Rewrite)] {
        let cluster = Cluster::start().await;
        while cluster.put("a", "1") < 8 {}
        detach(&cluster, &cluster.nodes[0]);
        let other = client(&[&cluster.nodes[0]]).ledger("default");
        other.commit(Transaction::new().put("a", "untrusted")).await.unwrap();
        for _ in 0..writes {
            cluster.put("a", "trusted");
        }
        let client = client(&cluster.all());
        let error = client.ledger("default").newest_of_all(None).await.unwrap_err();
        assert_eq!(error.evidence().map(|it| it.kind()), Some(kind), "{error}");
        assert!(!client.failover().retry_after(&error));
        client.ledger("default").get("a", NOW).await.unwrap_err();
    }
}

#[tokio::test]
async fn a_failover_tries_each_other_node_once() {
    let cluster = Cluster::start().await;
    cluster.nodes[..2].iter().for_each(|node| node.state().unreadable = Some("a"));
    let client = client(&cluster.all());
    let ledger = client.ledger("default");
    let mut failover = client.failover();
    while let Err(error) = ledger.get("a", NOW).await {
        assert!(failover.retry_after(&error), "{error}");
    }
    let denied = Error::denied("denied", "");
    let mut failover = client.failover();
    assert_eq!([(); 3].map(|()| failover.retry_after(&denied)), [true, true, false]);
}

#[tokio::test]
async fn one_false_consistency_proof_does_not_end_the_trust_in_a_ledger() {
    let cluster = Cluster::start().await;
    spoil_proofs(&cluster.nodes[0]);
    let store = Arc::new(MemoryTrust::new());
    let clients = [(); 2].map(|()| client_with(&cluster.all(), store.clone()));
    // Each client finds the other's checkpoint in the store, and needs a proof to link it.
    for client in clients.iter().cycle().take(4) {
        cluster.put("a", "1");
        client.ledger("default").get("a", NOW).await.unwrap();
    }
}
