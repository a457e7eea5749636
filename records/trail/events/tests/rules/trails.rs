//! Writers and readers do not notice the rotation of a trail.

use std::io::{self, Cursor, Write as _};
use std::time::Duration;

use quorate_client::{
    Bytes, Error as ClientError, Ledger, LogIndex, Micros, PutOptions, Revision, Transaction,
};
use quorate_events::{Error, Event, Reader, Start, Summary, append_pipe};
use quorate_trail::{AppendOptions, Appended, EventRef, Route, Trail};

use crate::support::{Stream, lines, numbers};

const FIRST: &str = "default";
const SECOND: &str = "default.trail.000002";
const THIRD: &str = "default.trail.000003";
const START: Start = Start::At(LogIndex::new(0));
/// Longer than the requests of [`impatient`] are recognised.
const EXPIRY: Duration = Duration::from_secs(120);

/// A client that soon reports an outage, and whose requests expire after a minute.
fn impatient(stream: &Stream) -> Ledger {
    let builder = stream.cluster.builder().timeout(Duration::from_secs(1));
    builder.idempotency_window(Duration::ZERO).build().unwrap().ledger(FIRST)
}

async fn append_once(
    stream: &Stream,
    ledger: &Ledger,
    event: &'static str,
    key: Option<&str>,
) -> Result<Appended, ClientError> {
    let options = AppendOptions { idempotency_key: key.map(Into::into), ..AppendOptions::default() };
    Route::new(ledger).append(&stream.options.stream, &[Bytes::from(event)], &options).await
}

/// Three ledgers, with the events `a`, `b` and `c`.
async fn three_ledgers(stream: &Stream) -> Vec<Event> {
    let route = Route::new(&stream.ledger);
    for (event, ledger) in [("a", FIRST), ("b", SECOND), ("c", THIRD)] {
        let appended = route.append(&stream.options.stream, &[event.into()], &AppendOptions::default()).await;
        assert_eq!(appended.unwrap().ledger.name(), ledger);
        if ledger != THIRD {
            stream.cluster.cut_over(ledger);
            stream.cluster.advance(Duration::from_secs(1));
        }
    }
    stream.read(START).await
}

async fn read_all(stream: &Stream, trail: Trail) -> Vec<Event> {
    let mut reader = Reader::open(trail, &stream.options.stream, START, false).await.unwrap();
    let mut events = Vec::new();
    while let Some(more) = reader.next_events().await.unwrap() {
        events.extend(more);
    }
    events
}

#[tokio::test]
async fn a_pipe_and_a_following_reader_continue_in_the_next_ledger() {
    let stream = Stream::new().await;
    let (input, mut pipe) = io::pipe().unwrap();
    let producer = async {
        let mut ledger = FIRST.to_owned();
        for round in 0..3 {
            pipe.write_all(numbers(round * 10..round * 10 + 10).as_bytes()).unwrap();
            stream.wait_for_numbers(round * 10 + 10).await;
            ledger = stream.cluster.cut_over(&ledger);
        }
        drop(pipe);
    };
    let mut summary = Summary::default();
    let writer = append_pipe(&stream.ledger, input, &stream.options, &mut summary);
    tokio::join!(writer, producer, stream.wait_for_numbers(30)).0.unwrap();
    assert_eq!(stream.text().await, numbers(0..30));
    assert_eq!(summary.ledgers, Some((FIRST.to_owned(), THIRD.to_owned())));
}

#[tokio::test]
async fn batches_in_flight_keep_their_order_through_an_outage_and_a_rotation() {
    let stream = Stream::new().await;
    let ledger = impatient(&stream);
    let (input, mut pipe) = io::pipe().unwrap();
    // Two of these fill a batch.
    let padding = " ".repeat(800_000);
    let rest: String = (1..9).map(|number| format!("{number}{padding}\n")).collect();
    let producer = async {
        pipe.write_all(b"0\n").unwrap();
        stream.wait_for_numbers(1).await;
        stream.cluster.fail_after_next_commit();
        std::thread::spawn(move || pipe.write_all(rest.as_bytes()).unwrap());
        stream.wait_for_warning("retrying").await;
        stream.cluster.cut_over(FIRST);
        stream.cluster.set_available(true);
    };
    let mut summary = Summary::default();
    tokio::join!(append_pipe(&ledger, input, &stream.options, &mut summary), producer).0.unwrap();
    assert_eq!(stream.text().await.replace(&padding, ""), numbers(0..9));
    assert_eq!((summary.events, summary.ledgers.unwrap().1.as_str()), (9, SECOND));
}

#[tokio::test]
async fn a_batch_that_the_rotated_ledger_no_longer_recognises_is_not_repeated() {
    let stream = Stream::new().await;
    let ledger = impatient(&stream);
    stream.cluster.fail_after_next_commit();
    let operator = async {
        stream.wait_for_warning("retrying").await;
        stream.cluster.advance(EXPIRY);
        stream.cluster.cut_over(FIRST);
        stream.cluster.set_available(true);
    };
    let mut summary = Summary::default();
    tokio::join!(append_pipe(&ledger, Cursor::new("a\n"), &stream.options, &mut summary), operator)
        .0
        .unwrap();
    assert_eq!(stream.text().await, "a\n");
    assert_eq!(summary.ledgers, Some((FIRST.to_owned(), FIRST.to_owned())));
}

#[tokio::test]
async fn an_idempotency_key_holds_across_rotations() {
    let stream = Stream::new().await;
    let first = append_once(&stream, &impatient(&stream), "a", Some("once")).await.unwrap();
    stream.cluster.cut_over(FIRST);
    stream.cluster.cut_over(SECOND);
    let reused = append_once(&stream, &stream.ledger, "b", Some("once")).await;
    assert!(matches!(reused, Err(ClientError::IdempotencyKeyReused { .. })), "{reused:?}");

    stream.cluster.advance(EXPIRY);
    let again = append_once(&stream, &stream.ledger, "a", Some("once")).await.unwrap();
    assert!(again.known && again.receipt().await.unwrap().is_some());
    assert_eq!((again.ledger.name(), again.index, again.keys), (FIRST, first.index, first.keys));
    let other = append_once(&stream, &stream.ledger, "a", Some("twice")).await.unwrap();
    assert_eq!((other.ledger.name(), other.known), (THIRD, false));
    assert_eq!(stream.text().await, "a\na\n");
}

#[tokio::test]
async fn only_the_rotation_of_the_named_trail_moves_a_writer() {
    let stream = Stream::new().await;
    three_ledgers(&stream).await;
    stream.cluster.freeze(THIRD, "investigation");
    for name in [FIRST, SECOND] {
        let ledger = stream.ledger.client().ledger(name);
        let refused = append_once(&stream, &ledger, "d", None).await;
        assert!(matches!(refused, Err(ClientError::Frozen { .. })), "{refused:?}");
        let refused =
            append_pipe(&ledger, Cursor::new("d\n"), &stream.options, &mut Summary::default()).await;
        assert!(matches!(refused, Err(Error::Client(ClientError::Frozen { .. }))), "{refused:?}");
        stream.cluster.thaw(THIRD, "done");
    }
}

#[tokio::test]
async fn a_reader_starts_at_a_key_or_a_time_in_any_ledger() {
    let stream = Stream::new().await;
    let events = three_ledgers(&stream).await;
    assert_eq!(events.iter().map(|event| &*event.ledger).collect::<Vec<_>>(), [FIRST, SECOND, THIRD]);
    for (place, event) in events.iter().enumerate() {
        let later = lines(&events[place + 1..]);
        assert_eq!(lines(&stream.read(Start::After(event.key.clone())).await), later);
        assert_eq!(lines(&stream.read(Start::Since(Micros::new(event.time.get() + 1))).await), later);
        assert_eq!(lines(&stream.read(Start::Since(event.time)).await), lines(&events[place..]));
    }
    let open = async |start| {
        Reader::open(Trail::open(&stream.ledger).await.unwrap(), &stream.options.stream, start, false).await
    };
    assert!(matches!(open(Start::At(LogIndex::new(1))).await, Err(Error::AmbiguousIndex(_))));
    assert!(matches!(open(Start::After("events/app/none".into())).await, Err(Error::UnknownEvent(_))));
}

#[tokio::test]
async fn the_erasures_of_a_trail_apply_however_its_ledgers_are_named() {
    let stream = Stream::new().await;
    let events = three_ledgers(&stream).await;
    let trail = Trail::open(&stream.ledger).await.unwrap();
    let mut erasure = Transaction::new();
    for (member, event) in trail.members().iter().zip(&events[..2]) {
        let put = &member.ledger.transaction(event.index).await.unwrap().operations[0];
        let stand_in = EventRef::of(&event.ledger, event.index, put).stand_in();
        let written = Transaction::new().put_reserved(stand_in.clone(), "", PutOptions::new());
        trail.control().commit(written).await.unwrap();
        erasure = erasure.erase(stand_in, Revision::FIRST);
    }
    assert_eq!(stream.text().await, "a\nb\nc\n", "a writer cannot hide an event");
    trail.control().commit(erasure).await.unwrap();
    assert_eq!(stream.text().await, "c\n");
    let second = Trail::open(&trail.members()[1].ledger).await.unwrap();
    for single in [Trail::single(&stream.ledger), second] {
        let events = read_all(&stream, single).await;
        assert!(matches!(events[..], [Event { value: None, .. }]), "{events:?}");
    }
}
