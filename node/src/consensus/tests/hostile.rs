//! Messages no correct peer sends: refused before Raft sees them, and the node goes on.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use quorate_proto::peer::v1 as pb;
use sha2::Digest as _;

use super::harness::{CLUSTER, Cluster, eventually, quick};
use crate::consensus::{Consensus, EnvelopeError, LogId, NodeId, Payload, Refusal, Vote};

fn envelope(from: NodeId, to: NodeId) -> Option<pb::Envelope> {
    Some(pb::Envelope { cluster_id: Bytes::from_static(&CLUSTER), from, to })
}

fn vote(term: u64, node_id: u64, committed: bool) -> Option<pb::Vote> {
    Some(Vote { term, node_id, committed }.into())
}

fn block(term: u64, index: u64, bytes: &'static [u8]) -> pb::Entry {
    let payload = Some(pb::entry::Payload::Block(Bytes::from_static(bytes)));
    pb::Entry { log_id: Some(LogId { term, index }.into()), payload }
}

/// Answer of `to` to a single append request.
async fn append(
    to: &Consensus,
    peer: NodeId,
    request: pb::AppendRequest,
) -> Result<pb::AppendResponse, Refusal> {
    let requests = stream::iter([request]).chain(stream::pending()).boxed();
    let first =
        tokio::time::timeout(Duration::from_secs(5), to.inbound().append(peer, requests).next()).await;
    first.unwrap().unwrap()
}

/// A cluster with ten blocks, a follower in it, its leader, and the term.
async fn follower() -> (Cluster, NodeId, NodeId, u64) {
    let cluster = Cluster::start(3, quick).await;
    cluster.write("block", 10).await;
    cluster.settled(10).await;
    let (leader, term) = cluster.leader().await;
    let follower = (1..=3).find(|node| *node != leader).unwrap();
    (cluster, follower, leader, term)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_of_another_cluster_sender_or_receiver_are_refused() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let stranger = 9;
    let other_cluster =
        Some(pb::Envelope { cluster_id: Bytes::from_static(&[1; 16]), from: leader, to: node });
    for envelope in [None, other_cluster, envelope(stranger, node), envelope(leader, stranger)] {
        let request = pb::VoteRequest {
            envelope: envelope.clone(),
            vote: vote(term + 1, leader, false),
            ..Default::default()
        };
        assert!(matches!(consensus.inbound().vote(leader, request).await, Err(Refusal::Envelope(_))));
        let request = pb::AppendRequest {
            envelope: envelope.clone(),
            vote: vote(term, leader, true),
            ..Default::default()
        };
        assert!(matches!(append(consensus, leader, request).await, Err(Refusal::Envelope(_))));
        let request = pb::ReadIndexRequest { envelope, ..Default::default() };
        assert!(matches!(consensus.inbound().read_index(leader, request).await, Err(Refusal::Envelope(_))));
    }
    let request = pb::ReadIndexRequest { envelope: envelope(leader, node), ..Default::default() };
    let wrong_connection = consensus.inbound().read_index(stranger, request).await;
    assert!(matches!(wrong_connection, Err(Refusal::Envelope(EnvelopeError::From { .. }))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn votes_in_the_name_of_others_are_refused() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let third = 6 - node - leader;
    for wrong in [vote(term + 1, third, false), vote(term + 1, leader, true), None] {
        let request = pb::VoteRequest { envelope: envelope(leader, node), vote: wrong, ..Default::default() };
        assert!(matches!(consensus.inbound().vote(leader, request).await, Err(Refusal::Malformed(_))));
    }
    assert_eq!(cluster.leader().await, (leader, term), "nothing changed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_that_do_not_follow_each_other_are_refused() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let last = consensus.status().borrow().last_log_index.unwrap();
    let prev = Some(LogId { term, index: last }.into());
    let wrong: [Vec<pb::Entry>; 4] = [
        vec![block(term, last + 2, b"gap")],
        vec![block(term, last + 1, b"a"), block(term, last + 1, b"twice")],
        vec![block(term + 1, last + 1, b"term of the future")],
        vec![pb::Entry { log_id: Some(LogId { term, index: last + 1 }.into()), payload: None }],
    ];
    for entries in wrong {
        let request = pb::AppendRequest {
            envelope: envelope(leader, node),
            vote: vote(term, leader, true),
            prev_log_id: prev,
            entries,
            leader_commit: None,
            ..Default::default()
        };
        assert!(matches!(append(consensus, leader, request).await, Err(Refusal::Malformed(_))));
    }
    cluster.write("still", 1).await;
    cluster.settled(11).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn numbers_that_would_overflow_and_commits_of_another_log_are_refused() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let last = consensus.log().bounds().last.unwrap();
    let (ahead, behind) = (LogId { term: term + 1, index: last.index + 1 }, LogId { term, index: 1_000 });
    for (by, prev, commit) in [
        (u64::MAX, last, last),
        (term, LogId { term, index: u64::MAX }, last),
        (term + 1, ahead, behind),
        (term + 1, last, LogId { term: term + 1, ..last }),
    ] {
        let request = pb::AppendRequest {
            envelope: envelope(leader, node),
            vote: vote(by, leader, true),
            prev_log_id: Some(prev.into()),
            entries: Vec::new(),
            leader_commit: Some(commit.into()),
            ..Default::default()
        };
        assert!(matches!(append(consensus, leader, request).await, Err(Refusal::Malformed(_))));
    }
    cluster.write("still", 1).await;
    cluster.settled(11).await;
}

/// A request of `from` as the leader of `term`.
fn entries_of(
    (from, term): (NodeId, u64),
    to: NodeId,
    prev: LogId,
    entries: Vec<pb::Entry>,
    commit: Option<LogId>,
) -> pb::AppendRequest {
    pb::AppendRequest {
        envelope: envelope(from, to),
        vote: vote(term, from, true),
        prev_log_id: Some(prev.into()),
        entries,
        leader_commit: commit.map(Into::into),
        ..Default::default()
    }
}

async fn wait_applied(consensus: &Consensus, id: LogId) {
    eventually("the entry is applied", || (*consensus.applied().borrow() == Some(id)).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_that_a_later_request_contradicts_does_not_stop_the_follower() {
    let (cluster, node, leader, term) = follower().await;
    cluster.isolate(node);
    let consensus = &cluster.node(node).consensus;
    let last = consensus.log().bounds().last.unwrap();
    let (liar, never_sent) = ((leader, term + 5), LogId { term, index: 1_000 });
    for prev in [last, never_sent] {
        append(consensus, leader, entries_of(liar, node, prev, Vec::new(), Some(never_sent))).await.unwrap();
    }
    let next = LogId { term: liar.1, index: last.index + 1 };
    let entries = vec![block(next.term, next.index, b"other")];
    append(consensus, leader, entries_of(liar, node, last, entries, None)).await.unwrap();
    append(consensus, leader, entries_of(liar, node, next, Vec::new(), Some(next))).await.unwrap();
    wait_applied(consensus, next).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_leader_replaces_an_uncommitted_block_that_differs_from_its_own() {
    let (cluster, node, leader, term) = follower().await;
    cluster.isolate(node);
    let consensus = &cluster.node(node).consensus;
    let last = consensus.log().bounds().last.unwrap();
    let (liar, successor) = ((leader, term + 5), (6 - node - leader, term + 6));
    let ids = [1, 2, 3].map(|offset| LogId { term: liar.1, index: last.index + offset });
    let blocks = |texts: &[&'static [u8]]| {
        ids.iter().zip(texts).map(|(id, text)| block(id.term, id.index, text)).collect::<Vec<_>>()
    };
    let send = async |from: (NodeId, u64), texts, commit| {
        append(consensus, from.0, entries_of(from, node, last, blocks(texts), commit)).await.unwrap();
        consensus.log().bounds().last
    };
    assert_eq!(send(liar, &[b"same", b"forked", b"later"], None).await, Some(ids[2]));
    assert_eq!(send(successor, &[b"same"], None).await, Some(ids[2]), "equal blocks truncate nothing");
    assert_eq!(send(successor, &[b"same", b"true"], Some(ids[1])).await, Some(ids[1]));
    wait_applied(consensus, ids[1]).await;
    let stored = consensus.log().read(ids[1].index, ids[2].index, 0).unwrap();
    assert_eq!(stored[0].payload, Payload::Block(Bytes::from_static(b"true")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_follower_has_not_recovered_until_it_reaches_the_reported_commit() {
    let (mut cluster, node, leader, term) = follower().await;
    cluster.isolate(node);
    cluster.kill(node).await;
    cluster.restart(node).await;
    let consensus = &cluster.node(node).consensus;
    let last = consensus.log().bounds().last.unwrap();
    let ids = [1, 2].map(|offset| LogId { term, index: last.index + offset });
    for (prev, id) in [(last, ids[0]), (ids[0], ids[1])] {
        assert!(!consensus.status().borrow().recovered);
        let entries = vec![block(id.term, id.index, b"missed")];
        append(consensus, leader, entries_of((leader, term), node, prev, entries, Some(ids[1])))
            .await
            .unwrap();
        wait_applied(consensus, id).await;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    eventually("recovery", || consensus.status().borrow().recovered.then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_follower_recovers_although_its_newest_entry_is_never_committed() {
    let (mut cluster, node, leader, term) = follower().await;
    cluster.isolate(node);
    cluster.kill(node).await;
    cluster.restart(node).await;
    let consensus = &cluster.node(node).consensus;
    let last = consensus.log().bounds().last.unwrap();
    let ids = [1, 2].map(|offset| LogId { term, index: last.index + offset });
    // Under steady load, each request brings a new entry and commits only earlier ones.
    for (prev, id) in [(last, ids[0]), (ids[0], ids[1])] {
        let entries = vec![block(id.term, id.index, b"new")];
        append(consensus, leader, entries_of((leader, term), node, prev, entries, Some(prev))).await.unwrap();
    }
    eventually("recovery", || consensus.status().borrow().recovered.then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_that_contradicts_a_committed_one_is_refused() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let committed = consensus.status().borrow().committed.unwrap();
    let request = pb::AppendRequest {
        envelope: envelope(leader, node),
        vote: vote(term + 5, leader, true),
        prev_log_id: Some(LogId { term, index: committed.index - 1 }.into()),
        entries: vec![block(term + 5, committed.index, b"slipped in")],
        leader_commit: None,
        ..Default::default()
    };
    let refused = append(consensus, leader, request).await;
    let theirs = LogId { term: term + 5, index: committed.index };
    assert!(
        matches!(refused, Err(Refusal::Contradiction { ours, theirs: t }) if ours == committed && t == theirs)
    );
    cluster.write("still", 1).await;
    assert_eq!(cluster.settled(11).await[9], "block-9");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_is_told_so_and_not_taken_for_a_liar() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let (committed, deposed) = (consensus.status().borrow().committed.unwrap(), 6 - node - leader);
    let request = pb::AppendRequest {
        envelope: envelope(deposed, node),
        vote: vote(term - 1, deposed, true),
        prev_log_id: Some(LogId { term: term - 1, index: committed.index - 1 }.into()),
        entries: vec![block(term - 1, committed.index, b"never committed")],
        leader_commit: None,
        ..Default::default()
    };
    let answer = append(consensus, deposed, request).await.unwrap().result;
    assert_eq!(answer, vote(term, leader, true).map(pb::append_response::Result::HigherVote));
    assert_eq!(cluster.settled(10).await[9], "block-9");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_restarted_follows_nobody_in_its_own_term() {
    let (mut cluster, liar, leader, term) = follower().await;
    cluster.isolate(leader);
    cluster.kill(leader).await;
    cluster.restart(leader).await;
    let consensus = &cluster.node(leader).consensus;
    let request = pb::AppendRequest {
        envelope: envelope(liar, leader),
        vote: vote(term, liar, true),
        ..Default::default()
    };
    assert!(matches!(append(consensus, liar, request).await, Err(Refusal::Malformed(_))));
    assert_eq!(consensus.log().bounds().vote, Some(Vote { term, node_id: leader, committed: true }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_block_that_the_guard_refuses_or_cannot_check_never_reaches_the_log() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let before = consensus.status().borrow().last_log_index.unwrap();
    let request = |bytes| pb::AppendRequest {
        envelope: envelope(leader, node),
        vote: vote(term, leader, true),
        prev_log_id: Some(LogId { term, index: before }.into()),
        entries: vec![block(term, before + 1, bytes)],
        leader_commit: None,
        ..Default::default()
    };
    assert!(matches!(append(consensus, leader, request(b"forged")).await, Err(Refusal::Block(_))));
    let answer = append(consensus, leader, request(b"unlinked")).await.unwrap().result;
    let matching = Some(LogId { term, index: before }.into());
    assert_eq!(answer, Some(pb::append_response::Result::Accepted(pb::AppendAccepted { matching })));
    assert_eq!(consensus.log().bounds().last.unwrap().index, before);
}

/// The header of a snapshot of one file with the bytes `four`.
fn header(name: &str, last: LogId, by: Option<pb::Vote>) -> pb::SnapshotHeader {
    let meta = pb::SnapshotMeta { last_log_id: Some(last.into()), ..Default::default() };
    let sha256 = Bytes::copy_from_slice(&sha2::Sha256::digest(b"four"));
    let files = vec![pb::SnapshotFile { name: name.to_owned(), size: 4, sha256 }];
    pb::SnapshotHeader { vote: by, meta: Some(meta), files, notes: vec!["a note".to_owned()] }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offers_that_make_no_sense_are_refused() {
    let (cluster, node, leader, term) = follower().await;
    let ahead = LogId { term, index: 1000 };
    let good = vote(term, leader, true);
    let mut no_hash = header("file", ahead, good);
    no_hash.files[0].sha256 = Bytes::from_static(b"short");
    let mut twice = header("file", ahead, good);
    twice.files.push(twice.files[0].clone());
    for refused in [
        header("../escape", ahead, good),
        header("", ahead, good),
        header("some.part", ahead, good),
        header("file", ahead, vote(term, leader, false)),
        header("file", LogId { term: term + 1, index: 1000 }, good),
        no_hash,
        twice,
    ] {
        let described = format!("{refused:?}");
        let offer = pb::SnapshotOffer { envelope: envelope(leader, node), header: Some(refused) };
        let answer = cluster.node(node).consensus.inbound().offer_snapshot(leader, offer).await;
        assert!(matches!(answer, Err(Refusal::Malformed(_))), "{answer:?} for {described}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_snapshots_are_refused_and_leave_nothing_behind() {
    let (cluster, node, leader, term) = follower().await;
    let consensus = &cluster.node(node).consensus;
    let ahead = LogId { term, index: 1000 };
    let data = |file, bytes: &'static [u8]| {
        let data = Bytes::from_static(bytes);
        pb::snapshot_chunk::Step::Data(pb::SnapshotData { file, offset: 0, data, last: true })
    };
    let good = vote(term, leader, true);
    let offer = async |header: pb::SnapshotHeader| {
        let offer = pb::SnapshotOffer { envelope: envelope(leader, node), header: Some(header) };
        consensus.inbound().offer_snapshot(leader, offer).await
    };
    let offered = header("file", ahead, good);
    let first = pb::snapshot_chunk::Step::Header(offered.clone());
    let other = pb::snapshot_chunk::Step::Header(header("another", ahead, good));
    let end = pb::snapshot_chunk::Step::End(pb::SnapshotEnd {});
    let mut uncertified = offered.clone();
    uncertified.notes.clear();
    let cases = [
        vec![data(0, b"four")],
        vec![other],
        vec![first.clone(), data(0, b"fuor")],
        vec![first.clone(), data(1, b"four")],
        vec![first.clone(), data(0, b"too long")],
        vec![first.clone(), end.clone()],
        vec![first.clone()],
        vec![first.clone(), first.clone()],
    ];
    let send = async |steps: Vec<pb::snapshot_chunk::Step>| {
        let chunk = move |step| pb::SnapshotChunk { envelope: envelope(leader, node), step: Some(step) };
        consensus.inbound().install_snapshot(leader, stream::iter(steps).map(chunk).boxed()).await
    };
    for steps in cases {
        let described = format!("{steps:?}");
        offer(offered.clone()).await.unwrap();
        let result = send(steps).await;
        assert!(
            matches!(
                result,
                Err(Refusal::Malformed(_) | Refusal::HashMismatch { .. } | Refusal::Snapshot(_))
            ),
            "{result:?} for {described}"
        );
    }
    // Without an offer nothing is taken.
    assert!(matches!(send(vec![first.clone()]).await, Err(Refusal::Snapshot(_))));
    // Complete, and not certified: refused as wrong, and nothing of it stays.
    offer(uncertified.clone()).await.unwrap();
    let refused = send(vec![pb::snapshot_chunk::Step::Header(uncertified), data(0, b"four"), end]).await;
    assert!(matches!(&refused, Err(Refusal::InvalidSnapshot(_))), "{refused:?}");
    let again = offer(offered).await.unwrap();
    let Some(pb::snapshot_answer::Result::Missing(missing)) = again.result else { panic!("{again:?}") };
    assert_eq!(missing.parts, [pb::MissingPart { file: 0, offset: 0 }]);
    cluster.write("still", 1).await;
    cluster.settled(11).await;
}
