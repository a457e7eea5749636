//! Commits, their rejections and their retries.

use futures::future::join_all;
use quorate_client::{Error, KeyState, Precondition, ReadOptions, Revision, Transaction, Wait};
use quorate_memory::MemoryCluster;

use crate::support::{get, put, rejection};

#[tokio::test]
async fn a_commit_has_a_receipt_that_satisfies_the_policy() {
    let cluster = MemoryCluster::new();
    let committed = put(&cluster.ledger().await, "a", "one").await;
    committed.receipt().unwrap().verify(&cluster.policy()).unwrap();
    assert_eq!(get(&cluster.ledger().await, "a", ReadOptions::new()).await.unwrap(), "one");
}

#[tokio::test]
async fn a_commit_that_does_not_wait_has_no_checkpoint() {
    let ledger = MemoryCluster::new().ledger().await;
    let committed = ledger.commit(Transaction::new().put("a", "one").wait(Wait::Committed)).await.unwrap();
    assert!(committed.checkpoint.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_commits_get_consecutive_revisions() {
    let ledger = MemoryCluster::new().ledger().await;
    let commits = join_all((0..20).map(|_| put(&ledger, "a", "one"))).await;
    let mut revisions: Vec<u64> = commits.iter().map(|committed| committed.revisions[0].get()).collect();
    revisions.sort_unstable();
    assert_eq!(revisions, Vec::from_iter(1..=20));
    let reads = join_all((0..20).map(|_| get(&ledger, "a", ReadOptions::new()))).await;
    assert!(reads.iter().all(|read| read.as_deref() == Some("one")));
}

#[tokio::test]
async fn a_failed_precondition_reports_the_state_of_its_key() {
    let ledger = MemoryCluster::new().ledger().await;
    let written = put(&ledger, "a", "one").await;
    let transaction = Transaction::new()
        .put("b", "two")
        .precondition(Precondition::at_revision("a", 1))
        .precondition(Precondition::Absent("a".into()));
    let rejection = rejection(&ledger, transaction).await;
    assert_eq!((&*rejection.reason, &*rejection.field), ("precondition_failed", "preconditions[1]"));
    let failed = rejection.precondition.unwrap();
    assert_eq!((failed.number, failed.exists), (1, true));
    assert_eq!((failed.revision, failed.index), (Some(Revision::FIRST), Some(written.index)));
    assert_eq!(get(&ledger, "b", ReadOptions::new()).await, None);
}

#[tokio::test]
async fn impossible_writes_are_rejected() {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await;
    assert_eq!(rejection(&ledger, Transaction::new().delete("a")).await.reason, "delete_of_absent");
    let erase = Transaction::new().erase("a", Revision::FIRST);
    assert_eq!(rejection(&ledger, erase).await.reason, "erase_of_unknown");
    let error =
        cluster.client().ledger("_system").commit(Transaction::new().put("a", "one")).await.unwrap_err();
    assert_eq!(error.denial(), Some("system_ledger"), "{error}");
}

#[tokio::test]
async fn an_idempotency_key_belongs_to_one_request_of_one_author() {
    let cluster = MemoryCluster::new();
    let alice = cluster.ledger_as("alice").await;
    let request = |value: &'static str| Transaction::new().put("a", value).idempotency_key("once");
    let first = alice.commit(request("one")).await.unwrap();
    let again = alice.commit(request("one")).await.unwrap();
    assert_eq!((first.known, again.known, again.index), (false, true, first.index));
    let reused = alice.commit(request("two")).await;
    assert!(matches!(reused, Err(Error::IdempotencyKeyReused { .. })), "{reused:?}");
    assert!(!cluster.ledger_as("bob").await.commit(request("one")).await.unwrap().known);
}

#[tokio::test]
async fn an_erased_value_is_gone_from_every_read() {
    let ledger = MemoryCluster::new().ledger().await;
    let written = put(&ledger, "a", "secret").await;
    let erasure = ledger.commit(Transaction::new().erase("a", Revision::FIRST)).await.unwrap();
    assert_eq!(
        ledger.get("a", ReadOptions::new()).await.unwrap().state,
        KeyState::Erased { at: erasure.index }
    );
    put(&ledger, "a", "public").await;
    assert_eq!(get(&ledger, "a", ReadOptions::new().at(written.index)).await, None);
    assert!(ledger.transaction(written.index).await.unwrap().operations[0].value.is_none());
    assert_eq!(ledger.history("a").all().await.unwrap()[1].erased_at, Some(erasure.index));
}

#[tokio::test]
async fn a_commit_whose_response_is_lost_is_applied_once() {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await;
    cluster.lose_next_response();
    assert!(put(&ledger, "a", "one").await.known);
    let next = put(&ledger, "a", "two").await;
    assert_eq!((next.known, next.revisions[0].get()), (false, 2));
}
