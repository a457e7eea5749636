//! Elections after a leader has sent different blocks for one entry, and has committed one of them.

use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_core::hash::sha256;
use quorate_proto::peer::v1 as pb;

use super::harness::{CLUSTER, Cluster, eventually, quick};
use crate::consensus::{Envelopes, LogEntry, LogId, NodeId, Payload, Role, Vote};

/// A cluster whose nodes are cut off from each other, and whose leader is played by the test.
struct Scene {
    cluster: Cluster,
    liar: Vote,
    honest: Vec<NodeId>,
    /// The last entry that all nodes have.
    common: LogId,
}

fn block(text: &'static str) -> Payload {
    Payload::Block(Bytes::from_static(text.as_bytes()))
}

impl Scene {
    async fn new(size: u64) -> Self {
        let mut cluster = Cluster::start(size, quick).await;
        cluster.write("common", 1).await;
        cluster.settled(1).await;
        let (leader, term) = cluster.leader().await;
        (1..=size).for_each(|node| cluster.isolate(node));
        let common = cluster.node(leader).consensus.applied().borrow().unwrap();
        cluster.kill(leader).await;
        let honest = cluster.nodes.keys().copied().collect();
        Self { cluster, liar: Vote { term: term + 5, node_id: leader, committed: true }, honest, common }
    }

    fn envelope(&self, to: NodeId) -> Option<pb::Envelope> {
        Some(Envelopes::new(CLUSTER, self.liar.node_id).to(to))
    }

    /// The id of the liar's entry at this distance from the common one.
    fn id(&self, offset: u64) -> LogId {
        LogId { term: self.liar.term, index: self.common.index + offset }
    }

    async fn append(&self, to: NodeId, prev: LogId, payloads: Vec<Payload>, commit: Option<LogId>) {
        let entry = |(index, payload)| LogEntry { id: LogId { term: self.liar.term, index }, payload }.into();
        let request = pb::AppendRequest {
            envelope: self.envelope(to),
            vote: Some(self.liar.into()),
            prev_log_id: Some(prev.into()),
            entries: (prev.index + 1..).zip(payloads).map(entry).collect(),
            leader_commit: commit.map(Into::into),
            ..Default::default()
        };
        let consensus = &self.cluster.node(to).consensus;
        let requests = stream::iter([request]).chain(stream::pending()).boxed();
        let answer = consensus.inbound().append(self.liar.node_id, requests).next().await.unwrap().unwrap();
        assert!(matches!(answer.result, Some(pb::append_response::Result::Accepted(_))), "{answer:?}");
        eventually("the commit", || (*consensus.applied().borrow() >= commit).then_some(())).await;
    }

    /// Commits one block on the `informed` nodes, and sends the other nodes the `forked` ones.
    async fn equivocate(&self, informed: &[NodeId], forked: &[&'static str]) {
        for &node in &self.honest {
            if informed.contains(&node) {
                self.append(node, self.common, vec![block("true")], Some(self.id(1))).await;
            } else {
                self.append(node, self.common, forked.iter().copied().map(block).collect(), None).await;
            }
        }
    }

    /// Reconnects the nodes, and leaves the elections to those with forked blocks.
    fn heal(&self, informed: &[NodeId]) {
        informed.iter().for_each(|node| self.cluster.node(*node).consensus.stand_for_election(false));
        self.cluster.heal();
    }

    /// Lets the `informed` nodes stand once a candidate has had two grants, which suffice for a pre-vote and a vote. One of them must
    /// win, and every node must apply their block.
    async fn assert_recovers(&self, informed: &[NodeId]) {
        let Self { cluster, .. } = self;
        let has_leader =
            || cluster.nodes.values().any(|node| node.consensus.status().borrow().role == Role::Leader);
        let has_tried = || {
            let grants = cluster.net.grants.lock().unwrap();
            grants.iter().any(|((voter, _), count)| informed.contains(voter) && *count >= 2)
        };
        eventually("a campaign", || (has_tried() || has_leader()).then_some(())).await;
        informed.iter().for_each(|node| cluster.node(*node).consensus.stand_for_election(true));
        let (leader, _) = cluster.leader().await;
        assert!(informed.contains(&leader), "node {leader} was elected with a forked block");
        cluster.write("after", 1).await;
        assert_eq!(cluster.settled(3).await, ["common-0", "true", "after-0"]);
    }

    /// Whether `voter` supports a candidate whose log ends at `committed`, with this last block.
    async fn grants(&self, voter: NodeId, committed: LogId, last_block: &str) -> bool {
        let hash = sha256(&[last_block.as_bytes()]).as_bytes().to_vec().into();
        // No lease holds back the leader's own campaign.
        let request = pb::VoteRequest {
            envelope: self.envelope(voter),
            vote: Some(Vote { term: self.liar.term + 1, committed: false, ..self.liar }.into()),
            last_log_id: Some(committed.into()),
            committed_block: Some(pb::CommittedBlock { log_id: Some(committed.into()), hash }),
            ..Default::default()
        };
        self.cluster.node(voter).consensus.inbound().vote(self.liar.node_id, request).await.unwrap().granted
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forked_log_of_equal_length_does_not_win() {
    let scene = Scene::new(3).await;
    let informed = &scene.honest[..1];
    scene.equivocate(informed, &["forked"]).await;
    scene.heal(informed);
    scene.assert_recovers(informed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_longer_forked_log_neither_wins_nor_prevents_an_election_after_a_restart() {
    let mut scene = Scene::new(3).await;
    let informed = [scene.honest[0]];
    scene.equivocate(&informed, &["forked", "longer"]).await;
    for node in scene.honest.clone() {
        scene.cluster.kill(node).await;
        scene.cluster.restart(node).await;
    }
    scene.heal(&informed);
    scene.assert_recovers(&informed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_forked_logs_of_five_do_not_win() {
    let scene = Scene::new(5).await;
    let informed = &scene.honest[..2];
    scene.equivocate(informed, &["forked", "longer"]).await;
    scene.heal(informed);
    scene.assert_recovers(informed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_cannot_be_transferred_to_a_forked_log() {
    let scene = Scene::new(3).await;
    let (informed, forked) = (&scene.honest[..1], scene.honest[1]);
    scene.equivocate(informed, &["forked"]).await;
    scene.cluster.node(forked).consensus.stand_for_election(false);
    scene.heal(informed);
    let request = pb::TransferLeaderRequest {
        envelope: scene.envelope(forked),
        from_leader: Some(scene.liar.into()),
        to_node_id: forked,
        last_log_id: Some(scene.id(1).into()),
    };
    let consensus = &scene.cluster.node(forked).consensus;
    consensus.inbound().transfer_leader(scene.liar.node_id, request).await.unwrap();
    eventually("a campaign", || (consensus.status().borrow().term > scene.liar.term).then_some(())).await;
    consensus.stand_for_election(true);
    scene.assert_recovers(informed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_disregards_only_the_uncommitted_entries_of_a_leader_that_equivocated() {
    let mut scene = Scene::new(3).await;
    let (voter, other) = (scene.honest[0], scene.honest[1]);
    let [blank, first, second, last] = [1, 2, 3, 4].map(|offset| scene.id(offset));
    for node in [voter, other] {
        let payloads = vec![Payload::Blank, block("first"), block("second"), block("last")];
        scene.append(node, scene.common, payloads, None).await;
    }
    assert!(!scene.grants(voter, second, "second").await, "the blocks are equal");
    assert!(!scene.grants(voter, blank, "other").await, "the fork precedes this leader");
    scene.append(voter, last, Vec::new(), Some(first)).await;
    assert!(!scene.grants(voter, first, "other").await, "the block is committed here");
    assert!(scene.grants(voter, second, "other").await);

    scene.liar.term += 1;
    scene.append(other, last, vec![block("of a later leader")], None).await;
    assert!(!scene.grants(other, second, "other").await, "a later leader may have committed its entries");
}
