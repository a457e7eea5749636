//! Collects events in batches, and keeps several of them in flight when the input is fast.
//!
//! Nothing waits for a batch to fill: when no batch is in flight, whatever has been read is sent. Only full batches are sent while
//! others are in flight. They are spaced out, because one that overtakes its predecessor is rejected and must be sent again.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt as _, StreamExt as _};
use quorate_client::{Error as ClientError, Ledger, LogIndex};
use quorate_core::entry::MAX_OPS;
use quorate_trail::Route;
use tokio::time::{Instant, sleep, sleep_until};

use crate::batch::Batch;
use crate::error::Error;
use crate::options::Options;
use crate::position::Cursor;
use crate::sink::{Chunk, Chunks};

/// One operation is left for the position.
const BATCH_EVENTS: usize = MAX_OPS - 1;
const BATCH_BYTES: usize = 2 << 20;
const IN_FLIGHT: usize = 3;
const MAX_SPACING: Duration = Duration::from_millis(250);
/// After a request to stop, input that is silent for this long has ended.
const SILENCE: Duration = Duration::from_millis(250);

/// What has been committed and certified.
#[derive(Debug, Clone, Default)]
pub struct Summary {
    pub events: usize,
    /// The keys of the first and the last event.
    pub keys: Option<(Bytes, Bytes)>,
    /// The log indexes of their transactions.
    pub indexes: Option<(LogIndex, LogIndex)>,
    /// The ledgers that contain those transactions, which differ after a rotation.
    pub ledgers: Option<(String, String)>,
}

/// The first attempt to commit a batch.
struct Attempt {
    batch: Batch,
    result: Result<LogIndex, ClientError>,
    elapsed: Duration,
}

struct Writer<'a> {
    route: Route,
    /// The ledger to which the next batch is sent.
    ledger: Ledger,
    options: &'a Options,
    cursor: Option<Cursor>,
    summary: &'a mut Summary,
    /// The next batch, and a chunk that did not fit into it.
    open: Option<Chunk>,
    overflow: Option<Chunk>,
    in_flight: FuturesOrdered<BoxFuture<'static, Attempt>>,
    last_key: Option<Bytes>,
    last_sent: Instant,
    spacing: Duration,
}

/// Commits everything that arrives, first to `ledger` and then to its successors on `route`. `summary` is up to date after an error too.
/// With a cursor, a rotation ends the call with [`Error::Rotated`].
pub(crate) async fn write_along(
    route: Route,
    ledger: &Ledger,
    mut chunks: Chunks,
    cursor: Option<Cursor>,
    options: &Options,
    summary: &mut Summary,
) -> Result<(), Error> {
    let mut writer = Writer {
        route,
        ledger: ledger.clone(),
        options,
        cursor,
        summary,
        open: None,
        overflow: None,
        in_flight: FuturesOrdered::new(),
        last_key: None,
        last_sent: Instant::now(),
        spacing: MAX_SPACING,
    };
    let mut ended = None;
    loop {
        let (is_idle, is_full) = (writer.in_flight.is_empty(), writer.overflow.is_some());
        let is_reading = ended.is_none() && !is_full;
        tokio::select! {
            biased;
            Some(attempt) = writer.in_flight.next(), if !is_idle => writer.settle(attempt).await?,
            received = chunks.recv(), if is_reading => match received {
                Some(Ok(chunk)) => writer.add(chunk),
                Some(Err(error)) => ended = Some(Err(error)),
                None => ended = Some(Ok(())),
            },
            () = std::future::ready(()), if is_idle && writer.open.is_some() => writer.send()?,
            () = sleep_until(writer.last_sent + writer.spacing), if is_full && writer.in_flight.len() < IN_FLIGHT => {
                writer.send()?;
            }
            () = silent_after_stop(options), if is_reading => ended = Some(Ok(())),
            else => return ended.unwrap_or(Ok(())),
        }
    }
}

async fn silent_after_stop(options: &Options) {
    if options.stop.clone().wait_for(|stop| *stop).await.is_err() {
        std::future::pending::<()>().await;
    }
    sleep(SILENCE).await;
}

impl Writer<'_> {
    fn add(&mut self, chunk: Chunk) {
        let Some(open) = &mut self.open else {
            self.open = Some(chunk);
            return;
        };
        let joined = open.position.zip(chunk.position).map(|(first, next)| first.join(next));
        if open.events.len() + chunk.events.len() > BATCH_EVENTS
            || open.bytes + chunk.bytes > BATCH_BYTES
            || joined == Some(None)
        {
            self.overflow = Some(chunk);
            return;
        }
        open.events.extend(chunk.events);
        open.bytes += chunk.bytes;
        open.position = joined.flatten();
    }

    fn send(&mut self) -> Result<(), Error> {
        let Some(chunk) = std::mem::replace(&mut self.open, self.overflow.take()) else { return Ok(()) };
        let previous = self.last_key.take().filter(|_| !self.in_flight.is_empty());
        let batch = Batch::new(&self.ledger, chunk, previous, self.cursor.as_mut(), self.options)?;
        self.last_key = batch.keys.as_ref().map(|(_, last)| last.clone());
        self.last_sent = Instant::now();
        let (ledger, transaction, sent) = (self.ledger.clone(), batch.transaction(), self.last_sent);
        // A task of its own, so that hashing and verifying one batch does not delay the others.
        let task = tokio::spawn(async move { ledger.commit(transaction).await.map(|done| done.index) });
        let attempt = task.map(move |joined| {
            let result = joined.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
            Attempt { batch, result, elapsed: sent.elapsed() }
        });
        self.in_flight.push_back(attempt.boxed());
        Ok(())
    }

    /// After a failure, this also settles all later batches, since a new one would follow batches that are bound to be rejected.
    async fn settle(&mut self, attempt: Attempt) -> Result<(), Error> {
        let has_failed = attempt.result.is_err();
        let least = if has_failed { self.spacing * 2 } else { Duration::ZERO };
        self.spacing = (attempt.elapsed / 4).max(least).min(MAX_SPACING);
        let mut next = Some(attempt);
        while let Some(Attempt { mut batch, result, .. }) = next {
            let index = match result {
                Ok(index) => index,
                Err(error) => Box::pin(batch.retry(&self.route, error, self.options)).await?,
            };
            self.ledger = batch.ledger.clone();
            self.summary.add(batch, index);
            next = if has_failed { self.in_flight.next().await } else { None };
        }
        Ok(())
    }
}

impl Summary {
    fn add(&mut self, batch: Batch, index: LogIndex) {
        let Some((first, last)) = batch.keys else { return };
        self.events += batch.count;
        self.keys = Some((self.keys.take().map_or(first, |(first, _)| first), last));
        self.indexes = Some((self.indexes.map_or(index, |(first, _)| first), index));
        let ledger = batch.ledger.name().to_owned();
        self.ledgers = Some((self.ledgers.take().map_or_else(|| ledger.clone(), |(first, _)| first), ledger));
    }
}
