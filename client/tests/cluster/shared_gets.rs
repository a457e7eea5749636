//! Gets that begin at the same moment share a call. Each ends as it would alone.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use futures::{FutureExt as _, poll};
use quorate_client::{Client, Error, Ledger, MemoryTrust, ReadOptions};
use quorate_proto::v1;

use crate::support::{Cluster, Mode, Node, client, model};

const MANY: usize = 24;
/// How many gets in flight never share, and the key that tests use for them.
const FEW: usize = 3;
const FIRST: &str = "first";

fn key(n: usize) -> String {
    format!("key/{n}")
}

/// A cluster in which each key has itself as its value, and a client of its first node that has read one.
async fn start() -> (Cluster, Ledger) {
    let cluster = Cluster::start().await;
    cluster.nodes[0].peers_are_unknown();
    for n in 0..MANY {
        cluster.put(&key(n), &key(n));
    }
    let ledger = client(&[&cluster.nodes[0]]).ledger("default");
    get(&ledger, &key(0), ReadOptions::new()).await.unwrap();
    cluster.nodes[0].state().asked.clear();
    (cluster, ledger)
}

async fn get(ledger: &Ledger, key: &str, options: ReadOptions) -> Result<Option<String>, Error> {
    let read = ledger.get(key, options).await?;
    Ok(read.value.map(|value| String::from_utf8(value.value.to_vec()).unwrap()))
}

/// Makes these gets concurrently, after the few that are calls of their own.
async fn get_each(ledger: &Ledger, gets: Vec<(&str, ReadOptions)>) -> Vec<Result<Option<String>, Error>> {
    let all = [(FIRST, ReadOptions::new()); FEW].into_iter().chain(gets);
    join_all(all.map(|(key, options)| get(ledger, key, options))).await.split_off(FEW)
}

async fn get_all(ledger: &Ledger, keys: &[String]) -> Vec<Result<Option<String>, Error>> {
    get_each(ledger, keys.iter().map(|key| (key.as_str(), ReadOptions::new())).collect()).await
}

/// How many keys each call had since this was last asked, in ascending order; without those for [`FIRST`] alone, and the
/// checks for a rotation.
fn calls(node: &Node) -> Vec<usize> {
    let mut calls: Vec<usize> = node
        .state()
        .asked
        .drain(..)
        .filter(|keys| *keys != [FIRST] && *keys != ["frozen/default"])
        .map(|keys| keys.len())
        .collect();
    calls.sort_unstable();
    calls
}

fn keys(count: usize) -> Vec<String> {
    (0..count).map(key).collect()
}

#[tokio::test]
async fn each_gets_its_own_key_from_a_few_calls() {
    let (cluster, ledger) = start().await;
    let keys = keys(MANY);
    for (key, read) in keys.iter().zip(get_all(&ledger, &keys).await) {
        assert_eq!(read.unwrap().as_ref(), Some(key));
    }
    assert_eq!(calls(&cluster.nodes[0]), [8, 16]);
}

#[tokio::test]
async fn a_key_that_several_want_is_asked_for_once() {
    let (cluster, ledger) = start().await;
    let keys = [key(0), key(2), "never".to_owned(), key(2), key(1), key(2)];
    let reads: Vec<_> = get_all(&ledger, &keys).await.into_iter().map(Result::unwrap).collect();
    assert_eq!(reads, keys.map(|key| Some(key).filter(|key| key != "never")));
    assert_eq!(calls(&cluster.nodes[0]), [4]);
}

#[tokio::test]
async fn gets_with_other_options_are_not_in_one_call() {
    let (cluster, ledger) = start().await;
    let before = ledger.get(key(1), ReadOptions::new()).await.unwrap().size.last_index().unwrap();
    cluster.put(&key(1), "new");
    let (now, then) = (ReadOptions::new(), ReadOptions::new().at(before));
    let reads =
        get_each(&ledger, [now, now, now, then, then, now].map(|options| ("key/1", options)).into()).await;
    let reads: Vec<_> = reads.into_iter().map(|read| read.unwrap().unwrap()).collect();
    assert_eq!(reads, ["new", "new", "new", "key/1", "key/1", "new"]);
}

#[tokio::test]
async fn a_get_does_not_join_a_call_that_was_sent_before_it_began() {
    let (cluster, ledger) = start().await;
    let node = &cluster.nodes[0];
    node.set_mode(Mode::Hanging);
    let keys = keys(3);
    let mut earlier = pin!(get_all(&ledger, &keys));
    while node.state().asked.len() <= FEW {
        assert!(poll!(&mut earlier).is_pending());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    node.set_mode(Mode::Leader);
    cluster.put(&key(1), "new");
    let later = get_all(&ledger, &[key(1), key(1)]).await;
    assert!(later.into_iter().all(|read| read.unwrap().unwrap() == "new"));
}

#[tokio::test]
async fn callers_that_leave_or_cease_to_poll_hold_up_nobody() {
    let (cluster, ledger) = start().await;
    let keys = keys(FEW + 4);
    let mut gets: Vec<_> = keys.iter().map(|key| get(&ledger, key, ReadOptions::new()).boxed()).collect();
    for get in &mut gets {
        assert!(poll!(get).is_pending());
    }
    let last = gets.pop().unwrap();
    // The one after the one that began the group.
    drop(gets.remove(FEW + 1));
    assert_eq!(last.await.unwrap(), Some(key(FEW + 3)));
    assert_eq!(calls(&cluster.nodes[0]).last(), Some(&3));
}

#[tokio::test]
async fn a_get_ends_in_time_although_its_group_is_on_a_runtime_that_stands_still() {
    let (_cluster, ledger) = start().await;
    let short = ReadOptions::new().timeout(Duration::from_millis(200));
    let mut gets: Vec<_> = (0..=FEW).map(|_| get(&ledger, FIRST, short).boxed()).collect();
    let mut founder = gets.pop().unwrap();
    gets.iter_mut().for_each(|get| assert!(get.now_or_never().is_none()));
    let idle = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let entered = idle.enter();
    assert!((&mut founder).now_or_never().is_none());
    drop((founder, entered));
    let ended = tokio::time::timeout(Duration::from_secs(20), get(&ledger, "late", short)).await;
    idle.shutdown_background();
    assert!(matches!(ended, Ok(Err(Error::Unavailable { .. }))), "{ended:?}");
}

#[tokio::test]
async fn a_key_that_cannot_be_read_fails_its_own_get_only() {
    let (cluster, ledger) = start().await;
    cluster.nodes[0].state().unreadable = Some("key/2");
    let keys = keys(5);
    for (key, read) in keys.iter().zip(get_all(&ledger, &keys).await) {
        match key.as_str() {
            "key/2" => assert!(matches!(read, Err(Error::Server { .. })), "{read:?}"),
            _ => assert_eq!(read.unwrap().as_ref(), Some(key)),
        }
    }
    assert_eq!(calls(&cluster.nodes[0]), [1, 1, 1, 1, 1, 5]);
}

#[tokio::test]
async fn a_lie_in_a_shared_answer_is_told_to_all_and_not_asked_past() {
    let (cluster, ledger) = start().await;
    let swap = |response: &mut v1::GetManyResponse| response.answers.swap(0, 1);
    cluster.nodes[0].alter(|alterations| alterations.get_many = Some(Arc::new(swap)));
    let reads = get_all(&ledger, &keys(5)).await;
    assert!(reads.iter().all(|read| matches!(read, Err(Error::Untrusted { .. }))), "{reads:?}");
    assert_eq!(calls(&cluster.nodes[0]), [5]);
}

#[tokio::test]
async fn after_a_large_value_gets_are_calls_until_one_is_small() {
    let (cluster, ledger) = start().await;
    cluster.put("large", &"v".repeat(20_000));
    get(&ledger, "large", ReadOptions::new()).await.unwrap();
    get_all(&ledger, &keys(4)).await;
    assert_eq!(calls(&cluster.nodes[0]), [1; 5]);
    get_all(&ledger, &keys(4)).await;
    assert_eq!(calls(&cluster.nodes[0]), [4]);
}

#[tokio::test]
async fn single_gets_are_calls() {
    let (cluster, _) = start().await;
    let single = Client::builder().endpoints([cluster.nodes[0].endpoint()]).policy(model::policy(2));
    let single = single.trust(Arc::new(MemoryTrust::new())).single_gets();
    let ledger = single.build().unwrap().ledger("default");
    get(&ledger, &key(0), ReadOptions::new()).await.unwrap();
    get_all(&ledger, &keys(4)).await;
    assert_eq!(calls(&cluster.nodes[0]).last(), Some(&1));
}

#[tokio::test]
async fn a_shared_call_leaves_a_replica_that_freezes() {
    let cluster = Cluster::start().await;
    let ledger = client(&cluster.all()).ledger("default");
    get(&ledger, &key(0), ReadOptions::new()).await.unwrap();
    cluster.nodes[0].set_mode(Mode::Hanging);
    for read in get_all(&ledger, &keys(MANY)).await {
        assert_eq!(read.unwrap(), None);
    }
}
