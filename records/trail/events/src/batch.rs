//! A transaction of events that is committed once and after its predecessor, however often it is sent.
//!
//! Nodes execute concurrent requests in any order, and remember idempotency keys for minutes only. Preconditions give both guarantees
//! instead: the first key of the batch was never written, and the last key of the previous batch was. A batch from a file also requires
//! the revision of the position, which excludes a second process and the delayed requests of a killed one.
//!
//! Preconditions do not reach across ledgers. After a rotation, a batch moves on only if the rotated ledger does not contain it.

use std::time::Duration;

use bytes::Bytes;
use quorate_base::time::clock;
use quorate_client::{
    Error as ClientError, Ledger, LogIndex, Micros, Outcome, Precondition, PutOptions, ReadOptions,
    Transaction,
};
use quorate_core::hash::sha256;
use quorate_keys::registry::EVENT;
use quorate_trail::{Lookup, Route, find_request};
use tokio::time::Instant;

use crate::error::Error;
use crate::options::Options;
use crate::position::Cursor;
use crate::sink::Chunk;

const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct Batch {
    /// The ledger to which it was last sent.
    pub(crate) ledger: Ledger,
    transaction: Transaction,
    /// A key of the preceding batch, if that was sent to the same ledger and may not be committed yet.
    previous: Option<Bytes>,
    has_position: bool,
    created: Micros,
    /// Whether an attempt in this ledger had an unknown outcome.
    is_in_doubt: bool,
    pub(crate) count: usize,
    /// The keys of the first and the last event. A batch that only stores a position has none.
    pub(crate) keys: Option<(Bytes, Bytes)>,
}

impl Batch {
    pub(crate) fn new(
        ledger: &Ledger,
        chunk: Chunk,
        previous: Option<Bytes>,
        cursor: Option<&mut Cursor>,
        options: &Options,
    ) -> Result<Self, Error> {
        let count = chunk.events.len();
        let all_keys = if count == 0 { Vec::new() } else { options.stream.new_keys(count)? };
        let keys = all_keys.first().cloned().zip(all_keys.last().cloned());
        let has_position = cursor.is_some();
        let mut transaction = Transaction::new();
        if let Some((first, _)) = &keys {
            let unwritten = Precondition::at_revision(first.clone(), 0);
            transaction = transaction.precondition(unwritten).idempotency_key(idempotency_key(first));
        }
        for (key, event) in all_keys.into_iter().zip(chunk.events) {
            let key = EVENT.recognise(&key).expect("a stream makes the keys of events");
            transaction = transaction.put_reserved(key, event, options.put.clone());
        }
        if let Some((cursor, position)) = cursor.zip(chunk.position) {
            let json = PutOptions::new().content_type("application/json");
            transaction = transaction
                .precondition(Precondition::at_revision(cursor.key.clone(), cursor.revision))
                .put_reserved(cursor.key.clone(), serde_json::json!(position).to_string(), json);
            cursor.revision += 1;
        }
        Ok(Self {
            ledger: ledger.clone(),
            transaction,
            previous,
            has_position,
            created: clock::now(),
            is_in_doubt: false,
            count,
            keys,
        })
    }

    pub(crate) fn transaction(&self) -> Transaction {
        let follows = self.previous.iter().map(|key| Precondition::at_revision(key.clone(), 1));
        follows.fold(self.transaction.clone(), Transaction::precondition)
    }

    /// Commits a batch whose first attempt failed, and returns its log index. All earlier batches must be committed.
    pub(crate) async fn retry(
        &mut self,
        route: &Route,
        first: ClientError,
        options: &Options,
    ) -> Result<LogIndex, Error> {
        let (started, mut warned) = (Instant::now(), false);
        let mut result = match first {
            ClientError::Unavailable { .. } | ClientError::NotAgreed { .. } => Err(self.note(first).into()),
            // It may only have overtaken its predecessor.
            ClientError::Rejected(why) if why.precondition.is_some() => self.commit(route, None).await,
            refusal => self.commit(route, Some(refusal)).await,
        };
        while let Err(Error::Client(
            error @ (ClientError::Unavailable { .. } | ClientError::NotAgreed { .. }),
        )) = &result
            && started.elapsed() < options.retry_for
            && !options.is_stopped()
        {
            if !std::mem::replace(&mut warned, true) {
                let cause = match error {
                    ClientError::Unavailable { last, .. } => last.clone(),
                    error => error.to_string(),
                };
                (options.warn)(&format!("the cluster is unavailable ({cause}); retrying"));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
            result = self.commit(route, None).await;
        }
        if self.is_in_doubt
            && let Err(Error::Client(ClientError::Unavailable { outcome, .. })) = &mut result
        {
            *outcome = Outcome::Unknown;
        }
        result
    }

    /// Makes one attempt in each ledger until one does not refuse it as rotated. `failure` is the result of an attempt that was made.
    async fn commit(&mut self, route: &Route, mut failure: Option<ClientError>) -> Result<LogIndex, Error> {
        loop {
            let error = match failure.take() {
                Some(error) => error,
                None => match self.attempt().await {
                    Err(Error::Client(error)) => self.note(error),
                    result => return result,
                },
            };
            let Some(current) = route.after_refusal(&self.ledger, &error).await? else {
                return Err(error.into());
            };
            if self.has_position {
                return Err(Error::Rotated);
            }
            if let Some(index) = Box::pin(self.find_in_rotated(route)).await? {
                return Ok(index);
            }
            self.ledger = current;
            self.previous = None;
            self.is_in_doubt = false;
        }
    }

    fn note(&mut self, error: ClientError) -> ClientError {
        self.is_in_doubt |= matches!(
            error,
            ClientError::Unavailable { outcome: Outcome::Unknown, .. } | ClientError::NotAgreed { .. }
        );
        error
    }

    async fn attempt(&self) -> Result<LogIndex, Error> {
        let earlier = match Box::pin(self.ledger.commit(self.transaction())).await {
            Ok(committed) => return Ok(committed.index),
            Err(ClientError::Rejected(why)) if let Some(failed) = why.precondition => {
                failed.index.filter(|_| failed.number == 0)
            }
            // An event was erased since the earlier attempt, so the client cannot tell that the request is the same.
            Err(ClientError::IdempotencyKeyReused { index }) => Some(index),
            Err(error) => return Err(error.into()),
        };
        let (Some(index), Some((first, _))) = (earlier, &self.keys) else { return Err(Error::Conflict) };
        // The node says that an earlier attempt succeeded. Believing that without a proof could lose the batch.
        let operations = self.ledger.transaction(index).await?.operations;
        if operations.first().is_none_or(|operation| operation.key != *first) {
            return Err(Error::Contradiction("the transaction that it named does not contain the events"));
        }
        Ok(index)
    }

    /// Returns the log index of the batch if its ledger committed it before the rotation.
    async fn find_in_rotated(&self, route: &Route) -> Result<Option<LogIndex>, Error> {
        let Some((first, _)) = &self.keys else { return Ok(None) };
        let is_absent = match find_request(&self.ledger, &idempotency_key(first)).await? {
            Lookup::Found(transaction) => return Ok(Some(transaction.index)),
            Lookup::Absent => true,
            Lookup::Undecided => false,
        };
        let trail = route.trail().await?;
        let member = trail.members().iter().find(|member| member.ledger.name() == self.ledger.name());
        if !self.is_in_doubt || member.is_some_and(|member| !member.was_rotated_near(self.created)) {
            return Ok(None);
        }
        // A caller that may read gets a proof instead of one node's claim, from the archive if necessary.
        match self.ledger.get(first, ReadOptions::new().linearizable()).await {
            Ok(read) => Ok(read.written.map(|written| written.index)),
            Err(ClientError::Denied { .. } | ClientError::Rejected(_)) if is_absent => Ok(None),
            Err(ClientError::Denied { .. } | ClientError::Rejected(_)) => {
                Err(Error::OutcomeUnknown { ledger: self.ledger.name().to_owned() })
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// All attempts share one key, by which the role `writer` can find its transaction in a frozen ledger.
fn idempotency_key(first_event: &[u8]) -> Vec<u8> {
    sha256(&[b"batch of events\n", first_event]).as_bytes().to_vec()
}
