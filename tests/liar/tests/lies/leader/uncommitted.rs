//! Lies about entries that the deceived node has not applied. The honest nodes recover from them without an administrator.

use quorate_client::ReadOptions;
use quorate_core::system::access::ANONYMOUS;
use quorate_liar::{
    leader::{FOLLOWERS, Leader},
    row::Row,
    stage,
};
use quorate_node::consensus::{LogId, Payload};

use super::requests::{block, commit, put, request};

pub(crate) async fn false_commit(leader: &mut Leader) -> Row {
    let never_sent = leader.view().applied().last.map(|last| LogId { index: last.index + 1_000, ..last });
    leader.claim_term().await.unwrap();
    for follower in FOLLOWERS {
        leader.send(follower, None, never_sent).await.unwrap();
        leader.send(follower, Some(Payload::Blank), None).await.unwrap();
    }
    leader.take_over().await.unwrap();
    commit(leader, request("default", ANONYMOUS, vec![put(b"after", "a false commit")])).await;
    let said = "both followers go on certifying writes".to_owned();
    Row { lie: "a commit of entries that it never sends", said, evidence: None, named: Vec::new() }
}

pub(crate) async fn fork(leader: Leader) -> Row {
    for follower in FOLLOWERS {
        let write = request("default", ANONYMOUS, vec![put(b"forked", follower.to_string())]);
        let payload = leader.seal(&block(vec![write]), leader.stolen.id, &leader.stolen.block);
        leader.send(follower, Some(payload), None).await.unwrap();
    }
    let cluster = leader.resign();

    // With node 1 gone, a certified response has the signatures of both honest nodes.
    let client = cluster.client("writer");
    let ledger = client.ledger("default");
    stage::put(&ledger, "after", "a fork").await;
    let value = ledger.get("forked", ReadOptions::new()).await.unwrap().value.unwrap().value;
    let kept = FOLLOWERS.into_iter().find(|follower| value == follower.to_string()).unwrap();
    let discarded = FOLLOWERS.into_iter().find(|follower| *follower != kept).unwrap();
    let convictions = async {
        let statuses = async || client.status().await.into_iter().filter_map(|(_, status)| status.ok());
        while statuses().await.filter(|status| status.convicted_nodes == [1]).count() < FOLLOWERS.len() {
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(30), convictions).await.expect("node 1 is convicted");
    assert!(!stage::evidence_of(&cluster.path().join(format!("node-{discarded}"))).is_empty());
    Row {
        lie: "a different uncommitted block for each follower",
        said: format!("node {discarded} replaces its block with that of node {kept}"),
        evidence: Some("equivocation".to_owned()),
        named: vec!["guilty".to_owned(), "node/1".to_owned()],
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_a_forked_block_is_not_elected_over_one_that_applied_the_other() {
    let leader = Leader::start().await.unwrap();
    let next = leader.view().applied().last.map(|last| LogId { index: last.index + 1, ..last });
    // Node 2 is the first to stand when the leader's port closes.
    for (follower, value, commit) in [(2, "altered", None), (3, "committed", next)] {
        let write = request("default", ANONYMOUS, vec![put(b"forked", value)]);
        let payload = leader.seal(&block(vec![write]), leader.stolen.id, &leader.stolen.block);
        leader.send(follower, Some(payload), commit).await.unwrap();
    }
    let cluster = leader.resign();

    let ledger = cluster.client("writer").ledger("default");
    stage::put(&ledger, "after", "a fork").await;
    assert_eq!(ledger.get("forked", ReadOptions::new()).await.unwrap().value.unwrap().value, "committed");
}
