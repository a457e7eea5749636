//! How followers learn what is committed, when no heartbeat comes by itself.

use std::{
    path::Path,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures::{StreamExt as _, stream};
use openraft::{entry::RaftEntry as _, raft::AppendEntriesRequest};
use tokio::time::{sleep, timeout};

use super::{
    harness::{Cluster, eventually},
    toy::{Toy, ToyState},
};
use crate::{
    consensus::{
        ConsensusConfig,
        commit_notice::CommitNotices,
        openraft_types::{RaftEntryOf, to_raft_id, to_raft_vote},
    },
    store::log::{LogId, Vote},
};

/// For tasks to do what they can.
const MOMENT: Duration = Duration::from_millis(200);
const FOR_EVER: Duration = Duration::from_secs(3_600);

fn notices(wait: Duration) -> (CommitNotices, Arc<Toy>) {
    let toy = Arc::new(Toy::new(Path::new("unused"), ToyState::default(), false));
    (CommitNotices::new(wait, toy.clone()), toy)
}

/// What is said to be committed in the request for this block, or in a notice.
async fn said(notices: &mut CommitNotices, block: Option<u64>, committed: u64) -> u64 {
    let id = |index| to_raft_id(LogId { term: 1, index });
    let request = AppendEntriesRequest {
        vote: to_raft_vote(Vote { term: 1, node_id: 1, committed: true }),
        prev_log_id: None,
        entries: block.map(id).map(RaftEntryOf::new_blank).into_iter().collect(),
        leader_commit: Some(id(committed)),
    };
    notices.next(&mut stream::iter([request]).fuse()).await.unwrap().leader_commit.unwrap().index
}

#[tokio::test]
async fn a_block_repeats_what_was_said_only_if_more_will_be_said_and_nobody_waits() {
    let (mut notices, toy) = notices(FOR_EVER);
    assert_eq!(said(&mut notices, Some(2), 1).await, 1);
    assert_eq!(said(&mut notices, Some(3), 2).await, 1);
    assert_eq!(said(&mut notices, Some(4), 4).await, 4, "no notice follows a block that is committed");
    assert_eq!(said(&mut notices, Some(6), 5).await, 4);
    assert_eq!(said(&mut notices, None, 6).await, 6);
    toy.awaited.store(true, Ordering::Relaxed);
    assert_eq!(said(&mut notices, Some(8), 7).await, 7);
}

#[tokio::test]
async fn blocks_that_keep_coming_say_what_is_committed_once_in_a_while() {
    let (mut notices, _) = notices(MOMENT);
    said(&mut notices, Some(2), 1).await;
    let mut last = 1;
    for block in 3..=6 {
        sleep(MOMENT / 4).await;
        last = said(&mut notices, Some(block), block - 1).await;
    }
    assert!(last > 1);
}

fn without_heartbeats(config: &mut ConsensusConfig) {
    config.heartbeat_ms = 200_000;
    config.election_min_ms = 600_000;
    config.election_max_ms = 1_200_000;
}

fn notices_wait_for_ever(config: &mut ConsensusConfig) {
    without_heartbeats(config);
    config.commit_notice_wait = FOR_EVER;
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
async fn a_read_says_what_is_committed() {
    let cluster = replicating(notices_wait_for_ever).await;
    let applied = |node| cluster.node(node).toy.present().blocks.len();
    cluster.write("more", 2).await;
    sleep(MOMENT).await;
    // The other one may have been sent the last block when it was committed already.
    assert!(applied(2).min(applied(3)) < 3, "no notice was sent");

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
