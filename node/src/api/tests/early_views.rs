//! Reads during whose barrier the ledger changes.

use quorate_ledger::block::{Put, Request, Write};
use quorate_proto::v1::{self, ledger_server::Ledger as _};

use super::{
    verify::{get, short},
    world::{World, proven, put},
};

async fn world() -> World {
    let world = World::new().await;
    world.write(vec![put("key", "old")]).await;
    world
}

fn overwrite(world: &World, value: &'static str) -> Request {
    let put = Put { salt: vec![2; 16].into(), value: value.into(), ..Put::default() };
    world.bare(vec![Write { key: "key".into(), put: Some(put), erase: None }])
}

/// The size at which a get, a get of several keys, a scan or a history is served.
async fn served_size(world: &World, kind: u8, options: Option<v1::ReadOptions>) -> u64 {
    let ledger = "default".to_owned();
    match kind {
        0 => {
            let request = v1::GetRequest { ledger, key: "key".into(), options };
            world.api.get(tonic::Request::new(request)).await.unwrap().into_inner().size
        }
        1 => {
            let request = v1::GetManyRequest { ledger, keys: vec!["key".into()], options };
            world.api.get_many(tonic::Request::new(request)).await.unwrap().into_inner().size
        }
        2 => {
            let keys = Some(v1::scan_request::Keys::Prefix("k".into()));
            let request = v1::ScanRequest { ledger, keys, options, ..Default::default() };
            world.api.scan(tonic::Request::new(request)).await.unwrap().into_inner().size
        }
        _ => {
            let request = v1::HistoryRequest { ledger, key: "key".into(), options, ..Default::default() };
            world.api.history(tonic::Request::new(request)).await.unwrap().into_inner().size
        }
    }
}

#[tokio::test]
async fn a_read_is_served_at_the_checkpoint_whose_certification_began_when_it_arrived() {
    let world = world().await;
    *world.fake.concurrent.lock().unwrap() = vec![overwrite(&world, "new")];
    assert_eq!(short(&get(&world, "key", None).await), "old");
    for kind in 0..4 {
        let size = world.size();
        *world.fake.concurrent.lock().unwrap() = vec![overwrite(&world, "newer")];
        assert_eq!(served_size(&world, kind, proven(None)).await, size);
        assert_eq!(world.fake.prepared.lock().unwrap().pop(), Some(size));
        assert!(world.size() > size);
    }
}

#[tokio::test]
async fn the_newest_view_is_used_if_the_early_one_does_not_suffice() {
    let world = world().await;
    *world.fake.missed.lock().unwrap() = vec![overwrite(&world, "acknowledged")];
    assert_eq!(short(&get(&world, "key", None).await), "acknowledged");

    *world.fake.concurrent.lock().unwrap() = vec![overwrite(&world, "new members"), world.epoch_change()];
    assert_eq!(short(&get(&world, "key", None).await), "new members");

    let trusting = v1::ReadOptions { prove: true, trusted_size: world.size() + 2, ..Default::default() };
    for options in [Some(trusting), None] {
        *world.fake.concurrent.lock().unwrap() = vec![overwrite(&world, "new")];
        assert_eq!(served_size(&world, 0, options).await, world.size());
    }

    world.pass(600);
    *world.fake.concurrent.lock().unwrap() = vec![overwrite(&world, "recently signed")];
    assert_eq!(short(&get(&world, "key", None).await), "recently signed");
}

#[tokio::test]
async fn a_value_that_is_erased_after_the_view_was_taken_is_read_again() {
    let world = world().await;
    for kind in 0..4 {
        let erase = Write { key: "key".into(), put: None, erase: Some(u64::from(kind) + 1) };
        *world.fake.concurrent.lock().unwrap() = vec![world.bare(vec![erase])];
        assert_eq!(served_size(&world, kind, proven(None)).await, world.size());
        assert_eq!(short(&get(&world, "key", None).await), "erased");
        world.write(vec![put("key", "again")]).await;
    }
    assert!(world.health.is_good());
}
