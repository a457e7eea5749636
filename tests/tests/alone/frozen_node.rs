//! A node freezes: its kernel goes on accepting connections, and it says nothing. Commands, which are new processes, and
//! running clients go on with the other two.

use std::time::Duration;

use quorate_client::Transaction;
use quorate_tests::{clock::now, cluster::Cluster, process, shell::Shell};

/// For four commands, or a write during an election, on a busy machine. Waiting for the frozen node takes 3 s each time.
const SOON: Duration = Duration::from_secs(6);

/// Reads and writes with commands that have the frozen node first in their list.
fn four_commands(cluster: &Cluster, frozen: u64) {
    let mut endpoints = cluster.endpoints();
    endpoints.rotate_left(usize::try_from(frozen - 1).unwrap());
    let shell = Shell::of(cluster).with("QUORATE_ENDPOINTS", endpoints.join(","));
    let begun = now();
    for arguments in [&["get", "k"][..], &["put", "k", "w"], &["get", "k"], &["put", "k", "x"]] {
        let ran = shell.run(arguments);
        assert_eq!(ran.code, 0, "{}", ran.stderr);
    }
    assert!(begun.elapsed() < SOON, "{:?} for four commands", begun.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_waits_for_a_frozen_node() {
    let cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let ledger = client.ledger("default");
    ledger.commit(Transaction::new().put("k", "v")).await.unwrap();
    let leader = cluster.leader(&client).await;
    let follower = leader % 3 + 1;
    process::send(cluster.pid(follower), "STOP");
    four_commands(&cluster, follower);
    // Whoever asks every node says which one did not answer, long before the time is up.
    let shell = Shell::of(&cluster).within(Duration::from_secs(40));
    let status = shell.run(["status", "--timeout", "5m"]);
    assert_eq!(status.code, 0, "{}", status.stderr);
    assert!(status.stdout.contains("no answer"), "{}", status.stdout);
    process::send(cluster.pid(follower), "CONT");
    cluster.wait_ready();

    let leader = cluster.leader(&client).await;
    ledger.commit(Transaction::new().put("k", "y")).await.unwrap();
    process::send(cluster.pid(leader), "STOP");
    let begun = now();
    ledger.commit(Transaction::new().put("k", "z")).await.unwrap();
    assert!(begun.elapsed() < SOON, "{:?} for an election", begun.elapsed());
    four_commands(&cluster, leader);
    process::send(cluster.pid(leader), "CONT");
}
