//! A leader whose connections are closed. No timeout ends in these tests, so any election is the work of `failover`.

use std::time::Duration;

use super::harness::Cluster;
use crate::consensus::ConsensusConfig;

fn patient(config: &mut ConsensusConfig) {
    config.heartbeat_ms = 1_000;
    config.election_min_ms = 600_000;
    config.election_max_ms = 1_200_000;
}

async fn led_by_node_1() -> Cluster {
    let cluster = Cluster::start(3, patient).await;
    cluster.write("first", 1).await;
    cluster.settled(1).await;
    assert_eq!(cluster.leader().await, (1, 1));
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_process_has_ended_is_replaced_by_a_node_that_is_willing() {
    let mut cluster = led_by_node_1().await;
    cluster.node(2).consensus.stand_for_election(false);
    cluster.kill(1).await;
    assert_eq!(cluster.leader_other_than(1).await, (3, 2));
    cluster.write("second", 1).await;
    cluster.settled(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_broken_connection_unseats_nobody() {
    let cluster = led_by_node_1().await;
    cluster.part(1, 2);
    // The next heartbeat ends the stream; then node 2 has its turns.
    tokio::time::sleep(Duration::from_secs(4)).await;
    let terms: Vec<u64> = cluster.nodes.values().map(|node| node.consensus.status().borrow().term).collect();
    assert_eq!(terms, [1, 1, 1]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_hears_its_leader_again_supports_no_other_candidate() {
    let cluster = led_by_node_1().await;
    // Each follower in turn takes the leader for gone. The other one still hears it, or hears it again.
    for follower in [2, 3] {
        cluster.part(1, follower);
        tokio::time::sleep(Duration::from_millis(3_500)).await;
        cluster.heal();
        cluster.write("after the blip", 1).await;
        cluster.settled(usize::try_from(follower).unwrap()).await;
    }
    assert_eq!(cluster.leader().await, (1, 1));
}
