//! Reads a stream in the order of the log, through all ledgers of a trail. No event can be withheld: a missing value needs the proof of
//! its erasure.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use quorate_base::time::clock;
use quorate_client::{
    BoxStream, Delivery, Error as ClientError, EventStream, KeyState, LogIndex, Micros, OpKind,
    OperationRecord, ReadOptions, Revision, TransactionRecord,
};
use quorate_core::display;
use quorate_trail::{Erasures, EventRef, Member, Trail};
use tokio::time::{Instant, timeout_at};

use crate::error::Error;

/// The number of keys that one read takes.
const KEYS_PER_READ: usize = 1_000;
/// A subscription does not report a freeze. A reader that follows an idle ledger asks whether it was rotated, at growing intervals.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(4);

/// An event in the log.
#[derive(Debug, Clone)]
pub struct Event {
    /// The ledger that contains it.
    pub ledger: Arc<str>,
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
    /// At a log index. In a trail of several ledgers, only 0 is accepted.
    At(LogIndex),
    /// At the first event that was committed at or after this time.
    Since(Micros),
    /// After the event with this key.
    After(Bytes),
}

/// Reads the events of a stream.
pub struct Reader {
    trail: Trail,
    erasures: Erasures,
    /// See [`Reader::with_erased`].
    erased_in_first: BTreeSet<(LogIndex, u32)>,
    prefix: String,
    follow: bool,
    /// The position in the trail of the ledger that is being read.
    member: usize,
    deliveries: BoxStream<'static, Result<Delivery, ClientError>>,
    /// Events of the first transaction up to this key are skipped.
    after: Option<Bytes>,
    next: LogIndex,
    /// Where reading of this ledger ends. It is unknown while the current ledger is followed.
    end: Option<LogIndex>,
    pause: Duration,
    /// When to ask next whether the ledger was rotated.
    check_at: Instant,
}

impl Reader {
    /// Reads a trail, or a [single](Trail::single) ledger of it. Without `follow`, the reader returns everything that was acknowledged
    /// before this call. The archive of a dropped ledger is opened only when the reader reaches it. An offline client reads only its
    /// archive.
    ///
    /// # Errors
    /// [`Error::UnknownEvent`] if the stream has no event to start after; [`Error::AmbiguousIndex`].
    pub async fn open(trail: Trail, stream: &EventStream, start: Start, follow: bool) -> Result<Self, Error> {
        let prefix = stream.prefix();
        let (member, next) = match &start {
            Start::At(index) if index.get() > 0 && trail.is_rotated() => {
                return Err(Error::AmbiguousIndex(trail.name().to_owned()));
            }
            Start::At(index) => (0, *index),
            Start::Since(time) => {
                let member = member_at(&trail, *time);
                (member, trail.members()[member].ledger.first_index_since(*time).await?)
            }
            Start::After(key) => Box::pin(find_event(&trail, &prefix, key)).await?,
        };
        let mut reader = Self {
            trail,
            erasures: Erasures::default(),
            erased_in_first: BTreeSet::new(),
            prefix,
            follow,
            member,
            deliveries: futures::stream::empty().boxed(),
            after: if let Start::After(key) = start { Some(key) } else { None },
            next,
            end: None,
            pause: FIRST_PAUSE,
            check_at: Instant::now(),
        };
        Box::pin(reader.enter(member, next)).await?;
        Ok(reader)
    }

    /// Treats these puts of the first ledger as erased, by log index and position in the transaction. An offline reader has no control
    /// ledger, so its caller must verify the proofs of erasure that the archive holds.
    #[must_use]
    pub fn with_erased(self, puts: BTreeSet<(LogIndex, u32)>) -> Self {
        Self { erased_in_first: puts, ..self }
    }

    /// Returns the events of the next transaction, or `None` at the end.
    ///
    /// # Errors
    /// [`Error`]. The reader must not be used again.
    pub async fn next_events(&mut self) -> Result<Option<Vec<Event>>, Error> {
        loop {
            if let Some(transaction) = self.next_transaction().await? {
                return Box::pin(self.events(transaction)).await.map(Some);
            }
            if self.member + 1 == self.trail.members().len() {
                return Ok(None);
            }
            self.after = None;
            Box::pin(self.enter(self.member + 1, LogIndex::new(0))).await?;
        }
    }

    fn current(&self) -> &Member {
        &self.trail.members()[self.member]
    }

    async fn enter(&mut self, member: usize, from: LogIndex) -> Result<(), Error> {
        self.member = member;
        self.end = self.read_end().await?;
        self.update_erasures().await?;
        self.deliveries = self.current().ledger.subscribe(from).prefix(self.prefix.clone()).stream();
        self.advance(from);
        Ok(())
    }

    fn advance(&mut self, next: LogIndex) {
        self.next = next;
        self.pause = FIRST_PAUSE;
        self.check_at = Instant::now() + self.pause;
    }

    async fn read_end(&self) -> Result<Option<LogIndex>, Error> {
        let Member { ledger, rotation, .. } = self.current();
        if rotation.is_some() {
            if let Some(dropped) = ledger.dropped().await? {
                return Ok(Some(dropped.size().next_index()));
            }
            // An earlier state still has fresh cosignatures, and one node must not be able to present it as the final one.
            if self.current().was_rotated_near(clock::now()) {
                ledger.newest_of_all(None).await?;
            }
        }
        let size = ledger.get(&self.prefix, ReadOptions::new().linearizable()).await?.size;
        Ok((rotation.is_some() || !self.follow).then(|| size.next_index()))
    }

    async fn update_erasures(&mut self) -> Result<bool, Error> {
        Ok(self.erasures.update(&self.trail).await?)
    }

    /// Returns `None` at the end of this ledger.
    async fn next_transaction(&mut self) -> Result<Option<TransactionRecord>, Error> {
        while self.end.is_none_or(|end| self.next < end) {
            let delivery = match self.end {
                Some(_) => self.deliveries.next().await,
                None => match timeout_at(self.check_at, self.deliveries.next()).await {
                    Ok(delivery) => delivery,
                    Err(_) => {
                        Box::pin(self.check_rotation()).await?;
                        continue;
                    }
                },
            };
            match delivery {
                Some(Ok(Delivery::Transaction(transaction)))
                    if self.end.is_none_or(|end| transaction.index < end) =>
                {
                    return Ok(Some(transaction));
                }
                Some(Ok(Delivery::UpTo { next, .. })) if next > self.next => self.advance(next),
                Some(Ok(Delivery::UpTo { .. })) => {}
                Some(Ok(Delivery::Transaction(_))) | None => break,
                // The ledger may have been rotated and dropped since the last check.
                Some(Err(error)) if error.is_dropped() && self.end.is_none() => {
                    Box::pin(self.check_rotation()).await?;
                    if self.end.is_none_or(|end| self.next < end) {
                        return Err(error.into());
                    }
                }
                Some(Err(error)) => return Err(error.into()),
            }
        }
        Ok(None)
    }

    /// Sets the end of the followed ledger if it was rotated.
    async fn check_rotation(&mut self) -> Result<(), Error> {
        let mut checked = self.trail.refresh().await.map(drop).map_err(Error::from);
        if checked.is_ok() && self.current().rotation.is_some() {
            checked = self.read_end().await.map(|end| self.end = end);
        }
        self.pause = (self.pause * 2).min(LONGEST_PAUSE);
        self.check_at = Instant::now() + self.pause;
        match checked {
            // The subscription decides when an outage has lasted too long.
            Err(Error::Client(ClientError::Unavailable { .. } | ClientError::NotAgreed { .. })) => Ok(()),
            checked => checked,
        }
    }

    async fn events(&mut self, transaction: TransactionRecord) -> Result<Vec<Event>, Error> {
        let TransactionRecord { index, time, author, operations, .. } = transaction;
        let seen = self.after.take().and_then(|key| operations.iter().position(|it| it.key == key));
        let mut puts: Vec<OperationRecord> = operations
            .into_iter()
            .skip(seen.map_or(0, |place| place + 1))
            .filter(|it| it.kind == OpKind::Put && it.key.starts_with(self.prefix.as_bytes()))
            .collect();
        // An archive may have been rewritten for an erasure that was recorded after the reader began.
        while let Err(error) = self.resolve_values(index, &mut puts).await {
            if !self.update_erasures().await.unwrap_or(false) {
                return Err(error);
            }
        }
        let ledger: Arc<str> = self.current().ledger.name().into();
        let event = |put: OperationRecord| Event {
            ledger: Arc::clone(&ledger),
            key: put.key,
            revision: put.revision,
            index,
            time,
            author: author.clone(),
            value: put.value.map(|value| value.value),
        };
        Ok(puts.into_iter().map(event).collect())
    }

    /// Removes the values that the trail has erased, and requires a proof of erasure for any other that is missing.
    async fn resolve_values(&self, index: LogIndex, puts: &mut [OperationRecord]) -> Result<(), Error> {
        let ledger = &self.current().ledger;
        let has_erasures = self.erasures.in_ledger(ledger.name()).next().is_some();
        let mut missing = Vec::new();
        for put in puts {
            let is_recorded =
                has_erasures && self.erasures.erased_at(&EventRef::of(ledger.name(), index, put)).is_some();
            if is_recorded || (self.member == 0 && self.erased_in_first.contains(&(index, put.position))) {
                put.value = None;
            } else if put.value.is_none() {
                missing.push(put);
            }
        }
        for missing in missing.chunks_mut(KEYS_PER_READ) {
            let keys: Vec<Bytes> = missing.iter().map(|put| put.key.clone()).collect();
            let reads = ledger.get_many(&keys, ReadOptions::new().at(index)).await?;
            for (put, read) in missing.iter_mut().zip(reads) {
                put.value = read.value;
                if put.value.is_none() && !matches!(read.state, KeyState::Erased { .. }) {
                    return Err(Error::Contradiction("it left out a value that was not erased"));
                }
            }
        }
        Ok(())
    }
}

/// The position in the trail of the ledger that was current at a time.
fn member_at(trail: &Trail, time: Micros) -> usize {
    trail.members().partition_point(|member| member.rotation.as_ref().is_some_and(|it| it.time < time))
}

/// Returns the ledger and the log index of an event. The writer's time in the key suggests where to look first, which saves opening
/// other archives.
async fn find_event(trail: &Trail, prefix: &str, key: &[u8]) -> Result<(usize, LogIndex), Error> {
    let unknown = || Error::UnknownEvent(display::key(key));
    let id = key.strip_prefix(prefix.as_bytes()).ok_or_else(unknown)?;
    let time = id.get(..14).and_then(|hex| u64::from_str_radix(str::from_utf8(hex).ok()?, 16).ok());
    let likely = member_at(trail, Micros::new(time.unwrap_or(u64::MAX)));
    let mut members: Vec<usize> = (0..trail.members().len()).collect();
    members.sort_by_key(|member| (member.abs_diff(likely), *member < likely));
    let mut unreadable = None;
    for member in members {
        match trail.members()[member].ledger.get(key, ReadOptions::new().linearizable()).await {
            Ok(read) if let Some(written) = read.written => return Ok((member, written.index)),
            Ok(_) => {}
            // A missing archive matters only if no other ledger has the event.
            Err(error @ ClientError::Rejected(_)) => unreadable = unreadable.or(Some(error)),
            Err(error) => return Err(error.into()),
        }
    }
    Err(unreadable.map_or_else(unknown, Error::from))
}
