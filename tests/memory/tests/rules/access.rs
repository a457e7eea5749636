//! Roles and hardening reach a client as they do from a node.

use futures::TryStreamExt as _;
use quorate_client::{Authority, LogRecord, Mark, PutOptions, ReadOptions, Transaction};
use quorate_core::system::access::Role;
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

#[tokio::test]
async fn marks_are_checked_and_transactions_stamped_only_after_the_upgrade() {
    let cluster = MemoryCluster::new();
    cluster.grant("app", Role::Writer);
    cluster.grant("security", Role::Notary);
    cluster.close();
    let (writer, notary) = (cluster.ledger_as("app").await, cluster.ledger_as("security").await);
    // The last mark counts, wherever it stands among the options.
    let options = PutOptions::new().mark(Mark::Approval).amendment().mark(Mark::Lift).attribute("a", "b");
    let lift = |once: &str| Transaction::new().put_with("k", "v", options.clone()).idempotency_key(once);

    cluster.set_before_upgrade(true);
    let old = writer.commit(lift("old")).await.unwrap().index;
    cluster.set_before_upgrade(false);
    assert!(writer.commit(lift("new")).await.unwrap_err().is_sealed());
    assert_eq!(writer.commit(lift("old")).await.unwrap().index, old);
    let value = writer.get("k", ReadOptions::new()).await.unwrap().value.unwrap();
    assert_eq!((value.mark(), value.is_amendment()), (Some(Mark::Lift), true));
    assert_eq!(value.described().unwrap().attributes.len(), 1);

    let ordinary = writer.commit(replacement()).await.unwrap().index;
    let approved = notary.commit(replacement()).await.unwrap().index;
    for (index, author, authority) in [
        (old, "app", Authority::Lift),
        (ordinary, "app", Authority::None),
        (approved, "security", Authority::Approve),
    ] {
        let (record, attribution) =
            notary.attributed_transaction(index, false, Default::default()).await.unwrap();
        assert_eq!((record.author.as_deref(), attribution.unmarked_authority()), (Some(author), authority));
        assert_eq!(notary.transaction(index).await.unwrap().unmarked_authority, Some(authority));
        for (contents, shown) in [(true, Some(authority)), (false, None)] {
            let leaf = notary.transactions(index, None, contents).try_next().await.unwrap();
            let Some(LogRecord::Transaction(record)) = leaf else { panic!("{leaf:?}") };
            assert_eq!(record.unmarked_authority, shown);
        }
    }
}
