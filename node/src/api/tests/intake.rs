//! What is on its way is bounded, for each caller and in total, over real connections.

use std::{error::Error, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use http_body_util::StreamBody;
use hyper::body::Frame;
use quorate_core::system::access::{Grant, Role};
use quorate_proto::{
    convert::detail,
    v1::{self, ledger_client::LedgerClient},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use tonic::{Code, Status, transport::Channel};
use tower::ServiceExt as _;

use super::{
    closed::Closed,
    world::{World, put},
};
use crate::{
    api::{
        interface::{MAX_COMMIT_STREAMS, MAX_STREAMS},
        limits::shares::Holder,
        recorder,
    },
    config::Limits,
    tls::{
        Authority,
        tests::{client_config, connect},
    },
};

/// As many bytes may be on their way in each direction.
const BYTES: usize = 256 << 10;

const PATIENCE: Duration = Duration::from_secs(30);

async fn closed() -> Closed {
    let limits =
        Limits { connections: 8, queued_bytes: BYTES / 4, message_bytes: BYTES, ..Limits::default() };
    let world = World::with(limits).await;
    world.write(vec![put("large", &"x".repeat(BYTES * 3 / 4))]).await;
    Closed::from(world).await
}

async fn ask(client: &mut LedgerClient<Channel>, key: String) -> Result<v1::GetResponse, Status> {
    let request = v1::GetRequest { ledger: "default".to_owned(), key: key.into(), options: None };
    client.get(request).await.map(tonic::Response::into_inner)
}

pub(super) fn reason(refusal: &Status) -> String {
    detail(refusal).map(|detail| detail.reason).unwrap_or_default()
}

/// Everything that an error says of its causes.
fn told(error: &dyn Error) -> String {
    let (mut told, mut cause) = (format!("{error:?}"), error.source());
    while let Some(error) = cause {
        told = format!("{told}; {error:?}");
        cause = error.source();
    }
    told
}

#[tokio::test]
async fn one_client_cannot_take_all_connections() {
    let closed = closed().await;
    let own = closed.principal("reader", [Grant::new(Role::Reader, "default")]).await;
    let mut open = Vec::new();
    let refusal = loop {
        let mut client = closed.client(&own);
        match ask(&mut client, "a".to_owned()).await {
            Ok(_) => open.push(client),
            Err(refusal) => break refusal,
        }
    };
    assert_eq!(open.len(), 6);
    assert!(told(&refusal).contains("too_many_connections"), "{}", told(&refusal));
    // Who has no key gets one, and an operator gets in all the same.
    let mut nobody = LedgerClient::new(closed.channel(None));
    assert_eq!(reason(&ask(&mut nobody, "a".to_owned()).await.unwrap_err()), "unauthenticated");
    let refusal = ask(&mut LedgerClient::new(closed.channel(None)), "a".to_owned()).await.unwrap_err();
    assert!(told(&refusal).contains("too_many_connections"), "{}", told(&refusal));
    let mut operator = LedgerClient::new(closed.channel(Some(&closed.operator())));
    assert!(ask(&mut operator, "a".to_owned()).await.is_ok());
    drop(open);
    while ask(&mut closed.client(&own), "a".to_owned()).await.is_err() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_stranger_may_not_send_much() {
    let closed = closed().await;
    let own = closed.principal("reader", [Grant::new(Role::Reader, "default")]).await;
    let key = "k".repeat(BYTES / 2);
    closed.grant("anonymous", [Grant::new(Role::Reader, "default")]).await;
    let refused = ask(&mut LedgerClient::new(closed.channel(None)), key.clone()).await.unwrap_err();
    assert_eq!((refused.code(), reason(&refused).as_str()), (Code::ResourceExhausted, "queue_full"));
    assert_eq!(reason(&ask(&mut closed.client(&own), key).await.unwrap_err()), "key_too_long");
}

#[tokio::test]
async fn answers_that_are_not_read_leave_no_room_for_more() {
    let closed = closed().await;
    let own = closed.principal("auditor", [Grant::new(Role::Reader, "default")]).await;
    let mut client = closed.client(&own);
    let log = v1::ListTransactionsRequest {
        ledger: "default".to_owned(),
        contents: true,
        ..v1::ListTransactionsRequest::default()
    };
    let mut unread = client.list_transactions(log).await.unwrap().into_inner();
    let refused = loop {
        // The first answer is on its way soon, if not at once.
        match ask(&mut client, "large".to_owned()).await {
            Ok(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            Err(refused) => break refused,
        }
    };
    assert_eq!((refused.code(), reason(&refused).as_str()), (Code::ResourceExhausted, "answers_unread"));
    while unread.message().await.unwrap().is_some() {}
    assert!(ask(&mut client, "large".to_owned()).await.is_ok());
}

/// How often a limit was met in this process, since this was first called.
pub(super) fn met(limit: &str) -> u64 {
    let (all, name) =
        (recorder().unwrap().render(), format!("quorate_over_limit_total{{limit=\"{limit}\"}} "));
    all.lines().find_map(|line| line.strip_prefix(&name)).unwrap().parse().unwrap()
}

/// Waits a second for what is slow.
async fn impatient() -> Closed {
    Closed::from(World::with(Limits { call_timeout_ms: 500, ..Limits::default() }).await).await
}

#[tokio::test]
async fn large_headers_and_messages_are_refused_and_counted() {
    let (closed, before) = (closed().await, (met("header_bytes"), met("message_bytes")));
    let mut client = LedgerClient::new(closed.channel(Some(&closed.operator())));
    let with = |bytes| {
        let mut request = tonic::Request::new(v1::StatusRequest {});
        request.metadata_mut().insert("filler", "x".repeat(bytes).parse().unwrap());
        request
    };
    client.status(with(15 << 10)).await.unwrap();
    assert_eq!(reason(&client.status(with(17 << 10)).await.unwrap_err()), "request_too_large");
    assert_eq!(reason(&ask(&mut client, "k".repeat(BYTES)).await.unwrap_err()), "request_too_large");
    assert!(met("header_bytes") > before.0 && met("message_bytes") > before.1);
}

#[tokio::test]
async fn a_stream_too_many_is_refused() {
    let closed = closed().await;
    let mut client = LedgerClient::new(closed.channel(Some(&closed.operator())));
    let api = &closed.world.api.0;
    let _all = (
        api.streams.take(&Holder::Unbound, MAX_STREAMS),
        api.commit_streams.take(&Holder::Unbound, MAX_COMMIT_STREAMS),
    );
    let log = v1::SubscribeRequest { ledger: "default".to_owned(), ..Default::default() };
    assert_eq!(reason(&client.subscribe(log).await.unwrap_err()), "too_many_calls");
    assert_eq!(reason(&client.commit_stream(stream::pending()).await.unwrap_err()), "too_many_calls");
}

#[tokio::test]
async fn a_message_that_stops_halfway_is_given_up() {
    let closed = impatient().await;
    for call in ["Commit", "CommitStream"] {
        let half = stream::iter([Ok::<_, Status>(Frame::data(Bytes::from_static(&[0, 0, 0, 0, 9, 1])))]);
        let body = tonic::body::Body::new(StreamBody::new(half.chain(stream::pending())));
        let request = hyper::Request::post(format!("/quorate.v1.Ledger/{call}")).body(body).unwrap();
        let (head, body) =
            closed.channel(Some(&closed.operator())).oneshot(request).await.unwrap().into_parts();
        let body = timeout(PATIENCE, http_body_util::BodyExt::collect(body)).await.unwrap().unwrap();
        let refusal = Status::from_header_map(body.trailers().unwrap_or(&head.headers)).unwrap();
        assert_eq!(refusal.message(), "the request did not arrive in time", "{call}");
    }
}

#[tokio::test]
async fn who_does_not_read_is_cut_and_who_waits_for_more_is_not() {
    let closed = impatient().await;
    let world = &closed.world;
    world.commit_as_operator(world.request(vec![put("large", &"x".repeat(BYTES))])).await.unwrap();
    let subscribe = async || {
        let log = v1::SubscribeRequest { ledger: "default".to_owned(), contents: true, ..Default::default() };
        LedgerClient::new(closed.channel(Some(&closed.operator()))).subscribe(log).await.unwrap().into_inner()
    };
    let reading = tokio::spawn(subscribe().await.count());
    let _unread = subscribe().await;
    let cut = async {
        while world.api.0.streams.taken() > 1 {
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    };
    timeout(PATIENCE, cut).await.unwrap();
    assert!(world.api.0.streams.taken() == 1 && !reading.is_finished());
}

#[tokio::test]
async fn a_stranger_who_makes_no_call_loses_its_place() {
    let closed = impatient().await;
    let mut silent =
        connect(&closed.address.to_string(), client_config(&closed.authority, None)).await.unwrap();
    drop(timeout(PATIENCE, silent.read_to_end(&mut Vec::new())).await.unwrap());
}

#[tokio::test]
async fn a_stranger_is_read_slowly_until_it_is_known() {
    let (closed, before) = (Closed::new().await, met("stranger_rate"));
    let own = Authority::self_signed_client().unwrap();
    let mut client = closed.client(&own);
    let flood = (0..40).map(|_| async { ask(&mut client.clone(), "k".repeat(100)).await });
    for answer in futures::future::join_all(flood).await {
        assert_eq!(reason(&answer.unwrap_err()), "unauthenticated");
    }
    assert!(met("stranger_rate") > before);
    closed.grant("known", [Grant::new(Role::Reader, "default")]).await;
    closed.register("known", &own, |_| ()).await;
    // Two minutes of a stranger's bytes.
    let refused = timeout(PATIENCE, ask(&mut client, "k".repeat(8 << 20))).await.unwrap().unwrap_err();
    assert_eq!(reason(&refused), "key_too_long");
}

#[tokio::test]
async fn a_stranger_who_gives_up_calls_or_sends_much_is_cut() {
    let frame = |kind, flags, stream, payload: &[u8]| {
        [&[0, 0, u8::try_from(payload.len()).unwrap(), kind, flags, 0, 0, 0, stream], payload].concat()
    };
    // POST, https and the path (RFC 7541).
    let call = |stream| frame(1, 4, stream, b"\x83\x87\x04\x16/quorate.v1.Ledger/Get");
    let reset = |stream| frame(3, 0, stream, &[0, 0, 0, 8]);
    let closed = Closed::new().await;
    for frames in
        [vec![call(1), reset(1), call(3), reset(3)], vec![call(1), frame(0, 0, 1, &[0, 1, 0, 0, 0])]]
    {
        let config = client_config(&closed.authority, None);
        let mut stranger = connect(&closed.address.to_string(), config).await.unwrap();
        let sent = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(4, 0, 0, &[]), frames.concat()];
        let before = met("stranger_cut");
        stranger.write_all(&sent.concat()).await.unwrap();
        // Before a ping without an answer would end it.
        drop(timeout(PATIENCE / 2, stranger.read_to_end(&mut Vec::new())).await.unwrap());
        assert!(met("stranger_cut") > before);
    }
}

#[tokio::test]
async fn a_large_message_of_a_stranger_is_refused_before_it_has_arrived() {
    let closed = Closed::new().await;
    let refused =
        timeout(PATIENCE, ask(&mut LedgerClient::new(closed.channel(None)), "k".repeat(8 << 20))).await;
    assert_eq!(reason(&refused.unwrap().unwrap_err()), "unauthenticated");
}
