//! Reads a stream in the order of the log. No event can be withheld: a missing value needs the proof of its erasure.

use bytes::Bytes;
use futures::StreamExt as _;
use quorate_client::{
    BoxStream, Delivery, Error as ClientError, EventStream, KeyState, Ledger, LogIndex, Micros, OpKind,
    ReadOptions, Revision, TransactionRecord,
};
use quorate_core::display;

use crate::error::Error;

/// The number of keys that one read takes.
const KEYS_PER_READ: usize = 1_000;

/// An event in the log.
#[derive(Debug, Clone)]
pub struct Event {
    pub key: Bytes,
    /// 1, unless the key was written again.
    pub revision: Revision,
    pub index: LogIndex,
    /// When it was committed.
    pub time: Micros,
    pub author: Option<String>,
    /// `None` if it was erased.
    pub value: Option<Bytes>,
}

/// Where reading starts.
#[derive(Debug, Clone)]
pub enum Start {
    At(LogIndex),
    /// After the event with this key.
    After(Bytes),
}

/// Reads the events of a stream.
pub struct Reader {
    ledger: Ledger,
    prefix: String,
    deliveries: BoxStream<'static, Result<Delivery, ClientError>>,
    /// Events of the first transaction up to this key are skipped.
    after: Option<Bytes>,
    next: LogIndex,
    /// The end of the log when reading began, unless the reader follows it.
    end: Option<LogIndex>,
}

impl Reader {
    /// Without `follow`, the reader returns everything that was acknowledged before this call.
    ///
    /// # Errors
    /// [`Error::UnknownEvent`] if the stream has no event to start after.
    pub async fn open(
        ledger: &Ledger,
        stream: &EventStream,
        start: Start,
        follow: bool,
    ) -> Result<Self, Error> {
        let (prefix, now) = (stream.prefix(), ReadOptions::new().linearizable());
        let (next, after) = match start {
            Start::At(index) => (index, None),
            Start::After(key) => {
                let written = ledger.get(&key, now).await?.written;
                let written = written.filter(|_| key.starts_with(prefix.as_bytes()));
                (written.ok_or_else(|| Error::UnknownEvent(display::key(&key)))?.index, Some(key))
            }
        };
        let end = ledger.get(&prefix, now).await?.size.next_index();
        let deliveries = ledger.subscribe(next).prefix(prefix.clone()).stream();
        Ok(Self { ledger: ledger.clone(), prefix, deliveries, after, next, end: (!follow).then_some(end) })
    }

    /// Returns the events of the next transaction, or `None` at the end.
    ///
    /// # Errors
    /// [`Error`]. The reader must not be used again.
    pub async fn next_events(&mut self) -> Result<Option<Vec<Event>>, Error> {
        while self.end.is_none_or(|end| self.next < end) {
            match self.deliveries.next().await.transpose()? {
                Some(Delivery::Transaction(transaction))
                    if self.end.is_none_or(|end| transaction.index < end) =>
                {
                    return self.events(transaction).await.map(Some);
                }
                Some(Delivery::UpTo { next, .. }) => self.next = next,
                Some(Delivery::Transaction(_)) | None => break,
            }
        }
        Ok(None)
    }

    async fn events(&mut self, transaction: TransactionRecord) -> Result<Vec<Event>, Error> {
        let TransactionRecord { index, time, author, operations, .. } = transaction;
        let seen = self.after.take().and_then(|key| operations.iter().position(|it| it.key == key));
        let puts = operations
            .into_iter()
            .skip(seen.map_or(0, |place| place + 1))
            .filter(|it| it.kind == OpKind::Put && it.key.starts_with(self.prefix.as_bytes()));
        let mut events: Vec<Event> = puts
            .map(|put| {
                let value = put.value.map(|value| value.value);
                Event { key: put.key, revision: put.revision, index, time, author: author.clone(), value }
            })
            .collect();
        let mut missing: Vec<&mut Event> = events.iter_mut().filter(|event| event.value.is_none()).collect();
        for missing in missing.chunks_mut(KEYS_PER_READ) {
            let keys: Vec<Bytes> = missing.iter().map(|event| event.key.clone()).collect();
            let reads = self.ledger.get_many(&keys, ReadOptions::new().at(index)).await?;
            for (event, read) in missing.iter_mut().zip(reads) {
                event.value = read.value.map(|value| value.value);
                if event.value.is_none() && !matches!(read.state, KeyState::Erased { .. }) {
                    return Err(Error::Contradiction("it left out a value that was not erased"));
                }
            }
        }
        Ok(events)
    }
}
