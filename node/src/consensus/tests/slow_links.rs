//! Followers behind links with little bandwidth.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::harness::{CLUSTER, Cluster, calm, eventually};
use crate::{consensus::ConsensusConfig, store::log::next_index};

fn keeps_little(config: &mut ConsensusConfig) {
    calm(config);
    (config.keep_entries, config.keep_bytes, config.snapshot.held_log_bytes) = (0, 1 << 10, 100 << 10);
    config.purge_grace = Duration::from_millis(500);
}

/// Writes blocks of 10 KiB and takes a snapshot. Returns the end of the leader's log.
async fn write_and_flush(cluster: &Cluster, blocks: usize) -> u64 {
    cluster.write(&"x".repeat(10 << 10), blocks).await;
    let leader = &cluster.node(1).consensus;
    let end = next_index(leader.log().bounds().last);
    leader.flush().await.unwrap();
    eventually("a snapshot", || (next_index(leader.status().borrow().flushed) == end).then_some(())).await;
    end
}

async fn purged_to(cluster: &Cluster, end: u64) -> u64 {
    let purged = || next_index(cluster.node(1).consensus.log().bounds().purged);
    eventually("a purge", || Some(purged()).filter(|purged| *purged >= end)).await
}

/// Node 3 is five blocks behind, which the leader keeps for it. Also returns the end of the leader's log.
async fn with_a_slow_follower() -> (Cluster, u64) {
    let cluster = Cluster::start(3, keeps_little).await;
    cluster.write("first", 1).await;
    cluster.settled(1).await;
    cluster.net.time_per_kib.lock().unwrap().insert(3, Duration::from_secs(5));
    let end = write_and_flush(&cluster, 5).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(purged_to(&cluster, end - 5).await, end - 5);
    (cluster, end)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_follower_holds_the_log_only_up_to_the_limit() {
    let (cluster, _) = with_a_slow_follower().await;
    let end = write_and_flush(&cluster, 10).await;
    purged_to(&cluster, end).await;
    cluster.settled(16).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_follower_delays_an_erasure_only_for_the_grace_period() {
    let (cluster, end) = with_a_slow_follower().await;
    cluster.node(1).consensus.purge(end - 1);
    purged_to(&cluster, end).await;
    cluster.settled(6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_entry_may_take_longer_than_the_timeout_while_its_bytes_arrive() {
    let cluster = Cluster::start(2, |_| {}).await;
    cluster.write("first", 1).await;
    let (leader, term) = cluster.leader().await;
    let (follower, limit) = (3 - leader, ConsensusConfig::new(CLUSTER, 1).timeouts().append);
    cluster.node(follower).consensus.stand_for_election(false);
    cluster.net.time_per_kib.lock().unwrap().insert(follower, limit / 20);
    let leader = &cluster.node(leader).consensus;
    let proposal = leader.submit(term, vec![b'x'; 24 << 10].into()).await.unwrap();
    let received = || leader.replication()[&follower].received_bytes;
    eventually("progress within the entry", || (1..24 << 10).contains(&received()).then_some(())).await;
    timeout(5 * limit, proposal.outcome()).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn resending_a_refused_entry_is_not_progress() {
    const SIZE: u64 = 6 << 10;
    let cluster = Cluster::start(2, calm).await;
    cluster.write("first", 1).await;
    let (leader, term) = cluster.leader().await;
    let follower = 3 - leader;
    cluster.net.time_per_kib.lock().unwrap().insert(follower, Duration::from_millis(75));
    let leader = &cluster.node(leader).consensus;
    let _proposal = leader.submit(term, "forged".repeat(1 << 10).into()).await.unwrap();
    let delivered = || cluster.net.delivered.lock().unwrap().get(&follower).copied();
    eventually("five attempts", || delivered().filter(|bytes| *bytes >= 5 * SIZE)).await;
    let counted = leader.replication()[&follower].received_bytes;
    assert!((1..=2 * SIZE).contains(&counted), "{counted} bytes counted as progress");
}
