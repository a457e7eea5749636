//! Linearizable reads that the reading node confirms itself, and their fallback.

use std::{sync::atomic::Ordering, time::Duration};

use tokio::time::timeout;

use super::harness::{Cluster, calm, eventually};
use crate::consensus::{ConsensusConfig, PreviewStep};

/// Node 1 leads, and never notices that it should not.
fn patient(config: &mut ConsensusConfig) {
    (config.election_min_ms, config.election_max_ms) = (600_000, 1_200_000);
}

async fn written(size: u64, tune: fn(&mut ConsensusConfig)) -> Cluster {
    let cluster = Cluster::start(size, tune).await;
    cluster.write("first", 1).await;
    cluster.settled(1).await;
    assert_eq!(cluster.leader().await, (1, 1));
    cluster
}

async fn reads(cluster: &Cluster, node: u64, within: Duration) -> bool {
    matches!(timeout(within, cluster.node(node).consensus.read_barrier()).await, Ok(Ok(_)))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_read_waits_for_the_responses_to_heartbeats() {
    let cluster = written(3, patient).await;
    cluster.net.delayed.send_replace([2, 3].into());
    for node in 1..=3 {
        assert!(reads(&cluster, node, Duration::from_secs(30)).await, "node {node}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_and_a_follower_are_no_quorum_of_five() {
    let cluster = written(5, patient).await;
    for other in 3..=5 {
        cluster.part(2, other);
    }
    assert!(reads(&cluster, 2, Duration::from_secs(30)).await, "the leader confirms in its place");
    for other in 3..=5 {
        cluster.part(1, other);
    }
    let moment = Duration::from_millis(300);
    assert_eq!(tokio::join!(reads(&cluster, 1, moment), reads(&cluster, 2, moment)), (false, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_are_current_whichever_nodes_run_an_older_release() {
    let cluster = written(5, calm).await;
    for (older, blocks) in [vec![], vec![1], vec![2, 3, 4, 5], vec![3, 4, 5]].into_iter().zip(2..) {
        *cluster.net.older.lock().unwrap() = older.into_iter().collect();
        cluster.write("next", 1).await;
        for node in cluster.nodes.values() {
            node.consensus.read_barrier().await.unwrap();
            assert_eq!(node.toy.present().blocks.len(), blocks);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_previews_its_commit_position_before_that_is_confirmed() {
    let cluster = written(3, patient).await;
    let leader = cluster.node(1);
    // The block is committed, but not applied, when the read arrives.
    leader.toy.held.store(true, Ordering::Relaxed);
    let before = leader.consensus.log().bounds().committed;
    let _proposal = leader.consensus.submit(1, "second".into()).await.unwrap();
    eventually("the commit", || (leader.consensus.log().bounds().committed > before).then_some(())).await;
    let mut seen = Vec::new();
    let mut preview =
        |step| seen.push((step == PreviewStep::Take).then(|| leader.toy.present().blocks.len()));
    let (position, ()) = tokio::join!(biased; leader.consensus.read_barrier_with(Some(&mut preview)), async {
        leader.toy.held.store(false, Ordering::Relaxed);
    });
    assert_eq!(position.ok(), *leader.consensus.applied().borrow());
    assert_eq!(seen, [Some(1), None, Some(2)]);
}
