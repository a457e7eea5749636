//! A node was away until the others had removed the part of the log that it needs. It gets a snapshot, even if it is killed while
//! receiving it. Then it equals the others, serves verified reads, knows the requests it missed, and can lead.

use std::{collections::BTreeSet, fs, time::Duration};

use quorate_client::{Client, Micros, ReadOptions, Transaction, Wait};
use quorate_tests::{
    audit, clock,
    cluster::{Cluster, small_logs},
    http,
    shell::operate,
};
use rand::{Rng as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

/// Writes while the node is away.
const WRITES: u64 = 4_000;
/// Writers at once: each write is a block of its own or shares one with at most this many.
const WRITERS: u64 = 16;
/// Kills while a snapshot is received.
const KILLS: u32 = 4;

async fn write(client: &Client, run: &str, writes: u64) {
    let ledger = client.ledger("default");
    let one = async |writer: u64| {
        for n in 0..writes / WRITERS {
            let transaction = Transaction::new()
                .put(format!("{run}/{writer}/{n}"), vec![b'v'; 512])
                .put(format!("hot/{writer}"), n.to_string());
            ledger.commit(transaction).await.unwrap();
        }
    };
    futures::future::join_all((0..WRITERS).map(one)).await;
}

/// Sends a request of this name; gives its index, and whether it was known.
async fn ask(client: &Client, name: &str) -> (u64, bool) {
    let not_after = Micros::new(clock::micros_from_now(Duration::from_secs(600)));
    let request = Transaction::new().put(name.to_owned(), "v").idempotency_key(name).not_after(not_after);
    let committed = client.ledger("default").commit(request).await.unwrap();
    (committed.index.get(), committed.known)
}

/// The database that is the present one: a node that installed a snapshot has another one.
fn database(cluster: &Cluster, id: u64) -> String {
    fs::read_to_string(cluster.path().join(format!("node-{id}/data/state/CURRENT"))).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_away_for_long_gets_a_snapshot() {
    let mut cluster = Cluster::start_with(3, small_logs);
    let client = cluster.client("trust");
    write(&client, "before", 160).await;
    let away = cluster.leader(&client).await % 3 + 1;
    let before = database(&cluster, away);
    let asked_before = ask(&client, "asked before").await;
    cluster.kill(away);
    let asked_while_away = ask(&client, "asked while away").await;
    write(&client, "while away", WRITES).await;
    cluster.start_node(away);
    cluster.wait_ready();
    audit::wait_equal(&cluster, &client).await;
    assert_ne!(database(&cluster, away), before, "it caught up, but not by a snapshot");
    assert!(cluster.metric(away, &["quorate_snapshots_installed_total"]) > 0, "{}", cluster.log(away));
    assert!(cluster.metric(away, &["quorate_snapshot_bytes_total{direction=\"installed\"}"]) > 0);
    let sent = (1..=3).map(|id| cluster.metric(id, &["quorate_snapshots_sent_total"])).sum::<u64>();
    assert!(sent > 0, "nobody counted a snapshot that was sent");
    assert!(cluster.log(away).contains("a snapshot was received and installed"), "{}", cluster.log(away));
    clock::wait_until("it purges its log", || cluster.log(away).contains("in case it holds erased values"));
    assert!(!cluster.log(away).contains("what was erased"), "nothing was: {}", cluster.log(away));

    operate(&cluster, &["member", "transfer", &away.to_string()]);
    assert_eq!(cluster.leader(&client).await, away);
    let only = cluster.client_of(away);
    let read = only.ledger("default").get("hot/0", ReadOptions::new()).await.unwrap();
    assert_eq!(read.value.unwrap().value, (WRITES / WRITERS - 1).to_string());
    let absent = only.ledger("default").get("never", ReadOptions::new()).await.unwrap();
    assert!(absent.value.is_none() && absent.checkpoint.is_some());
    for (name, (index, _)) in [("asked before", asked_before), ("asked while away", asked_while_away)] {
        assert_eq!(ask(&only, name).await, (index, true), "{name}: the snapshot brings what is known");
    }
    write(&client, "after", 64).await;
    audit::wait_equal(&cluster, &client).await;
    let log = audit::replicas(&cluster, &client, "default").await;
    assert!(log.leaves.len() as u64 > WRITES, "{} leaves", log.leaves.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow, and the test of a snapshot that is cut kills the receiver too: `make long NAME=cluster`"]
async fn a_node_killed_while_it_receives_a_snapshot_ends_equal() {
    let mut cluster = Cluster::start_with(3, small_logs);
    let client = cluster.client("trust");
    let away = cluster.leader(&client).await % 3 + 1;
    cluster.kill(away);
    let before = database(&cluster, away);
    write(&client, "while away", WRITES / 2).await;
    let mut interrupted = 0;
    for round in 0..KILLS {
        cluster.start_node(away);
        interrupted += u32::from(wait_incoming(&cluster, away, &before).await);
        tokio::time::sleep(Duration::from_millis(u64::from(round) * 7)).await;
        cluster.kill(away);
        write(&client, &format!("round {round}"), 320).await;
    }
    println!("{interrupted} of {KILLS} kills were while a snapshot came in");
    assert!(interrupted > 0, "no kill hit a snapshot on its way");
    cluster.start_node(away);
    cluster.wait_ready();
    audit::wait_equal(&cluster, &client).await;
    assert_ne!(database(&cluster, away), before, "it caught up, but not by a snapshot");
    audit::replicas(&cluster, &client, "default").await;
    let left = incoming(&cluster, away);
    assert!(left.is_empty(), "left over: {left:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_is_made_far_behind_the_others_is_certified() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let away = cluster.leader(&client).await % 3 + 1;
    cluster.kill(away);
    // Each is a checkpoint, and nodes keep the signatures of about a thousand in memory.
    for n in 0..WRITES {
        let put = Transaction::new().put("key", n.to_string()).wait(Wait::Committed);
        client.ledger("default").commit(put).await.unwrap();
    }
    cluster.configure(away, small_logs);
    cluster.start_node(away);
    // On a busy machine, applying all of them can take longer than a node has to become ready. It only has to make progress.
    let applied = || http::metrics(cluster.nodes[&away].http, &["quorate_raft_applied_index"]);
    for index in (0..=WRITES).step_by(200) {
        clock::wait_until("it applies more entries", || applied().is_some_and(|applied| applied >= index));
    }
    cluster.wait_ready();
    audit::wait_equal(&cluster, &client).await;

    // Snapshots are made one at a time: when there is another one, those of the way here are done with.
    let current = || fs::read(cluster.path().join(format!("node-{away}/data/state/STANDING"))).ok();
    let (before, start) = (current(), clock::now());
    while current() == before {
        assert!(clock::now() - start < Duration::from_secs(60), "no snapshot: {}", cluster.log(away));
        write(&client, "after", WRITERS).await;
    }
    assert_eq!(cluster.metric(away, &["quorate_snapshots_uncertified_total"]), 0, "{}", cluster.log(away));
}

/// Snapshots go so slowly that they can be cut on the way.
fn slow_snapshots(text: String) -> String {
    let text = small_logs(text);
    let changed = text.replace("busy_bytes_per_second = 33554432", "busy_bytes_per_second = 800000");
    let changed = changed.replace("\nbytes_per_second = 268435456", "\nbytes_per_second = 800000");
    assert!(changed.matches("= 800000").count() == 2, "{text}");
    changed
}

/// Waits until a node has so many bytes of a snapshot that it receives; gives how large it is.
async fn wait_received(cluster: &Cluster, id: u64, bytes: u64) -> u64 {
    let start = clock::now();
    while http::get(cluster.nodes[&id].http, "/metrics").is_err() {
        assert!(
            clock::now() - start < Duration::from_secs(20),
            "node {id} does not start: {}",
            cluster.log(id)
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    loop {
        let done = cluster.metric(id, &["quorate_snapshot_done_bytes{direction=\"received\"}"]);
        if done >= bytes {
            return cluster.metric(id, &["quorate_snapshot_total_bytes{direction=\"received\"}"]);
        }
        let installed = cluster.metric(id, &["quorate_snapshots_installed_total"]);
        assert_eq!(installed, 0, "it was installed before it could be cut");
        assert!(clock::now() - start < Duration::from_secs(20), "{done} bytes: {}", cluster.log(id));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_goes_on_where_it_was_cut_whoever_is_killed() {
    let mut cluster = Cluster::start_with(3, slow_snapshots);
    let client = cluster.client("trust");
    let leader = cluster.leader(&client).await;
    let away = leader % 3 + 1;
    cluster.kill(away);
    // The other values compress well, and what they leave depends on how the writers happen to share blocks.
    let mut incompressible = vec![0; 1 << 20];
    ChaCha8Rng::seed_from_u64(1).fill_bytes(&mut incompressible);
    client.ledger("default").commit(Transaction::new().put("large", incompressible)).await.unwrap();
    write(&client, "while away", WRITES).await;
    cluster.start_node(away);
    let total = wait_received(&cluster, away, 400_000).await;
    assert!(total > 2_000_000, "a snapshot of {total} bytes is over too soon");
    // It is shown while it is on its way, and writes go on.
    let statuses = client.status().await;
    let shown = statuses.into_iter().map(|(endpoint, status)| status.expect(&endpoint));
    let directions: BTreeSet<String> =
        shown.flat_map(|status| status.transfers).map(|transfer| transfer.direction).collect();
    assert_eq!(directions, BTreeSet::from(["received".to_owned(), "sent".to_owned()]));
    write(&client, "meanwhile", 160).await;

    cluster.kill(away);
    cluster.start_node(away);
    wait_received(&cluster, away, 800_000).await;
    let resumed = cluster.metric(away, &["quorate_snapshot_resumed_bytes_total"]);
    assert!(resumed >= 300_000, "a restarted receiver has kept {resumed} bytes");

    // Another leader makes another copy: it is sent from its beginning, but for what is equal.
    cluster.kill(leader);
    cluster.leader(&client).await;
    cluster.start_node(leader);
    write(&client, "under another leader", 160).await;
    cluster.wait_ready();
    audit::wait_equal(&cluster, &client).await;
    assert_eq!(cluster.metric(away, &["quorate_snapshots_installed_total"]), 1, "{}", cluster.log(away));
    assert_eq!(cluster.metric(away, &["quorate_snapshots_refused_total"]), 0);
    audit::replicas(&cluster, &client, "default").await;
}

/// The folders of snapshots that are being received.
fn incoming(cluster: &Cluster, id: u64) -> Vec<String> {
    let state = cluster.path().join(format!("node-{id}/data/state"));
    let names = fs::read_dir(state).unwrap().map(|entry| entry.unwrap().file_name());
    names
        .map(|name| name.to_string_lossy().into_owned())
        .filter(|name| name.starts_with("incoming"))
        .collect()
}

/// Waits until a snapshot comes in; `false` if it was installed before that could be seen.
async fn wait_incoming(cluster: &Cluster, id: u64, before: &str) -> bool {
    let start = clock::now();
    loop {
        if !incoming(cluster, id).is_empty() {
            return true;
        }
        if database(cluster, id) != before {
            return false;
        }
        assert!(clock::now() - start < Duration::from_secs(20), "no snapshot came in:\n{}", cluster.log(id));
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
