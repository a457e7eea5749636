//! How followers learn what is committed, when no heartbeat comes by itself.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::{sleep, timeout};

use super::harness::{Cluster, eventually};
use crate::consensus::ConsensusConfig;

/// For tasks to do what they can.
const MOMENT: Duration = Duration::from_millis(200);

fn without_heartbeats(config: &mut ConsensusConfig) {
    config.heartbeat_ms = 200_000;
    config.election_min_ms = 600_000;
    config.election_max_ms = 1_200_000;
}

fn notices_wait_for_ever(config: &mut ConsensusConfig) {
    without_heartbeats(config);
    config.commit_notice_wait = Duration::from_secs(3_600);
}

/// A cluster that node 1 leads, in which both followers have the whole log, of one block.
async fn replicating(tune: fn(&mut ConsensusConfig)) -> Cluster {
    let cluster = Cluster::start(3, tune).await;
    cluster.write("first", 1).await;
    let end = |node| cluster.node(node).consensus.status().borrow().last_log_index;
    eventually("the block at both", || (end(2) == end(1) && end(3) == end(1)).then_some(())).await;
    // For their answers.
    sleep(MOMENT).await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_block_or_a_read_says_what_is_committed() {
    let cluster = replicating(notices_wait_for_ever).await;
    let applied = |node| cluster.node(node).toy.present().blocks.len();
    cluster.write("more", 2).await;
    eventually("all but the last block", || (applied(2).min(applied(3)) >= 2).then_some(())).await;
    sleep(MOMENT).await;
    // The other one may have been sent the last block when it was committed already.
    assert_eq!(applied(2).min(applied(3)), 2, "no notice was sent");

    // The leader does not know that node 3 has the block when the read comes.
    cluster.net.delayed.send_replace([3].into());
    cluster.write("last", 1).await;
    for node in [3, 2] {
        timeout(100 * MOMENT, cluster.node(node).consensus.read_barrier()).await.unwrap().unwrap();
        assert_eq!(applied(node), 4);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_notice_waits_while_the_followers_are_awaited() {
    let cluster = replicating(notices_wait_for_ever).await;
    cluster.node(1).toy.awaited.store(true, Ordering::Relaxed);
    cluster.write("awaited", 1).await;
    cluster.settled(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_notice_is_sent_when_no_block_comes() {
    let cluster = replicating(without_heartbeats).await;
    cluster.write("last", 1).await;
    cluster.settled(2).await;
}
