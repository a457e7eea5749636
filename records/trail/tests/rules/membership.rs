//! Which ledgers belong to a trail.

use quorate_client::{EventStream, Transaction};
use quorate_memory::MemoryCluster;
use quorate_trail::{AppendOptions, Route, Trail, names};

async fn ledgers_of(cluster: &MemoryCluster, name: &str) -> Vec<String> {
    let trail = Trail::open(&cluster.client().ledger(name)).await.unwrap();
    trail.members().iter().map(|member| member.ledger.name().to_owned()).collect()
}

#[tokio::test]
async fn a_trail_has_every_rotated_ledger_in_order() {
    let cluster = MemoryCluster::new();
    let mut expected = vec!["default".to_owned()];
    assert_eq!(ledgers_of(&cluster, "default").await, expected);
    for _ in 0..20 {
        expected.push(cluster.cut_over(expected.last().unwrap()));
    }
    assert_eq!(ledgers_of(&cluster, "default").await, expected);
    assert_eq!(ledgers_of(&cluster, "default.trail.000003").await, ["default.trail.000003"]);

    let trail = Trail::open(&cluster.ledger().await).await.unwrap();
    let began = trail.members()[5].since.unwrap();
    let around: Vec<_> = trail.members_between(Some(began), Some(began)).map(|it| it.ledger.name()).collect();
    assert_eq!(around, expected[4..6]);
}

#[tokio::test]
async fn only_a_freeze_extends_a_trail_and_nothing_shortens_it() {
    let cluster = MemoryCluster::new();
    cluster.create_ledger("default.trail.000002");
    cluster.create_ledger("default.trail.000003");
    assert_eq!(ledgers_of(&cluster, "default").await, ["default"]);
    for reason in [
        "rotated to other.trail.000002",
        "rotated to default",
        "rotated to default.trail.+00002",
        "rotated to default.trail.999999",
    ] {
        cluster.freeze("default", reason);
        cluster.thaw("default", "rotated to default.trail.000002");
        assert_eq!(ledgers_of(&cluster, "default").await, ["default"], "{reason}");
    }
    cluster.freeze("default", &names::rotation_reason("default.trail.000003"));
    cluster.thaw("default", "");
    cluster.freeze("default", &names::rotation_reason("default.trail.000002"));
    assert_eq!(ledgers_of(&cluster, "default").await, ["default", "default.trail.000003"]);
}

#[tokio::test]
async fn later_rotations_agree_with_their_histories_whatever_else_was_frozen() {
    let cluster = MemoryCluster::new();
    let second = cluster.cut_over("default");
    cluster.freeze(&second, "the disks are full");
    cluster.thaw(&second, "");
    let third = cluster.cut_over(&second);
    let fourth = cluster.cut_over(&third);
    let fifth = cluster.cut_over(&fourth);
    cluster.thaw(&fourth, "");
    cluster.freeze(&fifth, "rotated to other.trail.000006");
    for stranger in ["default.trail.000003x", "default.trail.000009"] {
        cluster.create_ledger(stranger);
        cluster.freeze(stranger, &names::rotation_reason("default.trail.000010"));
    }
    assert_eq!(ledgers_of(&cluster, "default").await, ["default", &second, &third, &fourth, &fifth]);
    let trail = Trail::open(&cluster.ledger().await).await.unwrap();
    for member in trail.members() {
        let alone = trail.client().rotation_of(member.ledger.name()).await.unwrap();
        assert_eq!(
            member.rotation.as_ref().map(|it| (it.index, it.time)),
            alone.map(|it| (it.index, it.time))
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_calls_of_an_append_do_not_grow_with_the_rotations() {
    let (cluster, stream) = (MemoryCluster::new(), EventStream::new("app").unwrap());
    let (mut current, mut calls) = ("default".to_owned(), Vec::new());
    for rotations in [2, 38] {
        (0..rotations).for_each(|_| current = cluster.cut_over(&current));
        for idempotency_key in [None, Some(b"new".to_vec())] {
            let options = AppendOptions { idempotency_key, is_key_new: true, ..AppendOptions::default() };
            let (route, before) = (Route::new(&cluster.ledger().await), cluster.calls());
            let appended = route.append(&stream, &["event".into()], &options).await.unwrap();
            assert_eq!(appended.ledger.name(), current);
            calls.push(cluster.calls() - before);
        }
    }
    assert_eq!(calls, [8; 4]);
}

#[tokio::test]
async fn a_route_moves_on_after_a_rotation_but_not_after_another_freeze() {
    let cluster = MemoryCluster::new();
    let route = Route::new(&cluster.ledger().await);
    let first = route.current().await.unwrap();
    cluster.freeze("default", "the disks are full");
    let refusal = first.commit(Transaction::new().delete("key")).await.unwrap_err();
    assert!(route.after_refusal(&first, &refusal).await.unwrap().is_none());
    cluster.thaw("default", "");
    let second = cluster.cut_over("default");
    assert_eq!(route.after_refusal(&first, &refusal).await.unwrap().unwrap().name(), second);
    assert_eq!(route.current().await.unwrap().name(), second);
}

#[test]
fn the_longest_name_leaves_room_for_the_last_ledger() {
    let longest = "a".repeat(names::MAX_LEN);
    names::check(&longest).unwrap();
    assert_eq!(names::member(&longest, 999_999).unwrap().len(), 64);
    assert!(names::member(&longest, 1_000_000).is_err());
    for name in [&format!("{longest}a"), "_system", "a.trail", "a.trail.000002", "A"] {
        assert!(names::check(name).is_err(), "{name}");
    }
}
