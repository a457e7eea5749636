//! Leadership moves at a follower's request, or against the leader's will.

use std::time::Duration;

use quorate_proto::peer::v1 as pb;

use super::harness::{CLUSTER, Cluster, calm, eventually, member, quick};
use crate::consensus::{Envelopes, NodeId, Refusal, Role, Vote};

async fn led_by_node_1() -> Cluster {
    let cluster = Cluster::start(3, calm).await;
    cluster.write("first", 1).await;
    cluster.settled(1).await;
    assert_eq!(cluster.leader().await, (1, 1));
    let has_all = || cluster.node(1).consensus.replication().values().all(|node| node.matched.is_some());
    eventually("acknowledgements", || has_all().then_some(())).await;
    cluster
}

/// A vote request that overrides the leader's lease, as during a transfer.
fn campaign(from: NodeId, to: NodeId, term: u64) -> pb::VoteRequest {
    pb::VoteRequest {
        envelope: Some(Envelopes::new(CLUSTER, from).to(to)),
        vote: Some(Vote { term, node_id: from, committed: false }.into()),
        last_log_id: Some(pb::LogId { term, index: 1_000 }),
        pre_vote: false,
        leadership_transfer: true,
        committed_block: None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_can_request_leadership_only_for_itself_and_rarely() {
    let cluster = led_by_node_1().await;
    let leader = &cluster.node(1).consensus;
    let request = |from, to_node_id, term| pb::TransferLeaderRequest {
        envelope: Some(Envelopes::new(CLUSTER, from).to(1)),
        from_leader: Some(Vote { term, node_id: 1, committed: true }.into()),
        to_node_id,
        last_log_id: leader.log().bounds().last.map(Into::into),
    };
    for (from, request, why) in [
        (2, request(2, 3, 1), "only for itself"),
        (9, request(9, 9, 1), "only a voter"),
        (2, request(2, 2, 7), "in that term"),
        (2, pb::TransferLeaderRequest { last_log_id: None, ..request(2, 2, 1) }, "not caught up"),
    ] {
        let refusal = leader.inbound().transfer_leader(from, request).await.unwrap_err();
        assert!(refusal.to_string().contains(why), "{refusal}");
    }
    cluster.node(3).consensus.request_leadership(1).await.unwrap();
    assert!(cluster.node(2).consensus.request_leadership(1).await.is_err());
    assert_eq!(cluster.leader_other_than(1).await, (3, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deposed_leader_is_replaced_and_cannot_unseat_its_successor() {
    let cluster = led_by_node_1().await;
    for node in [2, 3] {
        cluster.node(node).consensus.set_deposed(1, true);
    }
    let (leader, term) = cluster.leader_other_than(1).await;
    cluster.write("it still follows", 1).await;
    cluster.settled(2).await;

    let deposed = &cluster.node(1).consensus;
    let successor = &cluster.node(leader).consensus;
    assert!(deposed.request_leadership(leader).await.is_err());
    assert!(successor.transfer_leadership(1).await.is_err());
    let refused = successor.inbound().vote(1, campaign(1, leader, term + 1)).await;
    assert!(matches!(refused, Err(Refusal::Deposed(1))), "{refused:?}");

    // From now on, it responds to every heartbeat with a higher term.
    assert!(deposed.inbound().vote(leader, campaign(leader, 1, term + 1)).await.unwrap().granted);
    tokio::time::sleep(Duration::from_millis(500)).await;
    let status = successor.status().borrow().clone();
    assert_eq!((status.role, status.term), (Role::Leader, term));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_that_deposes_the_leader_alone_follows_again() {
    let cluster = Cluster::start(3, quick).await;
    cluster.write("first", 1).await;
    cluster.settled(1).await;
    let (leader, _) = cluster.leader().await;
    cluster.node(leader % 3 + 1).consensus.set_deposed(leader, true);
    cluster.write("second", 1).await;
    cluster.settled(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_election_ends_isolation_at_once() {
    let mut cluster = Cluster::start(1, quick).await;
    cluster.create(2).await;
    let consensus = &cluster.node(2).consensus;
    consensus.isolated().await;
    consensus.initialize([(2, member(2))].into()).await.unwrap();
    let elected = consensus.status().wait_for(|status| status.role == Role::Leader).await.unwrap().clone();
    assert_eq!(elected.isolation, None);
    consensus.read_barrier().await.unwrap();
}
