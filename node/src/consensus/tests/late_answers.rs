//! Answers that reach a leader long after they were given, as after a pause of its process.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::harness::{Cluster, eventually};
use crate::consensus::ConsensusConfig;

/// For tasks to do what they can.
const MOMENT: Duration = Duration::from_millis(200);

/// To node 1, no time passes.
fn only_node_1_is_patient(config: &mut ConsensusConfig) {
    config.election_min_ms = if config.node_id == 1 { 600_000 } else { 1_500 };
    config.election_max_ms = 2 * config.election_min_ms;
}

/// Answers that were on their way all the while say nothing about who leads now. The first one makes the old leader commit, and
/// queue a request that says so; the second one must not count as the answer to that.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_replaced_answers_no_read_on_old_acknowledgements() {
    let cluster = Cluster::start(3, only_node_1_is_patient).await;
    cluster.write("first", 1).await;
    cluster.settled(1).await;
    assert_eq!(cluster.leader().await, (1, 1));
    // For the answers about the first block.
    sleep(MOMENT).await;
    let status = |node| cluster.node(node).consensus.status().borrow().clone();
    let before = status(1).last_log_index;
    cluster.net.delayed.send_replace([2, 3].into());
    let old = cluster.node(1).consensus.submit(1, "old".into()).await.unwrap();
    eventually("the block at both", || {
        [2, 3].iter().all(|node| status(*node).last_log_index > before).then_some(())
    })
    .await;
    // For their syncs.
    sleep(MOMENT).await;
    cluster.isolate(1);
    let (leader, term) = cluster.leader_other_than(1).await;
    cluster.node(leader).consensus.propose(term, "new".into()).await.unwrap();
    let answers = async {
        sleep(MOMENT).await;
        cluster.net.delayed.send_replace([3].into());
        old.outcome().await.ok();
        sleep(MOMENT).await;
        cluster.net.delayed.send_replace([].into());
    };
    let (read, ()) = tokio::join!(timeout(10 * MOMENT, cluster.node(1).consensus.read_barrier()), answers);
    assert!(!matches!(read, Ok(Ok(_))), "a read of {:?}", cluster.node(1).toy.present().blocks);
}
