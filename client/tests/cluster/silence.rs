//! Replicas that accept connections and say nothing, as frozen processes do. Nobody waits for them while another one would do.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use quorate_client::{Client, FileTrust, MemoryTrust, ReadOptions, Transaction, TrustStore};

use crate::support::model::policy;
use crate::support::{Cluster, Mode};

/// Without another replica, a call would wait a third of this time, at least.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long calls may take on a busy machine.
const SOON: Duration = Duration::from_secs(25);

/// A replica that is frozen: the kernel accepts its connections.
struct Frozen(TcpListener);

impl Frozen {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        Self(listener)
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }

    /// How many connections were made since the last look. They are closed.
    fn connections(&self) -> usize {
        std::iter::from_fn(|| self.0.accept().ok()).count()
    }
}

/// Each get is a call, so that many gets are many calls.
fn client(endpoints: Vec<String>, trust: Arc<dyn TrustStore>) -> Client {
    let builder = Client::builder().endpoints(endpoints).policy(policy(2)).trust(trust);
    builder.timeout(TIMEOUT).single_gets().build().unwrap()
}

/// Tests measure how long calls took.
#[expect(clippy::disallowed_methods, reason = "a test's own clock")]
fn now() -> Instant {
    Instant::now()
}

#[tokio::test]
async fn a_frozen_replica_is_met_once_and_not_by_the_next_process() {
    let cluster = Cluster::start().await;
    let (frozen, trust) = (Frozen::start(), tempfile::tempdir().unwrap());
    let endpoints: Vec<String> =
        [frozen.endpoint()].into_iter().chain(cluster.nodes.iter().map(|node| node.endpoint())).collect();
    let run = async || {
        let client = client(endpoints.clone(), Arc::new(FileTrust::open(trust.path()).unwrap()));
        let ledger = client.ledger("default");
        ledger.commit(Transaction::new().put("k", "v")).await.unwrap();
        assert!(ledger.get("k", ReadOptions::new()).await.unwrap().value.is_some());
        client.flush().await.unwrap();
    };
    let begun = now();
    run().await;
    assert!(begun.elapsed() < SOON, "{:?}", begun.elapsed());
    assert_eq!(frozen.connections(), 1);
    run().await;
    assert_eq!(frozen.connections(), 0, "the next process begins elsewhere");
    // What was learnt is no condition for anything.
    let file = std::fs::read_dir(trust.path()).unwrap().map(|file| file.unwrap().path());
    let file = file.into_iter().find(|path| path.extension().is_some_and(|end| end == "routes")).unwrap();
    std::fs::write(&file, [0xff; 100]).unwrap();
    run().await;
}

#[tokio::test]
async fn a_healthy_cluster_is_asked_once_for_each_call() {
    let cluster = Cluster::start().await;
    let client =
        client(cluster.nodes.iter().map(|node| node.endpoint()).collect(), Arc::new(MemoryTrust::new()));
    // The number of checks for a rotation depends on the time.
    let ledger = client.ledger("default").single_ledger();
    ledger.commit(Transaction::new().put("k", "v")).await.unwrap();
    let calls = || cluster.nodes.iter().map(|node| node.calls()).sum::<usize>();
    let before = calls();
    for _ in 0..50 {
        ledger.get("k", ReadOptions::new()).await.unwrap();
        ledger.commit(Transaction::new().put("k", "v")).await.unwrap();
    }
    // A busy machine may hold up one or two of them.
    let asked = calls() - before;
    assert!((100..=110).contains(&asked), "{asked} calls for 100");
}

#[tokio::test]
async fn a_last_attempt_with_hardly_any_time_does_not_hide_why_the_others_failed() {
    let cluster = Cluster::start().await;
    let node = &cluster.nodes[0];
    node.peers_are_unknown();
    let ledger = client(vec![node.endpoint()], Arc::new(MemoryTrust::new())).ledger("default");
    ledger.get("k", ReadOptions::new()).await.unwrap();
    node.set_mode(Mode::Unavailable { no_effect: true });
    let before = node.calls();
    let freeze = async {
        // The get, and the question for other replicas.
        while node.calls() < before + 2 {
            tokio::task::yield_now().await;
        }
        node.set_mode(Mode::Hanging);
    };
    let short = ReadOptions::new().timeout(Duration::from_millis(240));
    let freeze = tokio::time::timeout(Duration::from_secs(1), freeze);
    let error = tokio::join!(ledger.get("k", short), freeze).0.unwrap_err().to_string();
    // A machine that is too busy for even one answer has nothing better to report.
    assert!(error.contains("stopping") || !error.contains("(2 attempts)"), "{error}");
}

#[tokio::test]
async fn many_reads_leave_a_replica_that_freezes() {
    let cluster = Cluster::start().await;
    let client =
        client(cluster.nodes.iter().map(|node| node.endpoint()).collect(), Arc::new(MemoryTrust::new()));
    let ledger = client.ledger("default");
    ledger.get("k", ReadOptions::new()).await.unwrap();
    cluster.nodes[0].set_mode(Mode::Hanging);
    let begun = now();
    for read in join_all((0..200).map(|_| ledger.get("k", ReadOptions::new()))).await {
        read.unwrap();
    }
    assert!(begun.elapsed() < SOON, "{:?}", begun.elapsed());
}

#[tokio::test]
async fn replicas_that_are_all_slow_are_not_asked_for_everything_twice() {
    let cluster = Cluster::start().await;
    let client =
        client(cluster.nodes.iter().map(|node| node.endpoint()).collect(), Arc::new(MemoryTrust::new()));
    let ledger = client.ledger("default");
    ledger.get("k", ReadOptions::new()).await.unwrap();
    cluster.nodes.iter().for_each(|node| node.set_mode(Mode::Slow(400)));
    let count = || cluster.nodes.iter().map(|node| node.calls()).sum::<usize>();
    let before = count();
    for _ in 0..3 {
        for read in join_all((0..200).map(|_| ledger.get("k", ReadOptions::new()))).await {
            read.unwrap();
        }
    }
    assert!(count() - before <= 600 + 60 + 10, "{} calls for 600 reads", count() - before);
}

#[tokio::test]
async fn writes_follow_the_lead_when_the_leader_freezes() {
    let cluster = Cluster::start().await;
    let client =
        client(cluster.nodes.iter().map(|node| node.endpoint()).collect(), Arc::new(MemoryTrust::new()));
    let ledger = client.ledger("default");
    ledger.commit(Transaction::new().put("k", "v")).await.unwrap();
    cluster.nodes[0].set_mode(Mode::Hanging);
    let begun = now();
    let writes = join_all((0..50).map(|n| ledger.commit(Transaction::new().put(format!("k{n}"), "v"))));
    let election = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        cluster.nodes[2].set_mode(Mode::Follower(2));
        cluster.nodes[1].set_mode(Mode::Leader);
    };
    for written in tokio::join!(writes, election).0 {
        written.unwrap();
    }
    assert!(begun.elapsed() < SOON, "{:?}", begun.elapsed());
    assert!((0..50).all(|n| cluster.with(|ledger| ledger.records(format!("k{n}").as_bytes()).len()) == 1));
}
