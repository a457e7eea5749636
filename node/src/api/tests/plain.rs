//! What programs rely on that have nothing but generated stubs: fields instead of bytes, errors as their libraries read them,
//! and a node that notices a reused idempotency key for them.

use quorate_proto::{
    convert::{self, detail},
    v1::{self, KeyState, OperationKind, ledger_client::LedgerClient, ledger_server::Ledger},
};
use tonic::{Code, Status, transport::Channel};

use super::{
    server::serving,
    world::{SECOND, START, World, delete, put, put_until},
};
use crate::{api::errors::Reason, config::Limits, sequencer::SubmitError};

#[tokio::test]
async fn an_item_says_in_fields_what_a_key_holds() {
    let world = World::new().await;
    world.write(vec![put("empty", ""), put("gone", "soon"), put("erased", "secret")]).await;
    world.pass(2);
    world.write(vec![delete("gone"), put_until("short", "lived", START + 5 * SECOND)]).await;
    world.erase("erased", 1).await;
    world.pass(10);
    world.write(vec![put("later", "on")]).await;
    let (end, expired) = (START + 12 * SECOND, START + 5 * SECOND);
    let expected = [
        ("empty", KeyState::Present, 1, 0, START),
        ("erased", KeyState::Erased, 1, 0, START),
        ("gone", KeyState::Deleted, 2, 0, START + 2 * SECOND),
        ("later", KeyState::Present, 1, 0, end),
        ("short", KeyState::Expired, 1, expired, START + 2 * SECOND),
    ];
    let said = |item: &v1::Item| (item.state(), item.revision, item.expires_at, item.time);
    let options = |times| Some(v1::ReadOptions { times, ..v1::ReadOptions::default() });
    let ledger = || "default".to_owned();
    for (key, state, revision, expires_at, time) in expected {
        for (times, time) in [(true, time), (false, 0)] {
            let request = v1::GetRequest { ledger: ledger(), key: key.into(), options: options(times) };
            let answer = world.api.get(tonic::Request::new(request)).await.unwrap().into_inner();
            assert_eq!(said(&answer.item.unwrap()), (state, revision, expires_at, time), "{key}");
        }
    }
    let keys = Some(v1::scan_request::Keys::Prefix("".into()));
    let request = v1::ScanRequest { ledger: ledger(), keys, options: options(true), ..Default::default() };
    let page = world.api.scan(tonic::Request::new(request)).await.unwrap().into_inner();
    let all: Vec<_> = page.items.iter().map(said).collect();
    assert_eq!(
        all,
        expected.map(|(_, state, revision, expires_at, time)| (state, revision, expires_at, time))
    );
    let asked = v1::GetManyRequest { ledger: ledger(), keys: vec!["gone".into()], options: options(true) };
    let answers = world.api.get_many(tonic::Request::new(asked)).await.unwrap().into_inner().answers;
    assert_eq!(said(answers[0].item.as_ref().unwrap()), (KeyState::Deleted, 2, 0, START + 2 * SECOND));
}

#[tokio::test]
async fn transactions_and_entries_say_in_fields_what_was_done() {
    let world = World::new().await;
    world.write(vec![put("a", "1")]).await;
    world.pass(1);
    let second = world.write(vec![put_until("b", "2", START + 9 * SECOND), delete("a")]).await;
    let done = [(OperationKind::Put, "b", 1, START + 9 * SECOND), (OperationKind::Delete, "a", 2, 0)];
    let check = |operations: Vec<&v1::Operation>| {
        let said = operations
            .iter()
            .map(|it| (it.kind(), std::str::from_utf8(&it.key).unwrap(), it.revision, it.expires_at));
        assert_eq!(said.collect::<Vec<_>>(), done);
    };
    let which = Some(v1::get_transaction_request::Which::Index(second));
    let request = v1::GetTransactionRequest { ledger: "default".to_owned(), which, ..Default::default() };
    let answer = world.api.get_transaction(tonic::Request::new(request)).await.unwrap().into_inner();
    let transaction = answer.transaction.unwrap();
    assert_eq!(transaction.time, START + SECOND);
    check(transaction.operations.iter().map(|shown| shown.decoded.as_ref().unwrap()).collect());

    let (address, end) = serving(&world).await;
    let mut client = LedgerClient::new(channel(address, None).await);
    for decoded in [true, false] {
        let ledger = "default".to_owned();
        let list = v1::ListTransactionsRequest {
            ledger: ledger.clone(),
            from: second,
            decoded,
            ..Default::default()
        };
        let listed =
            client.list_transactions(list).await.unwrap().into_inner().message().await.unwrap().unwrap();
        let feed = v1::SubscribeRequest { ledger, from: second, decoded, ..Default::default() };
        let mut feed = client.subscribe(feed).await.unwrap().into_inner();
        assert!(feed.message().await.unwrap().unwrap().entries.is_empty(), "the first message has none");
        for entries in [listed.entries, feed.message().await.unwrap().unwrap().entries] {
            match decoded {
                true => check(entries[0].decoded.iter().collect()),
                false => assert!(entries[0].decoded.is_empty()),
            }
            assert_eq!(entries[1].time, if decoded { START + SECOND } else { 0 }, "the end of the block");
        }
    }
    drop(client);
    end.await;
}

/// A connection of a program that calls itself by this name; `None`: of one that uses tonic and has no name.
async fn channel(address: std::net::SocketAddr, agent: Option<&'static str>) -> Channel {
    let mut endpoint = Channel::from_shared(format!("http://{address}")).unwrap();
    if let Some(agent) = agent {
        endpoint = endpoint.user_agent(agent).unwrap();
    }
    endpoint.connect().await.unwrap()
}

#[tokio::test]
async fn every_caller_gets_errors_in_the_standard_encoding() {
    for agent in [None, Some("an-app grpc-go/1.81.0"), Some("quorate-client/0.3.0")] {
        let world = World::with(Limits { message_bytes: 64 << 10, ..Limits::default() }).await;
        let (address, end) = serving(&world).await;
        let mut client = LedgerClient::new(channel(address, agent).await);
        let check = |status: &Status, code: Code, reason: Reason, field: &str| {
            let (reason, _, no_effect) = reason.row();
            let (reason, field) = (reason.to_owned(), field.to_owned());
            let detail = v1::ErrorDetail { reason, field, no_effect, ..v1::ErrorDetail::default() };
            let expected = convert::status(code, status.message(), &detail);
            assert_eq!(
                (status.code(), status.details()),
                (code, expected.details()),
                "{agent:?}: {status:?}"
            );
        };
        let refused = client.commit(world.request(vec![put("", "1")])).await.unwrap_err();
        check(&refused, Code::InvalidArgument, Reason::KeyEmpty, "writes[0].put.key");
        let large = world.request(vec![put("a", &"x".repeat(100 << 10))]);
        let refused = client.commit(large).await.unwrap_err();
        check(&refused, Code::InvalidArgument, Reason::RequestTooLarge, "");
        let feed = v1::SubscribeRequest { ledger: "default".to_owned(), ..Default::default() };
        let mut feed = client.subscribe(feed).await.unwrap().into_inner();
        feed.message().await.unwrap();
        world.api.0.stopping.send_replace(true);
        let ended = loop {
            match feed.message().await {
                Ok(message) => assert!(message.is_some(), "a stream that fails says why"),
                Err(status) => break status,
            }
        };
        check(&ended, Code::Unavailable, Reason::NodeStopped, "");
        drop((feed, client));
        end.await;
    }
}

#[tokio::test]
async fn a_refusal_fits_into_the_headers_whatever_it_quotes() {
    let world = World::new().await;
    let request = v1::CommitRequest { ledger: "é".repeat(50_000), ..world.request(vec![put("a", "1")]) };
    let refusal = world.commit(request).await.unwrap_err();
    assert_eq!(detail(&refusal).unwrap().reason, "ledger_invalid");
    assert!(refusal.message().len() < 2_000 && refusal.details().len() < 2_000);
}

#[tokio::test]
async fn who_does_not_lead_says_where_the_leader_is_reached() {
    let world = World::new().await;
    for (leader, address) in [(Some(3), "127.0.0.1:7403"), (Some(9), ""), (None, "")] {
        let leader = leader.map(quorate_core::position::NodeId::new);
        *world.fake.submit_error.lock().unwrap() = Some(SubmitError::NotLeader { leader });
        let refusal = world.commit(world.request(vec![put("a", "1")])).await.unwrap_err();
        assert_eq!(detail(&refusal).unwrap().leader_address, address, "{leader:?}");
    }
}

/// A request with two values, one of which expires, and a delete.
fn request(world: &World) -> v1::CommitRequest {
    world.request(vec![put("a", "1"), put_until("b", "2", START + 5 * SECOND), delete("c")])
}

fn put_of(request: &mut v1::CommitRequest, place: usize) -> &mut v1::Put {
    match &mut request.writes[place].write {
        Some(v1::write::Write::Put(put)) => put,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_reused_idempotency_key_is_refused_if_the_content_differs() {
    let world = World::new().await;
    world.write(vec![put("c", "3")]).await;
    let first = request(&world);
    let index = world.commit(first.clone()).await.unwrap().transaction.unwrap().index;
    world.erase("a", 1).await;
    world.pass(30);
    world.write(vec![put("x", "y")]).await;

    let mut salted = first.clone();
    put_of(&mut salted, 0).salt = vec![7; 16].into();
    let mut of_erased = first.clone();
    put_of(&mut of_erased, 0).value = "9".into();
    for same in [first.clone(), salted, of_erased] {
        let answer = world.commit(same).await.unwrap();
        assert!(answer.known && answer.transaction.unwrap().index == index);
    }
    let changed = |change: &dyn Fn(&mut v1::CommitRequest)| {
        let mut request = first.clone();
        change(&mut request);
        request
    };
    let others = [
        changed(&|request| put_of(request, 1).value = "3".into()),
        changed(&|request| put_of(request, 0).value = "longer than what was erased".into()),
        changed(&|request| put_of(request, 1).attributes = "x".into()),
        changed(&|request| put_of(request, 1).expires_at += 1),
        changed(&|request| put_of(request, 1).key = "d".into()),
        changed(&|request| request.writes[2] = put("c", "")),
        changed(&|request| request.writes[0] = delete("a")),
        changed(&|request| request.writes.truncate(2)),
        changed(&|request| request.writes.swap(0, 1)),
    ];
    let size = world.size();
    for other in others {
        let refusal = world.commit(other.clone()).await.expect_err("another request");
        let told = detail(&refusal).unwrap();
        assert_eq!((refusal.code(), told.reason.as_str()), (Code::InvalidArgument, "idempotency_key_reused"));
        assert_eq!((told.field.as_str(), told.index, told.no_effect), ("idempotency_key", Some(index), true));
        for (agent, compares) in [("tonic/0.14.9", false), ("quorate-client/0.2.0 tonic/0.14.9", true)] {
            let mut request = tonic::Request::new(other.clone());
            request.metadata_mut().insert("user-agent", agent.parse().unwrap());
            let answer = world.api.commit(request).await.map(|answer| answer.into_inner().known);
            assert_eq!(answer.ok(), compares.then_some(true), "{agent}");
        }
    }
    assert_eq!(world.size(), size, "nothing was written");
}
