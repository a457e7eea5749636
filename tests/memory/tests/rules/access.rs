//! Roles and hardening reach a client as they do from a node.

use quorate_client::{PutOptions, ReadOptions, Transaction};
use quorate_core::access::Role;
use quorate_memory::MemoryCluster;

fn with_roles() -> MemoryCluster {
    let cluster = MemoryCluster::new();
    cluster.grant("ci", Role::Builder);
    cluster.grant("security", Role::Notary);
    cluster.close();
    cluster
}

fn replacement() -> Transaction {
    Transaction::new().put("k", "v")
}

#[tokio::test]
async fn a_builder_is_told_why_it_cannot_write() {
    let cluster = with_roles();
    let builder = cluster.ledger_as("ci").await;
    // The order of the options does not matter, and the mark is not an attribute.
    let options = PutOptions::new().amendment().attribute("by", "ci").amendment();
    let amendment = || Transaction::new().put_with("k", "w", options.clone());
    builder.commit(replacement()).await.unwrap();
    assert!(builder.commit(replacement()).await.unwrap_err().needs_amendment());
    builder.commit(amendment()).await.unwrap();
    let value = builder.get("k", ReadOptions::new()).await.unwrap().value.unwrap();
    assert!(value.is_amendment());
    assert_eq!(value.described().unwrap().attributes.len(), 1);

    cluster.ledger_as("security").await.commit(Transaction::new().seal("k")).await.unwrap();
    assert!(builder.commit(amendment()).await.unwrap_err().is_sealed());
    let stranger = cluster.ledger().await.commit(replacement()).await.unwrap_err();
    assert_eq!(stranger.denial(), Some("not_permitted"));
}

#[tokio::test]
async fn only_principals_with_a_role_sign_in_a_hardened_cluster() {
    let cluster = with_roles();
    cluster.harden();
    let leader = cluster.ledger_as("operator").await;
    leader.commit(replacement().seal("k")).await.unwrap();
    assert!(leader.commit(replacement()).await.unwrap_err().needs_signature());
    cluster.ledger_as("security").await.commit(replacement().unseal("k")).await.unwrap();
    leader.commit(replacement()).await.unwrap();
}
