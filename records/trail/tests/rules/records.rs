//! Links, carried positions and erasures.

use quorate_client::{Hash, Ledger, LogIndex, PutOptions, ReadOptions, Revision, Transaction};
use quorate_keys::Key;
use quorate_keys::registry::{EVENT_POSITION, TRAIL_LINK};
use quorate_memory::MemoryCluster;
use quorate_trail::{Carried, Erasures, EventRef, Link, Trail, complete_rotations};

async fn put(ledger: &Ledger, key: &Key, value: &str) -> LogIndex {
    let transaction = Transaction::new().put_reserved(key.clone(), value.to_owned(), PutOptions::new());
    ledger.commit(transaction).await.unwrap().index
}

async fn rotate(cluster: &MemoryCluster, trail: &mut Trail) {
    cluster.cut_over(trail.current().name());
    assert!(trail.refresh().await.unwrap());
}

#[tokio::test]
async fn positions_carry_over_until_they_are_replaced_or_deleted() {
    let cluster = MemoryCluster::new();
    let mut trail = Trail::open(&cluster.ledger().await).await.unwrap();
    let [idle, active, deleted] = ["idle", "active", "deleted"].map(|source| EVENT_POSITION.key(source));
    let idle_index = put(trail.current(), &idle, "1").await;
    put(trail.current(), &active, "1").await;
    put(trail.current(), &deleted, "1").await;
    rotate(&cluster, &mut trail).await;
    assert!(matches!(trail.carried_position(&idle).await.unwrap(), Carried::Pending));
    assert_eq!(complete_rotations(&trail).await.unwrap(), ["default"]);

    let active_index = put(trail.current(), &active, "2").await;
    put(trail.current(), &deleted, "2").await;
    trail.current().commit(Transaction::new().delete(deleted.clone())).await.unwrap();
    rotate(&cluster, &mut trail).await;
    assert_eq!(complete_rotations(&trail).await.unwrap(), ["default.trail.000002"]);
    assert!(complete_rotations(&trail).await.unwrap().is_empty());

    for (key, expected) in
        [(idle, ("default", idle_index, "1")), (active, ("default.trail.000002", active_index, "2"))]
    {
        let Carried::Found(found) = trail.carried_position(&key).await.unwrap() else { panic!("{key}") };
        assert_eq!((found.ledger.name(), found.index, found.value.as_deref().unwrap()), expected);
    }
    assert!(matches!(trail.carried_position(&deleted).await.unwrap(), Carried::Absent));
}

#[tokio::test]
async fn a_forged_link_does_not_keep_the_true_one_out() {
    let cluster = MemoryCluster::new();
    let first = cluster.ledger().await;
    let mut trail = Trail::open(&first).await.unwrap();
    first.append("default", ["event"]).await.unwrap();
    rotate(&cluster, &mut trail).await;
    put(trail.current(), &TRAIL_LINK.root(), "forged").await;
    complete_rotations(&trail).await.unwrap();

    let last = first.single_ledger().current_checkpoint(ReadOptions::new().linearizable()).await.unwrap();
    let links: Vec<Link> =
        Link::read_all(trail.current()).await.unwrap().into_iter().map(|(_, link)| link).collect();
    assert_eq!(links, [Link::to("default", last.checkpoint())]);
}

#[tokio::test]
async fn only_erasing_a_stand_in_erases_an_event_and_nothing_undoes_it() {
    let cluster = MemoryCluster::new();
    let first = cluster.ledger().await;
    let mut trail = Trail::open(&first).await.unwrap();
    rotate(&cluster, &mut trail).await;
    let control = trail.control();
    let longest_key = "a/".repeat(512);
    let with_digest =
        |byte| EventRef::new("default", LogIndex::new(7), 2, longest_key.as_bytes(), &Hash::new([byte; 32]));
    let event = with_digest(1);
    put(&control, &event.stand_in(), "").await;
    let mut erasures = Erasures::read(&trail).await.unwrap();
    assert_eq!(erasures.in_ledger("default").count(), 0);

    let erased = control.commit(Transaction::new().erase(event.stand_in(), Revision::new(1))).await.unwrap();
    put(&control, &event.stand_in(), "").await;
    assert!(erasures.update(&trail).await.unwrap());
    assert!(!erasures.update(&trail).await.unwrap());
    for erasures in [erasures, Erasures::read(&Trail::single(&first)).await.unwrap()] {
        assert_eq!(erasures.erased_at(&event), Some(erased.index));
        assert_eq!(erasures.erased_at(&with_digest(2)), None);
    }
    assert_eq!(EventRef::of_stand_in(event.stand_in().to_string().replace("/7/", "/07/").as_bytes()), None);
}
