//! Appending from a pipe, and reading a stream.

use std::io::{self, Cursor, Write as _};
use std::time::Duration;

use quorate_client::{EventStream, LogIndex};
use quorate_events::{Error, LineError, MAX_EVENT_BYTES, Options, Reader, Start, Summary, append_pipe};
use quorate_trail::Trail;

use crate::support::{Stream, lines, numbers};

async fn append(stream: &Stream, options: &Options, input: &str) -> Summary {
    let mut summary = Summary::default();
    append_pipe(&stream.ledger, Cursor::new(input.to_owned()), options, &mut summary).await.unwrap();
    summary
}

#[tokio::test]
async fn events_arrive_once_through_an_outage_and_a_lost_response() {
    let stream = Stream::new().await;
    let ledger = stream.cluster.builder().timeout(Duration::from_secs(1)).build().unwrap().ledger("default");
    let (input, mut pipe) = io::pipe().unwrap();
    let producer = async {
        pipe.write_all(b"0\n").unwrap();
        stream.wait_for_numbers(1).await;
        stream.cluster.set_available(false);
        pipe.write_all(numbers(1..100).as_bytes()).unwrap();
        stream.wait_for_warning("retrying").await;
        stream.cluster.lose_next_response();
        stream.cluster.set_available(true);
        pipe.write_all(b"100").unwrap();
        drop(pipe);
        Ok(())
    };
    let mut summary = Summary::default();
    tokio::try_join!(append_pipe(&ledger, input, &stream.options, &mut summary), producer).unwrap();
    assert_eq!(stream.text().await, numbers(0..101));
    assert_eq!(summary.events, 101);
}

#[tokio::test]
async fn the_events_before_a_line_that_is_too_long_are_stored_and_counted() {
    let stream = Stream::new().await;
    let input = Cursor::new(format!("a\n{}\nb\n", "x".repeat(MAX_EVENT_BYTES + 1)));
    let mut summary = Summary::default();
    let result = append_pipe(&stream.ledger, input, &stream.options, &mut summary).await;
    assert!(matches!(result, Err(Error::Line { source: LineError::TooLong(2), .. })), "{result:?}");
    assert_eq!(stream.text().await, "a\n");
    assert_eq!(summary.events, 1);
}

#[tokio::test]
async fn a_reader_continues_after_an_event_of_its_own_stream_and_reports_erasures() {
    let stream = Stream::new().await;
    let other = Options { stream: EventStream::new("app2").unwrap(), ..stream.options.clone() };
    let (first, last) = append(&stream, &stream.options, "a\nb\nc\n").await.keys.unwrap();
    let (foreign, _) = append(&stream, &other, "other\n").await.keys.unwrap();
    append(&stream, &stream.options, "d\n").await;
    assert_eq!(lines(&stream.read(Start::After(first.clone())).await), "b\nc\nd\n");
    assert_eq!(lines(&stream.read(Start::After(last)).await), "d\n");
    let refused = Reader::open(
        Trail::open(&stream.ledger).await.unwrap(),
        &stream.options.stream,
        Start::After(foreign),
        false,
    )
    .await;
    assert!(matches!(refused, Err(Error::UnknownEvent(_))));

    stream.erase(first.clone()).await;
    let events = stream.read(Start::At(LogIndex::new(0))).await;
    assert_eq!((&events[0].key, &events[0].value), (&first, &None));
    assert_eq!(lines(&events), "b\nc\nd\n");
}
