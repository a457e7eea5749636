//! Appends events to the current ledger of a trail, exactly once across rotations.
//!
//! Each ledger has its own idempotency keys, and a frozen ledger recognises a request only until its `not_after`. A request that a rotated
//! ledger may have committed is therefore [looked up](find_request) there before it is sent to the next one.
//!
//! Writers also learn here which ledger of a trail takes their writes.

use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use quorate_base::time::clock;
use quorate_client::{
    Bytes, Committed, Error, EventStream, Ledger, LogIndex, Micros, OpKind, Outcome, PutOptions, Receipt,
    Transaction, TransactionId, TransactionRecord, TreeSize, Wait,
};
use quorate_core::hash::sha256;
use tokio::sync::Mutex;

use crate::trail::{Member, Trail};

/// A request is valid for at most 15 minutes, and a client's clock may differ from block time by 5.
const LOOKBACK_MICROS: u64 = 20 * 60 * Micros::PER_SECOND;

/// The settings of [`Route::append`].
#[derive(Debug, Clone, Default)]
pub struct AppendOptions {
    /// Applies to every event.
    pub put: PutOptions,
    /// Makes it safe to repeat the call, also after a rotation, as long as the rotated ledger is not dropped.
    pub idempotency_key: Option<Vec<u8>>,
    /// Whether the caller has just generated that key, so that it is not looked up in ledgers that were rotated before the call.
    pub is_key_new: bool,
    /// As [`Transaction::timeout`]. It applies to each step of a call that meets a rotation.
    pub timeout: Option<Duration>,
    pub wait: Wait,
}

/// The result of [`Route::append`].
#[derive(Debug, Clone)]
pub struct Appended {
    /// The ledger that contains the events.
    pub ledger: Ledger,
    /// The key of each event, in order.
    pub keys: Vec<Bytes>,
    /// The log index of their transaction.
    pub index: LogIndex,
    /// A size of that ledger that includes the transaction.
    pub size: TreeSize,
    pub time: Micros,
    /// Whether an earlier request with the same idempotency key appended them.
    pub known: bool,
    /// The recently rotated ledgers in which the idempotency key could not be looked up.
    pub unchecked: Vec<String>,
    /// `None` if the transaction was found in a rotated ledger.
    committed: Option<Committed>,
}

/// What a rotated ledger knows about a request.
#[derive(Debug, Clone)]
pub enum Lookup {
    /// Its transaction, which is proven.
    Found(TransactionRecord),
    /// A node says that there is none. The role `writer` cannot obtain a proof of that.
    Absent,
    /// The ledger was dropped, or the caller has no access to it.
    Undecided,
}

/// Looks up one of the caller's own requests, however old it is. The role `writer` is enough.
///
/// # Errors
/// [`Error`].
pub async fn find_request(ledger: &Ledger, idempotency_key: &[u8]) -> Result<Lookup, Error> {
    if ledger.dropped().await?.is_some() {
        return Ok(Lookup::Undecided);
    }
    let request = TransactionId::Request { author: None, idempotency_key: idempotency_key.to_vec() };
    match Box::pin(ledger.transaction(request)).await {
        Ok(transaction) => Ok(Lookup::Found(transaction)),
        // After a concurrent drop, the response comes from the archive, which does not know the caller's name.
        Err(_) if ledger.dropped().await?.is_some() => Ok(Lookup::Undecided),
        Err(Error::NotFound { reason, .. }) if reason == "unknown_request" => Ok(Lookup::Absent),
        Err(Error::Denied { .. }) => Ok(Lookup::Undecided),
        Err(error) => Err(error),
    }
}

impl Member {
    /// Whether the ledger was rotated so late that it may have committed a request that was sent at `time`, or is still valid then.
    #[must_use]
    pub fn was_rotated_near(&self, time: Micros) -> bool {
        self.rotation.as_ref().is_some_and(|rotation| is_near(rotation.time, time))
    }
}

const fn is_near(earlier: Micros, time: Micros) -> bool {
    earlier.get().saturating_add(LOOKBACK_MICROS) >= time.get()
}

impl Appended {
    /// A self-contained proof of the transaction. `None` after [`Wait::Committed`].
    ///
    /// # Errors
    /// [`Error`], only if the transaction was found in a rotated ledger, because it is then read again.
    pub async fn receipt(&self) -> Result<Option<Receipt>, Error> {
        match &self.committed {
            Some(committed) => Ok(committed.receipt()),
            None => Box::pin(self.ledger.receipt_for(self.index)).await.map(Some),
        }
    }
}

struct Request<'a> {
    stream: &'a EventStream,
    events: &'a [Bytes],
    options: &'a AppendOptions,
    key: Vec<u8>,
    started: Micros,
    unchecked: Vec<String>,
}

impl Route {
    /// Appends 1 to 4,096 events to a stream of the current ledger, in order and in one transaction.
    ///
    /// # Errors
    /// As [`Ledger::append_with`] and [`Route::current`]. A ledger that is frozen without being rotated is [`Error::Frozen`].
    pub async fn append(
        &self,
        stream: &EventStream,
        events: &[Bytes],
        options: &AppendOptions,
    ) -> Result<Appended, Error> {
        let key = match &options.idempotency_key {
            Some(key) => key.clone(),
            None => sha256(&[&stream.new_keys(1)?[0]]).as_bytes().to_vec(),
        };
        let mut request =
            Request { stream, events, options, key, started: clock::now(), unchecked: Vec::new() };
        let mut trail = within(options.timeout, self.trail()).await?;
        // A new key cannot be in any ledger yet.
        let may_be_used = options.idempotency_key.is_some() && !options.is_key_new;
        let mut checked = if may_be_used { 0 } else { trail.members().len() - 1 };
        loop {
            let rotated = &trail.members()[checked..trail.members().len() - 1];
            checked += rotated.len();
            if let Some(found) = within(options.timeout, Box::pin(request.find(rotated))).await? {
                return Ok(found);
            }
            let refusal = match Box::pin(request.commit(trail.current())).await {
                Ok(appended) => return Ok(appended),
                Err(error) => error,
            };
            if within(options.timeout, self.after_refusal(trail.current(), &refusal)).await?.is_none() {
                return Err(refusal);
            }
            trail = self.trail().await?;
        }
    }
}

impl Request<'_> {
    async fn commit(&self, ledger: &Ledger) -> Result<Appended, Error> {
        let transaction = Transaction::new().idempotency_key(self.key.clone()).wait(self.options.wait);
        let transaction = self.options.timeout.into_iter().fold(transaction, Transaction::timeout);
        let quorate_client::Appended { keys, committed } = ledger
            .append_with(self.stream.name(), self.events.to_vec(), self.options.put.clone(), transaction)
            .await?;
        Ok(Appended {
            ledger: ledger.clone(),
            keys,
            index: committed.index,
            size: committed.size,
            time: committed.time,
            known: committed.known,
            unchecked: self.unchecked.clone(),
            committed: Some(committed),
        })
    }

    async fn find(&mut self, rotated: &[Member]) -> Result<Option<Appended>, Error> {
        let recent: Vec<&Member> = rotated.iter().filter(|it| it.was_rotated_near(self.started)).collect();
        let lookups = try_join_all(recent.iter().map(|it| find_request(&it.ledger, &self.key))).await?;
        for (Member { ledger, .. }, lookup) in recent.into_iter().zip(lookups).rev() {
            match lookup {
                Lookup::Found(found) if self.is_same(&found) && is_near(found.time, self.started) => {
                    return Ok(Some(Appended {
                        ledger: ledger.clone(),
                        keys: found.operations.into_iter().map(|put| put.key).collect(),
                        index: found.index,
                        size: found.index.size_through().unwrap_or_default(),
                        time: found.time,
                        known: true,
                        unchecked: Vec::new(),
                        committed: None,
                    }));
                }
                Lookup::Found(found) if found.not_after >= self.started => {
                    return Err(Error::IdempotencyKeyReused { index: found.index });
                }
                Lookup::Undecided if self.options.idempotency_key.is_some() => {
                    self.unchecked.push(ledger.name().to_owned());
                }
                // As in a single ledger, an expired key may be used again.
                Lookup::Found(_) | Lookup::Absent | Lookup::Undecided => {}
            }
        }
        Ok(None)
    }

    /// Of an erased event, only the length can be compared.
    fn is_same(&self, found: &TransactionRecord) -> bool {
        let prefix = self.stream.prefix();
        found.operations.len() == self.events.len()
            && found.operations.iter().zip(self.events).all(|(put, event)| {
                put.kind == OpKind::Put
                    && put.key.starts_with(prefix.as_bytes())
                    && usize::try_from(put.value_len) == Ok(event.len())
                    && put.value.as_ref().is_none_or(|value| value.value == *event)
            })
    }
}

/// Applies the caller's timeout to reads, which would otherwise take the client's.
async fn within<T>(
    timeout: Option<Duration>,
    reads: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let Some(timeout) = timeout else { return reads.await };
    tokio::time::timeout(timeout, reads).await.unwrap_or_else(|_| {
        let last = "the current ledger of the trail was not found in time".to_owned();
        Err(Error::unavailable(Outcome::NotDone, 1, last))
    })
}

/// A writer's view of a trail. It is read once, and again only when a ledger refuses a write. Clones share it.
#[derive(Debug, Clone)]
pub struct Route {
    first: Ledger,
    known: Arc<Mutex<Option<Trail>>>,
}

impl Route {
    /// Makes no call.
    #[must_use]
    pub fn new(first: &Ledger) -> Self {
        Self { first: first.clone(), known: Arc::default() }
    }

    /// The trail as far as it is known.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn trail(&self) -> Result<Trail, Error> {
        Ok(self.open(&mut *self.known.lock().await).await?.clone())
    }

    /// The last ledger that is known.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn current(&self) -> Result<Ledger, Error> {
        Ok(self.open(&mut *self.known.lock().await).await?.current().clone())
    }

    /// The ledger that is current now, if `error` is a refusal of a write by `ledger`, and `_system` proves that it was rotated.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn after_refusal(&self, ledger: &Ledger, error: &Error) -> Result<Option<Ledger>, Error> {
        if !matches!(error, Error::Frozen { .. }) && !error.is_dropped() {
            return Ok(None);
        }
        let mut known = self.known.lock().await;
        let trail = self.open(&mut known).await?;
        if trail.current().name() == ledger.name() {
            Box::pin(trail.refresh()).await?;
        }
        Ok(Some(trail.current().clone()).filter(|current| current.name() != ledger.name()))
    }

    async fn open<'a>(&self, known: &'a mut Option<Trail>) -> Result<&'a mut Trail, Error> {
        let trail = match known.take() {
            Some(trail) => trail,
            None => Box::pin(Trail::open(&self.first)).await?,
        };
        Ok(known.insert(trail))
    }
}
