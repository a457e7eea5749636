//! Appending events: values for which the client chooses the keys.
//!
//! An event is an ordinary put under the key `events/STREAM/ID`. The ID consists of a time, a random number and the position in the
//! batch. It never depends on the event, because keys remain when values are erased. The IDs of one process sort in the order in which
//! they were made; between processes, only the log gives the order.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use quorate_base::time::clock;
use quorate_core::entry::MAX_OPS;
use quorate_core::position::LogIndex;
use quorate_keys::registry::EVENT;

use crate::error::Error;
use crate::ledger::Ledger;
use crate::random;
use crate::transaction::{PutOptions, Transaction};
use crate::values::Committed;

const MAX_NAME: usize = 128;

/// The time in the newest ID, which only increases, even if the clock is set back.
static LAST_TIME: AtomicU64 = AtomicU64::new(0);

/// The name of a sequence of events in a ledger: 1 to 128 bytes, without `/` or control characters. The default is `default`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventStream(String);

/// The result of appending events.
#[derive(Debug, Clone)]
pub struct Appended {
    /// The key of each event, in order.
    pub keys: Vec<Bytes>,
    /// The transaction that contains the events.
    pub committed: Committed,
}

impl EventStream {
    /// Checks the name of a stream.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`].
    pub fn new(name: &str) -> Result<Self, Error> {
        if !(1..=MAX_NAME).contains(&name.len()) || name.contains(|c: char| c == '/' || c.is_control()) {
            let message = format!("a name must have 1 to {MAX_NAME} bytes, and no / or control characters");
            return Err(Error::invalid("stream", message));
        }
        Ok(Self(name.to_owned()))
    }

    /// The name of the stream.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0
    }

    /// The prefix of the keys of its events, for [`Subscription::prefix`](crate::Subscription::prefix) and scans.
    #[must_use]
    pub fn prefix(&self) -> String {
        format!("{}{}/", EVENT.prefix(), self.0)
    }

    /// Makes keys for the events of one transaction. [`Ledger::append`] does this itself.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] unless `count` is 1 to 4,096; [`Error::Config`] without random numbers.
    pub fn new_keys(&self, count: usize) -> Result<Vec<Bytes>, Error> {
        if !(1..=MAX_OPS).contains(&count) {
            return Err(Error::invalid(
                "events",
                format!("one call takes 1 to {MAX_OPS} events, not {count}"),
            ));
        }
        // Drawn for every batch, because a forked process would share a stored number.
        let mut unique = [0; 6];
        random::fill(&mut unique)?;
        LAST_TIME.fetch_max(clock::now().get(), Ordering::Relaxed);
        let time = LAST_TIME.fetch_add(1, Ordering::Relaxed);
        let batch = format!("{}{time:014x}{}", self.prefix(), hex::encode(unique));
        Ok((0..count).map(|position| format!("{batch}{position:03x}").into()).collect())
    }
}

impl Default for EventStream {
    fn default() -> Self {
        Self("default".to_owned())
    }
}

impl Ledger {
    /// Appends 1 to 4,096 events to a stream, in order and in one transaction.
    ///
    /// ```no_run
    /// # async fn example(ledger: quorate_client::Ledger) -> Result<(), quorate_client::Error> {
    /// let appended = ledger.append("logins", [r#"{"user": "ada"}"#]).await?;
    /// println!("written at log index {}", appended.committed.index);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`Ledger::commit`]. To be able to repeat a call whose outcome is unknown, use [`Ledger::append_with`].
    pub async fn append<E: Into<Bytes>>(
        &self,
        stream: &str,
        events: impl IntoIterator<Item = E>,
    ) -> Result<Appended, Error> {
        self.append_with(stream, events, PutOptions::new(), Transaction::new()).await
    }

    /// Appends events as the last writes of `transaction`, which can be empty, and commits it. Each event gets `options`.
    ///
    /// If the transaction has an [idempotency key](Transaction::idempotency_key), repeating the call returns the first result, with
    /// the same keys.
    ///
    /// # Errors
    /// As [`Ledger::commit`].
    pub async fn append_with<E: Into<Bytes>>(
        &self,
        stream: &str,
        events: impl IntoIterator<Item = E>,
        options: PutOptions,
        transaction: Transaction,
    ) -> Result<Appended, Error> {
        let stream = EventStream::new(stream)?;
        let events: Vec<Bytes> = events.into_iter().map(Into::into).collect();
        let commit = |keys: Vec<Bytes>| {
            let puts = keys.iter().cloned().zip(events.iter().cloned());
            let all =
                puts.fold(transaction.clone(), |all, (key, event)| all.put_with(key, event, options.clone()));
            async move { Ok(Appended { committed: Box::pin(self.commit(all)).await?, keys }) }
        };
        match commit(stream.new_keys(events.len())?).await {
            // The first call chose other keys. With those, `commit` decides whether the request is the same.
            Err(reused @ Error::IdempotencyKeyReused { index }) => {
                let keys = Box::pin(self.keys_written(index, transaction.len())).await?;
                let prefix = stream.prefix();
                if keys.len() != events.len() || !keys.iter().all(|key| key.starts_with(prefix.as_bytes())) {
                    return Err(reused);
                }
                commit(keys).await
            }
            result => result,
        }
    }

    async fn keys_written(&self, index: LogIndex, skip: usize) -> Result<Vec<Bytes>, Error> {
        let operations = self.single_ledger().transaction(index).await?.operations;
        Ok(operations.into_iter().skip(skip).map(|operation| operation.key).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_ascend_within_and_between_batches() {
        let stream = EventStream::default();
        let keys: Vec<Bytes> =
            [1, 1, MAX_OPS, 1, 17].iter().flat_map(|n| stream.new_keys(*n).unwrap()).collect();
        assert!(keys.is_sorted_by(|a, b| a < b));
        assert!(keys.iter().all(|key| key.starts_with(b"events/default/") && key.is_ascii()));
        assert!(stream.new_keys(0).is_err() && stream.new_keys(MAX_OPS + 1).is_err());
    }
}
