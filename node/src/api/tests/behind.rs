//! A node that is behind does not know yet who is shut out. What it reads after it has caught up is not for them.

use futures::StreamExt as _;
use quorate_proto::v1::{self, ledger_server::Ledger as _};
use tonic::{Code, Request};

use super::{
    closed::closing,
    world::{World, proven, put},
};
use crate::api::Backend as _;

/// A node that has missed that the cluster was closed.
async fn behind() -> World {
    let world = World::new().await;
    world.write(vec![put("key", "secret")]).await;
    *world.fake.missed.lock().unwrap() = closing(&world);
    world
}

#[tokio::test]
async fn a_read_is_judged_by_the_state_that_it_reads() {
    let get = v1::GetRequest { ledger: "default".to_owned(), key: "key".into(), options: proven(None) };
    let refusal = behind().await.api.get(Request::new(get)).await.unwrap_err();
    assert_eq!(refusal.code(), Code::Unauthenticated, "{refusal}");
}

#[tokio::test]
async fn so_is_each_message_of_a_subscription() {
    let world = behind().await;
    let asked = v1::SubscribeRequest { ledger: "default".to_owned(), contents: true, ..Default::default() };
    let mut feed = world.api.subscribe(Request::new(asked)).await.unwrap().into_inner();
    world.fake.read_barrier().await.unwrap();
    let refusal = feed.next().await.unwrap().unwrap_err();
    assert_eq!(refusal.code(), Code::Unauthenticated, "{refusal}");
}
