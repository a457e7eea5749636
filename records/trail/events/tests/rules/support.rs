//! A stream in an in-memory ledger, and the warnings of those that append to it.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{Bytes, EventStream, Ledger, LogIndex, PutOptions, Revision, Transaction};
use quorate_events::{Event, Options, Reader, Start};
use quorate_memory::MemoryCluster;
use quorate_trail::Trail;
use tokio::sync::watch;
use tokio::time::timeout;

const LIMIT: Duration = Duration::from_secs(30);

pub(crate) struct Stream {
    pub(crate) cluster: MemoryCluster,
    pub(crate) ledger: Ledger,
    pub(crate) options: Options,
    pub(crate) stop: watch::Sender<bool>,
    warnings: watch::Receiver<String>,
}

impl Stream {
    pub(crate) async fn new() -> Self {
        let cluster = MemoryCluster::new();
        let (stop, stopped) = watch::channel(false);
        let (warn, warnings) = watch::channel(String::new());
        let options = Options {
            stream: EventStream::new("app").unwrap(),
            put: PutOptions::new(),
            split_long_lines: false,
            retry_for: LIMIT,
            stop: stopped,
            warn: Arc::new(move |warning| warn.send_modify(|all| all.push_str(warning))),
        };
        Self { ledger: cluster.ledger().await, cluster, options, stop, warnings }
    }

    pub(crate) async fn read(&self, start: Start) -> Vec<Event> {
        let mut reader =
            Reader::open(Trail::open(&self.ledger).await.unwrap(), &self.options.stream, start, false)
                .await
                .unwrap();
        let mut events = Vec::new();
        while let Some(more) = reader.next_events().await.unwrap() {
            events.extend(more);
        }
        events
    }

    /// The events that are not erased, one on each line.
    pub(crate) async fn text(&self) -> String {
        lines(&self.read(Start::At(LogIndex::new(0))).await)
    }

    /// Waits until the stream holds the numbers below `end`, and fails as soon as it holds anything else.
    pub(crate) async fn wait_for_numbers(&self, end: u32) {
        let start = Start::At(LogIndex::new(0));
        let mut reader =
            Reader::open(Trail::open(&self.ledger).await.unwrap(), &self.options.stream, start, true)
                .await
                .unwrap();
        let expected = numbers(0..end);
        let mut text = String::new();
        while text != expected {
            let events = timeout(LIMIT, reader.next_events()).await.unwrap().unwrap().unwrap();
            text.push_str(&lines(&events));
            assert!(expected.starts_with(&text), "expected the numbers below {end}, and found {text:?}");
        }
    }

    pub(crate) async fn wait_for_warning(&self, words: &str) {
        let mut warnings = self.warnings.clone();
        timeout(LIMIT, warnings.wait_for(|all| all.contains(words))).await.unwrap().unwrap();
    }

    pub(crate) async fn erase(&self, key: Bytes) {
        self.ledger.commit(Transaction::new().erase(key, Revision::FIRST)).await.unwrap();
    }
}

pub(crate) fn lines(events: &[Event]) -> String {
    let values = events.iter().filter_map(|event| event.value.as_deref());
    values.map(|value| format!("{}\n", str::from_utf8(value).unwrap())).collect()
}

pub(crate) fn numbers(range: Range<u32>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}
