//! The name of a rotated trail never silently stands for its first ledger, whatever one node says.

use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use quorate_client::{
    CheckpointOptions, Client, Delivery, Error, Ledger, LogIndex, Policy, Query, ReadOptions, Transaction,
};
use quorate_core::key::CosignerKey;
use quorate_core::system::frozen::FreezeState;

use crate::freshness::{detach, sign_at};
use crate::support::model::{self, KEYS, node_key};
use crate::support::{Cluster, Mode, Node, client};

const NOW: ReadOptions = ReadOptions::new();

fn rotate(cluster: &Cluster) {
    cluster.model.lock().unwrap().freeze(FreezeState::Frozen, "rotated to default.trail.000002");
}

fn own_policy() -> Policy {
    let keys: Vec<_> = (1..=3).map(|node| node_key(node).verifier().clone()).collect();
    Policy::k_of_n(KEYS.log_key("default").verifier(), &keys, 2).unwrap()
}

/// A handle whose policy does not list `_system`.
fn without_system(nodes: &[&Node]) -> Ledger {
    let builder = Client::builder().endpoints(nodes.iter().map(|node| node.endpoint())).policy(own_policy());
    builder.timeout(Duration::from_secs(3)).build().unwrap().ledger("default")
}

#[track_caller]
fn assert_rotated<T>(result: Result<T, Error>) {
    let error = result.err();
    assert!(error.as_ref().is_some_and(Error::is_rotated), "{error:?}");
}

/// One call of each kind.
async fn reads(ledger: &Ledger, index: LogIndex) -> Vec<Result<(), Error>> {
    let mut results = Vec::new();
    for options in [NOW, NOW.unverified(), NOW.at(index), NOW.max_staleness(Duration::MAX)] {
        results.push(ledger.get("k", options).await.map(drop));
        results.push(ledger.get_many(&["k"], options).await.map(drop));
        results.push(ledger.scan(Query::everything(), options).all().await.map(drop));
    }
    results.extend([
        ledger.history("k").all().await.map(drop),
        ledger.transaction(index).await.map(drop),
        ledger.state_receipt("k").await.map(drop),
        ledger.checkpoint(CheckpointOptions::latest()).await.map(drop),
        ledger.newest_of_all(None).await.map(drop),
        ledger.inclusion_proof(index, None).await.map(drop),
        ledger.transactions(index, None, true).next().await.unwrap().map(drop),
        ledger.subscribe(index).stream().next().await.unwrap().map(drop),
    ]);
    results
}

#[tokio::test]
async fn every_read_refuses_unless_it_means_one_ledger() {
    let cluster = Cluster::start().await;
    let index = LogIndex::new(cluster.put("k", "first"));
    let handles = || [client(&cluster.all()).ledger("default"), without_system(&cluster.all())];
    cluster.model.lock().unwrap().freeze(FreezeState::Frozen, "the disks are full");
    for ledger in handles() {
        reads(&ledger, index).await.into_iter().for_each(Result::unwrap);
    }
    rotate(&cluster);
    for ledger in handles() {
        reads(&ledger, index).await.into_iter().for_each(assert_rotated);
        assert_rotated(ledger.transaction(LogIndex::new(1_000)).await);
        reads(&ledger.single_ledger(), index).await.into_iter().for_each(Result::unwrap);
    }
    cluster.model.lock().unwrap().freeze(FreezeState::Thawed, "");
    assert_rotated(client(&cluster.all()).ledger("default").get("k", NOW).await);
}

#[tokio::test]
async fn reads_share_their_check_and_only_their_own_handle_decides() {
    let cluster = Cluster::start().await;
    let node = &cluster.nodes[0];
    let ledger = client(&[node]).ledger("default");
    let single = ledger.single_ledger();
    let gets =
        async |handles: [&Ledger; 2]| join_all((0..40).map(|n| handles[n % 2].get(n.to_string(), NOW))).await;
    single.get("k", NOW).await.unwrap();
    assert!(gets([&ledger, &ledger]).await.iter().all(Result::is_ok));
    let checks = node.state().asked.iter().flatten().filter(|key| key.starts_with(b"frozen/")).count();
    assert!((1..10).contains(&checks), "{checks}");

    rotate(&cluster);
    let ledger = client(&[node]).ledger("default");
    let single = ledger.single_ledger();
    single.get("k", NOW).await.unwrap();
    for (n, got) in gets([&ledger, &single]).await.into_iter().enumerate() {
        assert_eq!(got.is_err_and(|error| error.is_rotated()), n % 2 == 0, "{n}");
    }
}

#[tokio::test]
async fn running_handles_and_subscriptions_notice_a_rotation() {
    let cluster = Cluster::start().await;
    let ledger = client(&cluster.all()).ledger("default");
    let request = || Transaction::new().put("last", "value").idempotency_key("once");
    let last = ledger.commit(request()).await.unwrap().index;
    ledger.get("k", NOW).await.unwrap();
    let mut deliveries = ledger.subscribe(LogIndex::new(0)).stream();
    deliveries.next().await.unwrap().unwrap();
    rotate(&cluster);

    let mut delivered = Vec::new();
    let end = loop {
        match deliveries.next().await.unwrap() {
            Ok(Delivery::Transaction(transaction)) => delivered.push(transaction.index),
            Ok(Delivery::UpTo { .. }) => {}
            end @ Err(_) => break end,
        }
    };
    assert_rotated(end);
    assert_eq!(delivered, [last]);
    assert_rotated(ledger.get("k", NOW).await);
    // A caller who took this for a refusal would write it again in the next ledger.
    assert_eq!(ledger.commit(request()).await.unwrap().index, last);
}

#[tokio::test]
async fn one_node_cannot_hide_a_rotation() {
    let cluster = Cluster::start().await;
    let liar = &cluster.nodes[0];
    detach(&cluster, liar);
    rotate(&cluster);
    let get = async || client(&cluster.all()).ledger("default").get("k", NOW).await;

    sign_at(&[liar], -100);
    let stale = NOW.max_staleness(Duration::from_secs(600));
    assert_rotated(client(&cluster.all()).ledger("default").get("k", stale).await);
    let alone = client(&[liar]).ledger("default").with_max_age(Duration::from_secs(90));
    assert!(alone.require_unrotated().await.unwrap_err().is_untrusted());
    assert_rotated(get().await);
    assert_rotated(without_system(&cluster.all()).get("k", NOW).await);
    liar.state().denies_freezes = true;
    assert_rotated(get().await);
    cluster.nodes[1].set_mode(Mode::Broken);
    assert!(matches!(get().await, Err(Error::Unavailable { .. })));
}

#[tokio::test]
async fn a_short_age_limit_does_not_apply_to_the_idle_system_ledger() {
    let cluster = Cluster::start().await;
    sign_at(&cluster.all(), -20);
    let builder =
        Client::builder().endpoints([cluster.nodes[0].endpoint()]).policies([own_policy(), model::policy(2)]);
    let ledger = builder.freshness(Duration::from_secs(2)).build().unwrap().ledger("default");
    ledger.require_unrotated().await.unwrap();
    ledger.with_max_age(Duration::from_secs(2)).require_unrotated().await.unwrap();
}

#[tokio::test]
async fn one_node_cannot_feign_a_rotation() {
    let cluster = Cluster::start().await;
    let liar = &cluster.nodes[0];
    detach(&cluster, liar);
    liar.state().model.lock().unwrap().freeze(FreezeState::Frozen, "rotated to default.trail.000002");
    without_system(&cluster.all()).get("k", NOW).await.unwrap();
    assert_rotated(without_system(&[liar]).get("k", NOW).await);
}

#[tokio::test]
async fn the_check_needs_no_witness_that_does_not_follow_system() {
    let cluster = Cluster::start().await;
    rotate(&cluster);
    let witness = CosignerKey::from_seed("witness.example", &[7; 32]).unwrap();
    let keys: Vec<_> = (1..=3).map(node_key).chain([witness]).map(|key| key.verifier().clone()).collect();
    let policy = |ledger| Policy::k_of_n(KEYS.log_key(ledger).verifier(), &keys, 4).unwrap();
    let builder = Client::builder()
        .endpoints([cluster.nodes[0].endpoint()])
        .policies([policy("default"), policy("_system")]);
    assert_rotated(builder.build().unwrap().ledger("default").require_unrotated().await);
}
