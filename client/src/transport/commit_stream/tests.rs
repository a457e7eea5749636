//! Which requests are sent, in which order and how often, and who gets an answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::StreamExt as _;
use quorate_base::time::clock::Deadline;
use quorate_proto::v1::{self, ledger_client::LedgerClient};
use tokio::sync::mpsc;
use tonic::transport::Channel;

use super::CommitSender;
use super::stream::{AnswerReceiver, CommitStream, MAX_COMMIT_BYTES, Requests, messages};

/// A sender whose stream is never connected, so that the tests can read its messages.
struct Fixture {
    sender: CommitSender,
    requests: Arc<Requests>,
}

fn fixture() -> (Fixture, mpsc::Receiver<v1::StreamedCommit>) {
    let channel = Channel::from_static("http://127.0.0.1:1").connect_lazy();
    let sender = CommitSender::new(LedgerClient::new(channel), "replica".into());
    let (stream, queue) = CommitStream::new();
    let requests = Arc::clone(&stream.requests);
    let mut current = sender.current.lock().unwrap();
    current.stream = Some(stream);
    // No other stream is opened once this one is over.
    current.paused_until = Some(Deadline::after(Duration::from_secs(3_600)));
    drop(current);
    (Fixture { sender, requests }, queue)
}

impl Fixture {
    fn submit(&self, bytes: usize) -> Option<AnswerReceiver> {
        let request =
            v1::CommitRequest { idempotency_key: vec![7; bytes].into(), ..v1::CommitRequest::default() };
        self.sender.enqueue(false, &request, Duration::from_secs(1)).map(|(_, answer)| answer)
    }
}

fn numbers(message: &v1::CommitStreamRequest) -> Vec<u64> {
    message.commits.iter().map(|commit| commit.number).collect()
}

#[tokio::test]
async fn what_is_there_goes_out_together_and_in_order() {
    let (fixture, queue) = fixture();
    let waiters: Vec<_> = (0..5).map(|_| fixture.submit(100).unwrap()).collect();
    let mut messages = Box::pin(messages(queue, Arc::clone(&fixture.requests)));
    assert_eq!(numbers(&messages.next().await.unwrap()), [1, 2, 3, 4, 5]);
    let late = fixture.submit(1).unwrap();
    assert_eq!(numbers(&messages.next().await.unwrap()), [6]);
    drop((waiters, late, fixture));
    assert!(messages.next().await.is_none(), "nobody can hand in any more");
}

#[tokio::test]
async fn those_who_can_run_are_waited_for_and_nobody_else() {
    let (fixture, queue) = fixture();
    let mut messages = Box::pin(messages(queue, Arc::clone(&fixture.requests)));
    let fixture = Arc::new(fixture);
    let woken: Vec<_> = (0..20)
        .map(|_| {
            let fixture = Arc::clone(&fixture);
            tokio::spawn(async move { fixture.submit(1) })
        })
        .collect();
    assert_eq!(numbers(&messages.next().await.unwrap()).len(), 20);
    drop(woken);
}

#[tokio::test]
async fn a_message_has_its_size_and_nothing_is_lost_between_two() {
    let (fixture, queue) = fixture();
    let waiters: Vec<_> = (0..9).map(|_| fixture.submit(MAX_COMMIT_BYTES / 3).unwrap()).collect();
    let mut messages = Box::pin(messages(queue, Arc::clone(&fixture.requests)));
    let mut sent = Vec::new();
    while sent.len() < 9 {
        let message = messages.next().await.unwrap();
        assert!(message.commits.len() <= 2, "more than a message holds");
        sent.extend(numbers(&message));
    }
    assert_eq!(sent, (1..=9).collect::<Vec<u64>>());
    drop(waiters);
}

#[tokio::test]
async fn a_caller_that_went_away_is_not_sent_and_the_others_are() {
    let (fixture, queue) = fixture();
    let mut waiters: Vec<_> = (0..4).map(|_| fixture.submit(1)).collect();
    waiters.remove(1);
    let mut messages = Box::pin(messages(queue, Arc::clone(&fixture.requests)));
    assert_eq!(numbers(&messages.next().await.unwrap()), [1, 3, 4]);
    assert!(!fixture.requests.answer(2, Ok(v1::CommitResponse::default())), "it was never sent");
    // A request that was sent remains registered until it is answered.
    waiters.remove(0);
    assert!(fixture.requests.answer(1, Ok(v1::CommitResponse::default())));
    assert!(!fixture.requests.answer(1, Ok(v1::CommitResponse::default())), "answered twice");
    assert!(!fixture.requests.answer(99, Ok(v1::CommitResponse::default())), "never asked");
}

#[tokio::test]
async fn a_stream_is_bounded_and_what_is_large_is_no_part_of_it() {
    let (fixture, _queue) = fixture();
    assert!(fixture.submit(MAX_COMMIT_BYTES).is_none(), "with its name it is too large");
    let limits = v1::CommitStreamLimits { requests: 3, message_bytes: 4_000 };
    fixture.requests.set_limits(&limits);
    let waiters: Vec<_> = (0..4).map(|_| fixture.submit(10)).collect();
    assert_eq!(waiters.iter().filter(|waiter| waiter.is_some()).count(), 3);
    assert!(fixture.requests.answer(2, Ok(v1::CommitResponse::default())));
    assert!(fixture.submit(2_000).is_none(), "more than a quarter of a message");
    assert!(fixture.submit(10).is_some());
}

/// Requests are made, abandoned and sent in an order that depends on the seed. Returns what was sent, and who still
/// waits.
async fn story(seed: u64) -> (Vec<u64>, BTreeMap<u64, AnswerReceiver>) {
    let mut state = seed;
    let mut dice = move |sides: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % sides
    };
    let (fixture, queue) = fixture();
    let mut messages = Box::pin(messages(queue, Arc::clone(&fixture.requests)));
    let (mut submitted, mut waiters) = (0_u64, BTreeMap::new());
    let mut sent = Vec::new();
    let mut note = |message: &v1::CommitStreamRequest| {
        let bytes: usize = message.commits.iter().map(prost::Message::encoded_len).sum();
        assert!(bytes <= MAX_COMMIT_BYTES || message.commits.len() == 1, "{bytes} bytes in a message");
        sent.extend(numbers(message));
    };
    for _ in 0..80 {
        match dice(4) {
            0 | 1 => {
                let bytes = usize::try_from(dice(6_000)).unwrap();
                let waiter = fixture.submit(bytes).unwrap();
                submitted += 1;
                waiters.insert(submitted, waiter);
            }
            2 => drop(waiters.remove(&dice(submitted + 1))),
            _ => {
                // The first poll lets the other tasks run; the second one returns the message.
                for _ in 0..2 {
                    if let Poll::Ready(Some(message)) = futures::poll!(messages.next()) {
                        note(&message);
                    }
                }
            }
        }
        tokio::task::yield_now().await;
    }
    drop(fixture);
    while let Some(message) = messages.next().await {
        note(&message);
    }
    (sent, waiters)
}

#[tokio::test]
async fn in_any_order_of_events_what_somebody_waits_for_is_sent_once() {
    for seed in 1..=300 {
        let (sent, waiters) = story(seed).await;
        assert!(sent.windows(2).all(|pair| pair[0] < pair[1]), "seed {seed}: {sent:?}");
        let lost: Vec<&u64> = waiters.keys().filter(|number| !sent.contains(number)).collect();
        assert!(lost.is_empty(), "seed {seed}: {lost:?} were never sent");
    }
}

#[tokio::test]
async fn everybody_hears_of_the_end_once() {
    let (fixture, _queue) = fixture();
    let waiters: Vec<_> = (0..3).map(|_| fixture.submit(1).unwrap()).collect();
    assert!(fixture.requests.answer(1, Ok(v1::CommitResponse::default())));
    fixture.requests.end(|| None);
    assert!(fixture.submit(1).is_none() && fixture.requests.lock().is_over);
    let mut told = Vec::new();
    for waiter in waiters {
        told.push(waiter.await.unwrap().is_some());
    }
    assert_eq!(told, [true, false, false]);
}
