//! A transaction of events that is committed once and after its predecessor, however often it is sent.
//!
//! Nodes execute concurrent requests in any order, and remember idempotency keys for minutes only. Preconditions give both guarantees
//! instead: the first key of the batch was never written, and the last key of the previous batch was. A batch from a file also requires
//! the revision of the position, which excludes a second process and the delayed requests of a killed one.

use std::time::Duration;

use bytes::Bytes;
use quorate_client::{Error as ClientError, Ledger, LogIndex, Precondition, PutOptions, Transaction};
use quorate_keys::registry::EVENT;
use tokio::time::Instant;

use crate::error::Error;
use crate::options::Options;
use crate::position::Cursor;
use crate::sink::Chunk;

const RETRY_PAUSE: Duration = Duration::from_millis(500);

pub(crate) struct Batch {
    pub(crate) transaction: Transaction,
    pub(crate) count: usize,
    /// The keys of the first and the last event. A batch that only stores a position has none.
    pub(crate) keys: Option<(Bytes, Bytes)>,
}

impl Batch {
    /// `previous` is a key of the preceding batch, if that may not be committed yet.
    pub(crate) fn new(
        chunk: Chunk,
        previous: Option<Bytes>,
        cursor: Option<&mut Cursor>,
        options: &Options,
    ) -> Result<Self, Error> {
        let count = chunk.events.len();
        let all_keys = if count == 0 { Vec::new() } else { options.stream.new_keys(count)? };
        let keys = all_keys.first().cloned().zip(all_keys.last().cloned());
        let unwritten = keys.iter().map(|(first, _)| Precondition::at_revision(first.clone(), 0));
        let conditions = unwritten.chain(previous.map(|key| Precondition::at_revision(key, 1)));
        let mut transaction = conditions.fold(Transaction::new(), Transaction::precondition);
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
        Ok(Self { transaction, count, keys })
    }

    /// Commits a batch whose first attempt failed, and returns its log index. All earlier batches must be committed.
    pub(crate) async fn retry(
        &self,
        ledger: &Ledger,
        first: ClientError,
        options: &Options,
    ) -> Result<LogIndex, Error> {
        let (started, mut warned) = (Instant::now(), false);
        let mut result = match first {
            // It may only have overtaken its predecessor.
            ClientError::Rejected(why) if why.precondition.is_some() => self.attempt(ledger).await,
            error => Err(error.into()),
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
            result = self.attempt(ledger).await;
        }
        result
    }

    async fn attempt(&self, ledger: &Ledger) -> Result<LogIndex, Error> {
        let failed = match ledger.commit(self.transaction.clone()).await {
            Ok(committed) => return Ok(committed.index),
            Err(ClientError::Rejected(why)) if let Some(failed) = why.precondition => failed,
            Err(error) => return Err(error.into()),
        };
        let (0, Some(index), Some((first, _))) = (failed.number, failed.index, &self.keys) else {
            return Err(Error::Conflict);
        };
        // The node says that an earlier attempt succeeded. Believing that without a proof could lose the batch.
        let operations = ledger.transaction(index).await?.operations;
        if operations.first().is_none_or(|operation| operation.key != *first) {
            return Err(Error::Contradiction("the transaction that it named does not contain the events"));
        }
        Ok(index)
    }
}
