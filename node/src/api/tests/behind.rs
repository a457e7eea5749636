//! A node that is behind does not know yet who is shut out. What it reads after it has caught up is not for them. Nor does it know who
//! was let in, and clients take a refusal for final.

use std::{sync::atomic::Ordering, time::Duration};

use futures::StreamExt as _;
use quorate_core::system::access::{ANONYMOUS, CredentialRecord, Grant, Role, credential_key};
use quorate_proto::v1::{self, ledger_server::Ledger as _};
use tonic::{Code, Request};

use super::{
    closed::{Closed, closing, granting, writing},
    world::{CLUSTER, World, proven, put},
};
use crate::{
    api::Backend as _,
    consensus::{Isolation, ReadError},
    tls::{Authority, ConnectionInfo},
};

/// A node that has missed that the cluster was closed.
async fn behind() -> World {
    let world = World::new().await;
    world.write(vec![put("key", "secret")]).await;
    *world.fake.missed.lock().unwrap() = closing(&world);
    world
}

/// A node of a closed cluster that has missed that everybody may read. It gets this answer when it asks for the leader's position.
async fn without_the_grant(error: Option<ReadError>) -> World {
    let Closed { world, .. } = Closed::new().await;
    let grant = granting(&world, ANONYMOUS, [Grant::new(Role::Reader, "default")]);
    *world.fake.missed.lock().unwrap() = vec![grant];
    *world.fake.read_error.lock().unwrap() = error;
    world.pass(1);
    world
}

async fn get(world: &World) -> Result<(), Code> {
    let get = v1::GetRequest { ledger: "default".to_owned(), key: "key".into(), options: proven(None) };
    world.api.get(Request::new(get)).await.map(drop).map_err(|refusal| refusal.code())
}

/// The same, with a change after the node has asked the leader in vain.
async fn get_while(world: &World, change: impl FnOnce()) -> Result<(), Code> {
    let before = world.fake.barriers.load(Ordering::Relaxed);
    let changed = async {
        while world.fake.barriers.load(Ordering::Relaxed) == before {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        change();
        std::future::pending().await
    };
    tokio::select! {
        answer = get(world) => answer,
        never = changed => never,
    }
}

#[tokio::test]
async fn a_caller_without_a_key_is_refused_only_by_a_node_that_has_caught_up() {
    assert_eq!(get(&without_the_grant(None).await).await, Ok(()));
}

#[tokio::test]
async fn a_refusal_waits_for_the_end_of_an_election() {
    let world = without_the_grant(Some(ReadError::NotLeader { leader: None })).await;
    assert_eq!(get_while(&world, || *world.fake.read_error.lock().unwrap() = None).await, Ok(()));
}

#[tokio::test]
async fn a_refusal_does_not_wait_for_ever() {
    let world = without_the_grant(Some(ReadError::NoQuorum)).await;
    let late = tokio::time::timeout(Duration::from_secs(30), get_while(&world, || world.pass(5)));
    assert_eq!(late.await, Ok(Err(Code::Unauthenticated)));
    *world.fake.read_error.lock().unwrap() = Some(Isolation { led: false, others: Vec::new() }.into());
    let at_once = tokio::time::timeout(Duration::from_secs(30), get(&world));
    assert_eq!(at_once.await, Ok(Err(Code::Unauthenticated)));
}

#[tokio::test]
async fn a_read_is_judged_by_the_state_that_it_reads() {
    assert_eq!(get(&behind().await).await, Err(Code::Unauthenticated));
}

#[tokio::test]
async fn so_is_each_message_of_a_subscription() {
    let world = behind().await;
    let asked = v1::SubscribeRequest { ledger: "default".to_owned(), contents: true, ..Default::default() };
    let mut feed = world.api.subscribe(Request::new(asked)).await.unwrap().into_inner();
    world.fake.read_barrier(None).await.unwrap();
    let refusal = feed.next().await.unwrap().unwrap_err();
    assert_eq!(refusal.code(), Code::Unauthenticated, "{refusal}");
}

/// A node that has missed that the cluster was closed and that a reader was added, and a request of that reader.
async fn behind_a_reader<T>(message: T) -> (World, Request<T>) {
    let world = behind().await;
    let key = CredentialRecord {
        cluster_id: CLUSTER.as_bytes().to_vec().into(),
        principal: "reader".to_owned(),
        public_key: Authority::self_signed_client().unwrap().public_key.clone().into(),
        ..CredentialRecord::default()
    };
    let grant = granting(&world, "reader", [Grant::new(Role::Reader, "default")]);
    let registration = writing(&world, credential_key(&key.id()), &key);
    world.fake.missed.lock().unwrap().extend([grant, registration]);
    let (mut request, local, credential) =
        (Request::new(message), ([127, 0, 0, 1], 1).into(), Some(key.id()));
    let connection = ConnectionInfo {
        local,
        remote: local,
        encrypted: true,
        peer: None,
        operator: false,
        credential,
        chain: None,
    };
    request.extensions_mut().insert(connection);
    (world, request)
}

#[tokio::test]
async fn a_caller_is_identified_by_the_state_that_it_reads() {
    let which = Some(v1::get_transaction_request::Which::Index(1));
    let asked = v1::GetTransactionRequest { ledger: "default".to_owned(), which, ..Default::default() };
    let (world, request) = behind_a_reader(asked).await;
    world.api.get_transaction(request).await.unwrap();

    let (world, request) = behind_a_reader(v1::ListLedgersRequest {}).await;
    let listed = world.api.list_ledgers(request).await.unwrap().into_inner();
    assert!(listed.ledgers.iter().any(|ledger| ledger.name == "default"), "{listed:?}");
}
