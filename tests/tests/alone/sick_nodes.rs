//! A node that is not well says so, and one that is stopped in good order is hardly missed.

use std::time::Duration;

use quorate_client::{Error, ReadOptions};
use quorate_tests::{
    clock::wait_until,
    cluster::Cluster,
    http,
    strace::{self, Faulty},
    writer::{self, Writers},
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_has_lost_its_majority_says_so_everywhere() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let leader = cluster.leader(&client).await;
    let others = (1..=3).filter(|id| *id != leader).collect::<Vec<_>>();
    others.iter().for_each(|id| cluster.kill(*id));
    let words = "this node leads, but a majority no longer answers it";
    let why = cluster.wait_unready(leader, words);
    for other in &others {
        assert!(why.contains(&format!("node {other} (")), "it does not say whom to ask: {why}");
    }
    let metric = |name| http::metric(cluster.nodes[&leader].http, name);
    assert_eq!(metric("quorate_ready"), Some(0));
    assert!(metric("quorate_leader_silence_seconds") >= Some(1));
    let read = cluster.client_of(leader).ledger("default").get("key", ReadOptions::new()).await;
    assert!(matches!(&read, Err(Error::Unavailable { last, .. }) if last.contains(words)), "{read:?}");
    others.iter().for_each(|id| cluster.start_node(*id));
    cluster.wait_ready();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_stopped_hands_over_first() {
    let mut cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let writers = Writers::start(client.clone(), 4);
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_millis(300)).await;
        let leader = cluster.leader(&client).await;
        let before = writers.count();
        assert_eq!(cluster.terminate(leader), Some(0), "{}", cluster.log(leader));
        assert!(cluster.log(leader).contains("leadership is handed over"), "{}", cluster.log(leader));
        writers.wait_for_more(before).await;
        cluster.start_node(leader);
        cluster.wait_ready();
    }
    writer::check(&client, &writers.stop().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_hangs_has_another_one_lead() {
    if !strace::available() {
        return;
    }
    let cluster = Cluster::start(3);
    let client = cluster.client("trust");
    let writers = Writers::start(client.clone(), 2);
    writers.wait_for_more(10).await;
    let slow = cluster.leader(&client).await;
    let disk = Faulty::attach(&cluster, slow, "fdatasync", "delay_exit=2000000");
    let leads = |id| cluster.metric(id, &["quorate_is_leader "]) == 1;
    wait_until("another one leads", || !leads(slow) && (1..=3).any(leads));
    assert_eq!(cluster.metric(slow, &["quorate_unwell "]), 1);
    let before = writers.count();
    writers.wait_for_more(before + 20).await;
    assert!(!leads(slow), "it leads again, and is still slow");
    drop(disk);
    writer::check(&client, &writers.stop().await).await;
}
