//! Ledgers, system records, status and availability.

use std::time::Duration;

use quorate_client::{Error, Outcome, ReadOptions, Transaction};
use quorate_memory::MemoryCluster;

use crate::support::{get, put};

#[tokio::test]
async fn ledgers_are_created_listed_and_separate() {
    let cluster = MemoryCluster::new();
    let client = cluster.client();
    cluster.create_ledger("first");
    assert!(client.create_ledger("second").await.unwrap().verified);
    let again = client.create_ledger("first").await;
    assert!(matches!(&again, Err(Error::Rejected(why)) if why.reason == "ledger_exists"), "{again:?}");
    let ledgers = client.list_ledgers().await.unwrap();
    assert_eq!(Vec::from_iter(ledgers.iter().map(|ledger| &ledger.name)), ["default", "first", "second"]);
    put(&client.ledger("first"), "a", "one").await;
    assert_eq!(get(&client.ledger("second"), "a", ReadOptions::new()).await, None);
    let unknown = client.ledger("third").get("a", ReadOptions::new()).await;
    assert!(matches!(unknown, Err(Error::NotFound { .. })), "{unknown:?}");
}

#[tokio::test]
async fn system_records_are_readable() {
    let client = MemoryCluster::new().client();
    assert!(client.ledger("_system").get("cosigners", ReadOptions::new()).await.unwrap().value.is_some());
    assert!(client.hardening().await.unwrap().is_none());
    client.system_records().await.unwrap();
}

#[tokio::test]
async fn three_healthy_nodes_agree() {
    let client = MemoryCluster::new().client();
    client.ping().await.unwrap();
    let nodes = client.status().await.into_iter().map(|(_, status)| status.unwrap().node_id);
    assert_eq!(Vec::from_iter(nodes), [1, 2, 3]);
    assert_eq!(client.health().await.well().len(), 3);
    let ledger = client.ledger("default");
    let size = put(&ledger, "a", "one").await.size;
    assert_eq!(ledger.newest_of_all(None).await.unwrap().unwrap().checkpoint().size, size);
    assert!(
        ledger.compare_replicas().await.unwrap().replicas.iter().all(|replica| replica.checkpoint.is_ok())
    );
}

#[tokio::test]
async fn an_unavailable_cluster_applies_nothing_and_recovers() {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await;
    put(&ledger, "a", "one").await;
    cluster.set_available(false);
    let timeout = Duration::from_millis(100);
    let read = ledger.get("a", ReadOptions::new().timeout(timeout)).await;
    assert!(matches!(read, Err(Error::Unavailable { outcome: Outcome::NotDone, .. })), "{read:?}");
    let write = ledger.commit(Transaction::new().put("a", "two").timeout(timeout)).await;
    assert!(matches!(write, Err(Error::Unavailable { .. })), "{write:?}");
    cluster.set_available(true);
    assert_eq!(get(&ledger, "a", ReadOptions::new()).await.unwrap(), "one");
}

#[tokio::test]
async fn an_unsupported_call_says_so() {
    let error = MemoryCluster::new().client().admin().members().await.unwrap_err().to_string();
    assert!(error.contains("the in-memory cluster does not support /quorate.v1.Admin/"), "{error}");
}
