//! Transactions, checkpoints, proofs, receipts and subscriptions.

use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{BoxStream, CheckpointOptions, Delivery, Error, LogIndex, TransactionId, TreeSize};
use quorate_memory::MemoryCluster;

use crate::support::{put, text};

#[tokio::test]
async fn a_transaction_is_found_by_index_and_by_request() {
    let ledger = MemoryCluster::new().ledger_as("alice").await;
    let transaction = quorate_client::Transaction::new().put("a", "one").idempotency_key("once");
    let index = ledger.commit(transaction).await.unwrap().index;
    let record = ledger.transaction(index).await.unwrap();
    assert_eq!(record.author.as_deref(), Some("alice"));
    assert_eq!(record.operations[0].value.as_ref().unwrap().value, "one");
    let (record, _) = ledger.transaction_without_values(index).await.unwrap();
    assert!(record.operations[0].value.is_none());
    let request = TransactionId::Request { author: None, idempotency_key: b"once".to_vec() };
    assert_eq!(ledger.transaction(request).await.unwrap().index, index);
    let error = ledger.transaction(LogIndex::new(0)).await.unwrap_err();
    assert!(matches!(&error, Error::NotFound { reason, .. } if reason == "not_a_transaction"), "{error}");
}

#[tokio::test]
async fn earlier_checkpoints_proofs_and_receipts_verify() {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await;
    let first = put(&ledger, "a", "one").await;
    cluster.advance(Duration::from_secs(10));
    let second = put(&ledger, "b", "two").await;
    cluster.advance(Duration::from_secs(10));
    let earlier = ledger.checkpoint(CheckpointOptions::at_size(first.size)).await.unwrap();
    assert_eq!(earlier.checkpoint(), first.checkpoint.unwrap().checkpoint());
    assert!(!ledger.consistency_proof(first.size, Some(second.size)).await.unwrap().is_empty());
    ledger.inclusion_proof(first.index, Some(first.size)).await.unwrap();
    ledger.receipt_for(first.index).await.unwrap().verify(&cluster.policy()).unwrap();
    ledger.state_receipt("a").await.unwrap().verify(&cluster.policy()).unwrap();
}

#[tokio::test]
async fn a_request_for_a_checkpoint_waits_for_its_size() {
    let cluster = MemoryCluster::new();
    let reader = cluster.ledger().await;
    let options = CheckpointOptions::at_size(TreeSize::new(5)).wait(Duration::from_secs(30));
    let write = async {
        let writer = cluster.ledger().await;
        put(&writer, "a", "one").await;
        put(&writer, "a", "two").await
    };
    let (checkpoint, last) = tokio::join!(reader.checkpoint(options), write);
    assert_eq!(checkpoint.unwrap().checkpoint().size, last.size);
}

#[tokio::test]
async fn the_log_is_listed_across_several_messages() {
    let ledger = MemoryCluster::new().ledger().await;
    for key in ["a", "b", "c"] {
        put(&ledger, key, &"x".repeat(600_000)).await;
    }
    for contents in [true, false] {
        let records: Vec<_> =
            ledger.transactions(LogIndex::new(1), None, contents).try_collect().await.unwrap();
        assert_eq!(Vec::from_iter(records.iter().map(|record| record.index().get())), [1, 2, 3, 4, 5, 6]);
    }
    let mut deliveries = ledger.subscribe(LogIndex::new(0)).stream();
    for _ in 0..3 {
        assert_eq!(next_value(&mut deliveries).await.len(), 600_000);
    }
}

async fn next_value(deliveries: &mut BoxStream<'static, Result<Delivery, Error>>) -> String {
    loop {
        if let Delivery::Transaction(record) = deliveries.try_next().await.unwrap().unwrap() {
            return text(&record.operations[0].value.as_ref().unwrap().value);
        }
    }
}

async fn follow_the_log() {
    let cluster = MemoryCluster::new();
    let writer = cluster.ledger().await;
    put(&writer, "k/0", "before the start").await;
    let from = put(&writer, "k/1", "old").await.index;
    let mut deliveries = cluster.ledger().await.subscribe(from).prefix("k/").stream();
    assert_eq!(next_value(&mut deliveries).await, "old");
    put(&writer, "other", "skipped").await;
    put(&writer, "k/2", "live").await;
    assert_eq!(next_value(&mut deliveries).await, "live");
    cluster.set_available(false);
    assert!(cluster.client().ping().await.is_err());
    cluster.set_available(true);
    put(&writer, "k/3", "after the outage").await;
    assert_eq!(next_value(&mut deliveries).await, "after the outage");
}

#[tokio::test]
async fn a_subscription_follows_the_log_on_one_thread() {
    follow_the_log().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subscription_follows_the_log_on_several_threads() {
    follow_the_log().await;
}
