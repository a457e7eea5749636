//! The keys that were written to a ledger lately, proven complete.

use std::collections::VecDeque;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{Bytes, Delivery, Error, Ledger, LogIndex, OpKind, ReadSet, TransactionRecord};

/// Beyond this many leaves or keys, evaluating a policy again is cheaper than reading what has changed.
const CAPACITY: u16 = 10_000;
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Every write from the log index `start` up to, but not including, `end`.
#[derive(Debug, Default)]
pub(crate) struct RecentWrites {
    start: LogIndex,
    end: LogIndex,
    keys: VecDeque<(LogIndex, Bytes)>,
}

impl RecentWrites {
    /// Knows nothing about the writes before `start`.
    pub(crate) const fn starting_at(start: LogIndex) -> Self {
        Self { start, end: start, keys: VecDeque::new() }
    }

    pub(crate) const fn end(&self) -> LogIndex {
        self.end
    }

    /// Whether it is proven that no write from `since` to the end has changed anything in `reads`.
    pub(crate) fn is_unchanged(&self, reads: &ReadSet, since: LogIndex) -> bool {
        let mut newer = self.keys.iter().rev().take_while(|(index, _)| *index >= since);
        self.start <= since && !newer.any(|(_, key)| reads.contains(key))
    }

    /// Moves the end to `head` or further. If the log cannot be read in time, the earlier writes are unknown from then on.
    pub(crate) async fn advance(&mut self, ledger: &Ledger, head: LogIndex) {
        if head <= self.end {
            return;
        }
        let is_read = head.get() - self.end.get() <= u64::from(CAPACITY)
            && matches!(tokio::time::timeout(READ_TIMEOUT, self.read(ledger, head)).await, Ok(Ok(())));
        if !is_read || self.end < head {
            *self = Self::starting_at(head.max(self.end));
        }
    }

    /// A subscription delivers the transactions and their proofs in one round trip, where a listing takes four.
    async fn read(&mut self, ledger: &Ledger, head: LogIndex) -> Result<(), Error> {
        let mut deliveries = ledger.until_flush().subscribe(self.end).without_contents().stream();
        while let Some(delivery) = deliveries.try_next().await? {
            match delivery {
                Delivery::Transaction(transaction) => self.push(transaction),
                Delivery::UpTo { next, .. } => {
                    self.end = next.max(self.end);
                    if self.end >= head {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    fn push(&mut self, transaction: TransactionRecord) {
        let TransactionRecord { index, op_count, operations, .. } = transaction;
        self.end = LogIndex::new(index.get() + 1);
        // An erasure also changes what is read by log index, and an operation of a later release could change anything.
        if u32::try_from(operations.len()) != Ok(op_count)
            || !operations.iter().all(|it| matches!(it.kind, OpKind::Put | OpKind::Delete))
        {
            *self = Self::starting_at(self.end);
            return;
        }
        self.keys.extend(operations.into_iter().map(|operation| (index, operation.key)));
        let excess = self.keys.len().saturating_sub(CAPACITY.into());
        if let Some((forgotten, _)) = self.keys.drain(..excess).next_back() {
            self.start = LogIndex::new(forgotten.get() + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{Hash, Micros, OperationRecord, Revision};

    use super::*;

    fn transaction(index: u64, known: u16, op_count: u32) -> TransactionRecord {
        let put = OperationRecord {
            position: 0,
            kind: OpKind::Put,
            key: "unrelated".into(),
            revision: Revision::new(1),
            prev_index: None,
            expires_at: None,
            value_len: 0,
            value_digest: Hash::new([0; 32]),
            value: None,
        };
        TransactionRecord {
            index: LogIndex::new(index),
            time: Micros::new(0),
            not_after: Micros::new(0),
            request_id: Hash::new([0; 32]),
            author: None,
            unmarked_authority: None,
            op_count,
            operations: vec![put; known.into()],
        }
    }

    #[test]
    fn nothing_is_unchanged_across_a_write_that_was_forgotten_or_not_understood() {
        for (second, is_known_since) in [
            (transaction(1, 1, 1), [true, true, true]),
            (transaction(1, CAPACITY, CAPACITY.into()), [false, true, true]),
            (transaction(1, 1, 2), [false, false, true]),
        ] {
            let mut writes = RecentWrites::default();
            writes.push(transaction(0, 1, 1));
            writes.push(second);
            let unchanged =
                [0, 1, 2].map(|since| writes.is_unchanged(&ReadSet::default(), LogIndex::new(since)));
            assert_eq!(unchanged, is_known_since);
        }
    }
}
