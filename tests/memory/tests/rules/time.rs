//! Block time, expiry and freshness.

use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::{KeyState, Micros, Precondition, PutOptions, ReadOptions, Transaction};
use quorate_memory::MemoryCluster;

use crate::support::{get, put};

const DAY: Duration = Duration::from_secs(24 * 3600);

#[tokio::test]
async fn old_entries_are_found_by_time_and_read_with_fresh_cosignatures() {
    let cluster = MemoryCluster::starting_ago(400 * DAY);
    let ledger = cluster.ledger().await.for_verdicts();
    let old = put(&ledger, "a", "old").await;
    assert_eq!(get(&ledger, "a", ReadOptions::new()).await.unwrap(), "old");
    cluster.advance(400 * DAY);
    let new = put(&ledger, "a", "new").await;
    assert!(Duration::from_micros(new.time.get() - old.time.get()) >= 400 * DAY);
    let between = Micros::new(old.time.get().midpoint(new.time.get()));
    let index = ledger.index_at(between).await.unwrap();
    assert_eq!(get(&ledger, "a", ReadOptions::new().at(index)).await.unwrap(), "old");
    assert_eq!(ledger.first_index_since(between).await.unwrap(), new.index);
}

#[tokio::test]
async fn a_value_expires_without_another_block() {
    let cluster = MemoryCluster::new();
    let ledger = cluster.ledger().await.for_verdicts();
    let lifetime = Duration::from_secs(240);
    let options = PutOptions::new().expires_at(clock::from_now(lifetime));
    let written = ledger.commit(Transaction::new().put_with("a", "one", options)).await.unwrap();
    assert_eq!(get(&ledger, "a", ReadOptions::new()).await.unwrap(), "one");
    cluster.advance(lifetime);
    for options in [ReadOptions::new(), ReadOptions::new().unverified()] {
        assert_eq!(ledger.get("a", options).await.unwrap().state, KeyState::Expired);
    }
    ledger
        .commit(Transaction::new().put("a", "two").precondition(Precondition::Absent("a".into())))
        .await
        .unwrap();
    assert_eq!(get(&ledger, "a", ReadOptions::new().at(written.index)).await.unwrap(), "one");
}

#[test]
#[should_panic(expected = "use MemoryCluster::starting_ago")]
fn block_time_cannot_be_far_ahead_of_the_wall_clock() {
    MemoryCluster::new().advance(DAY);
}
