//! Rates and quotas, by a clock that stands still.

use std::time::Duration;

use quorate_core::{
    name::LedgerName,
    system::access::{Grant, Role},
};
use quorate_ledger::block::Write;
use quorate_proto::v1::{self, ledger_server::Ledger as _};

use super::{
    closed::Closed,
    intake::{met, reason},
    world::{World, delete, erase, put},
};

async fn with(quotas: &str) -> World {
    let world = World::new().await;
    set(&world, quotas);
    world
}

fn set(world: &World, quotas: &str) {
    world.api.parts().quotas.replace(toml::from_str(quotas).unwrap());
}

async fn refusal(world: &World, write: v1::Write) -> String {
    reason(&world.commit(world.request(vec![write])).await.unwrap_err())
}

#[tokio::test]
async fn each_quota_can_be_used_to_the_last() {
    for (limit, most) in [("operations", 3), ("bytes", 9), ("keys", 2)] {
        let (world, before) = (with(&format!("each.{limit} = {most}")).await, met(limit));
        world.write(vec![put("a", "123"), put("b", "456")]).await;
        world.write(vec![delete("b")]).await;
        assert_eq!(refusal(&world, put("c", "")).await, "quota_exceeded", "{limit}");
        assert!(met(limit) > before);
        world.commit_as_operator(world.request(vec![erase("a", 1)])).await.unwrap();
        world.create("another").await.unwrap();
        assert_eq!(world.api.view().usage(None).unwrap().amounts(), [3, 9, 2]);
    }
}

#[tokio::test]
async fn keys_that_exist_can_be_written_beyond_the_quota_of_keys() {
    let world = with("total.keys = 1").await;
    world.write(vec![put("a", "1")]).await;
    set(&world, "total.keys = 0");
    world.write(vec![put("a", "2")]).await;
}

#[tokio::test]
async fn the_request_that_used_up_a_quota_gets_its_answer_again() {
    let world = with("each.operations = 1").await;
    let request = world.request(vec![put("a", "1")]);
    world.commit(request.clone()).await.unwrap();
    assert!(world.commit(request.clone()).await.unwrap().known);
    world.pass(61);
    let anew =
        v1::CommitRequest { idempotency_key: request.idempotency_key, ..world.request(request.writes) };
    assert_eq!(reason(&world.commit(anew).await.unwrap_err()), "quota_exceeded");
}

#[tokio::test]
async fn writes_in_flight_count_and_rejected_ones_do_not() {
    let world = with("each.operations = 1").await;
    let request = world.bare(vec![Write { key: "a".into(), ..Write::default() }]);
    let in_flight =
        world.api.charge_write(&request, &LedgerName::new("default").unwrap(), "anonymous").await.unwrap();
    assert_eq!(refusal(&world, put("a", "1")).await, "rate_limited");
    drop(in_flight);
    assert_eq!(refusal(&world, delete("a")).await, "delete_of_absent");
    world.write(vec![put("a", "1")]).await;
}

#[tokio::test]
async fn each_principal_has_its_own_quota_within_the_total() {
    let closed =
        Closed::from(with("total.operations = 7\neach.operations = 2\nprincipal.big.operations = 4").await)
            .await;
    for (name, writes, whose) in [("small", 2, "small"), ("big", 4, "big"), ("late", 1, "the cluster")] {
        let mut client = closed.client(&closed.principal(name, [Grant::new(Role::Writer, "default")]).await);
        let request = || closed.world.request(vec![put("a", "1")]);
        for _ in 0..writes {
            client.commit(request()).await.unwrap();
        }
        let refused = client.commit(request()).await.unwrap_err();
        assert!(refused.message().starts_with(&format!("the quota of {whose} is")), "{refused:?}");
    }
}

#[tokio::test]
async fn a_rate_saves_up_for_one_second() {
    for quota in ["each.operations_per_second = 4", "total.bytes_per_second = 8"] {
        let world = with(quota).await;
        for (pause_ms, writes) in [(0, 4), (500, 2), (50_000, 4)] {
            world.hand.advance(Duration::from_millis(pause_ms));
            for _ in 0..writes {
                world.write(vec![put("a", "1")]).await;
            }
            assert_eq!(refusal(&world, put("a", "1")).await, "rate_limited", "{quota}");
        }
    }
}

#[tokio::test]
async fn a_write_that_is_larger_than_the_rate_is_paid_off_unless_the_rate_changes() {
    let world = with("each.bytes_per_second = 10").await;
    world.write(vec![put("a", &"x".repeat(99))]).await;
    world.pass(8);
    assert_eq!(refusal(&world, put("a", "1")).await, "rate_limited");
    set(&world, "each.bytes_per_second = 1000");
    world.write(vec![put("a", "1")]).await;
}

#[tokio::test]
async fn reads_have_a_rate_of_their_own() {
    let world = with("each.reads_per_second = 1").await;
    let get = |ledger: &str| {
        world.api.get(tonic::Request::new(v1::GetRequest {
            ledger: ledger.to_owned(),
            key: "a".into(),
            options: None,
        }))
    };
    get("default").await.unwrap();
    assert_eq!(reason(&get("default").await.unwrap_err()), "rate_limited");
    get("_system").await.unwrap();
    world.write(vec![put("a", "1")]).await;
    world.pass(1);
    get("default").await.unwrap();
}
