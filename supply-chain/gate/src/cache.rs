//! Keeps decisions until something that they were computed from is written.
//!
//! Contract: a decision is returned only if the log proves that no key or range which its evaluation read has been written up to the
//! caller's checkpoints. No list of relevant keys is maintained here: the client records what an evaluation reads.
//!
//! The keys that were written to a ledger lately are kept in a list that is proven complete.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{Bytes, Delivery, Error, Hash, Ledger, LogIndex, OpKind, ReadSet, TransactionRecord};
use quorate_verdict::gate::Decision;
use tokio::time::Instant;

/// A record or an exception can also expire without a write, which this limit covers.
pub(crate) const LIFETIME: Duration = Duration::from_secs(60);
/// A check without a deadline evaluates again from this age on. The webhook's monitor therefore replaces the decisions for running
/// images before they expire, and admissions do not have to.
pub(crate) const RENEWAL_AGE: Duration = Duration::from_secs(45);

/// An artifact's fingerprint and name.
pub(crate) type CacheKey = (Hash, String);

#[derive(Debug)]
pub(crate) struct Cache {
    /// The slices that the methods take have one element for each of these ledgers.
    ledgers: Vec<Ledger>,
    /// Held while the log is read, so that concurrent checks share that work.
    writes: tokio::sync::Mutex<Vec<RecentWrites>>,
    decisions: Mutex<BTreeMap<CacheKey, (Decision, Arc<Evaluation>)>>,
}

/// What the decisions of one evaluation depend on.
#[derive(Debug)]
pub(crate) struct Evaluation {
    started: Instant,
    reads: Vec<ReadSet>,
    /// The writes before these log indexes were seen by the evaluation, or are known not to matter.
    checked: Mutex<Vec<LogIndex>>,
}

impl Cache {
    pub(crate) fn new(ledgers: Vec<Ledger>) -> Self {
        let writes = ledgers.iter().map(|_| RecentWrites::default()).collect();
        Self { ledgers, writes: tokio::sync::Mutex::new(writes), decisions: Mutex::default() }
    }

    /// The decisions that still hold when the logs end at `heads`, in the order of the keys.
    pub(crate) async fn get(
        &self,
        keys: &[CacheKey],
        heads: &[LogIndex],
        max_age: Duration,
    ) -> Vec<Option<Decision>> {
        let cached: Vec<_> = {
            let decisions = lock(&self.decisions);
            keys.iter()
                .map(|key| decisions.get(key).filter(|(_, it)| it.is_younger_than(max_age)).cloned())
                .collect()
        };
        if cached.iter().all(Option::is_none) {
            return vec![None; keys.len()];
        }
        let mut writes = self.writes.lock().await;
        let logs = writes.iter_mut().zip(&self.ledgers).zip(heads);
        futures::future::join_all(logs.map(|((writes, ledger), head)| writes.advance(ledger, *head))).await;
        let holding = |(decision, evaluation): (Decision, Arc<Evaluation>)| {
            evaluation.holds(&writes).then_some(decision)
        };
        cached.into_iter().map(|cached| cached.and_then(holding)).collect()
    }

    /// Returns the handles to evaluate with. The client must have seen `heads` already, so that no read is older than they are.
    pub(crate) fn begin(&self, heads: &[LogIndex]) -> (Evaluation, Vec<Ledger>) {
        let reads: Vec<_> = self.ledgers.iter().map(|_| ReadSet::default()).collect();
        let ledgers =
            self.ledgers.iter().zip(&reads).map(|(ledger, reads)| ledger.recording(reads)).collect();
        (Evaluation { started: Instant::now(), reads, checked: Mutex::new(heads.to_vec()) }, ledgers)
    }

    pub(crate) fn insert(&self, evaluation: Evaluation, decided: impl Iterator<Item = (CacheKey, Decision)>) {
        let mut decisions = lock(&self.decisions);
        decisions.retain(|_, (_, evaluation)| evaluation.is_younger_than(LIFETIME));
        // Nothing depends on the earlier writes, so they need not be read.
        if decisions.is_empty()
            && let Ok(mut writes) = self.writes.try_lock()
        {
            *writes = lock(&evaluation.checked).iter().copied().map(RecentWrites::starting_at).collect();
        }
        let evaluation = Arc::new(evaluation);
        decisions.extend(decided.map(|(key, decision)| (key, (decision, Arc::clone(&evaluation)))));
    }
}

impl Evaluation {
    fn is_younger_than(&self, age: Duration) -> bool {
        self.started.elapsed() < age
    }

    fn holds(&self, writes: &[RecentWrites]) -> bool {
        let mut checked = lock(&self.checked);
        for ((writes, reads), checked) in writes.iter().zip(&self.reads).zip(checked.iter_mut()) {
            if !writes.is_unchanged(reads, *checked) {
                return false;
            }
            *checked = writes.end().max(*checked);
        }
        true
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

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

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the tests write keys as other clients would")]
mod ledger_tests {
    use quorate_client::{Query, ReadOptions, Revision, Transaction};
    use quorate_memory::MemoryCluster;
    use quorate_notary::Artifact;

    use super::*;

    struct Fixture {
        cluster: MemoryCluster,
        ledgers: Vec<Ledger>,
        cache: Cache,
    }

    fn key(name: &str) -> CacheKey {
        (Hash::new([0; 32]), name.to_owned())
    }

    impl Fixture {
        async fn new() -> Self {
            let cluster = MemoryCluster::new();
            cluster.create_ledger("log");
            // The tests pause the clock, so this expires only if the cluster is unavailable, and not on a busy machine.
            let client = cluster.builder().timeout(Duration::from_millis(200)).build().unwrap();
            let ledgers = vec![client.ledger("default"), client.ledger("log")];
            for ledger in &ledgers {
                ledger.commit(Transaction::new().put("old", "value")).await.unwrap();
            }
            Self { cluster, cache: Cache::new(ledgers.clone()), ledgers }
        }

        async fn heads(&self) -> Vec<LogIndex> {
            let mut heads = Vec::new();
            for ledger in &self.ledgers {
                let checkpoint = ledger.current_checkpoint(ReadOptions::new()).await.unwrap();
                heads.push(checkpoint.checkpoint().size.next_index());
            }
            heads
        }

        /// Reads in each way that an evaluation does. None of the keys exists.
        async fn evaluate(&self) -> Evaluation {
            let (evaluation, ledgers) = self.cache.begin(&self.heads().await);
            let ledger = ledgers[0].for_verdicts();
            ledger.get("got", ReadOptions::new()).await.unwrap();
            ledger.get_many(&["one", "other"], ReadOptions::new()).await.unwrap();
            ledger.history("history").all().await.unwrap();
            ledger.scan(Query::Prefix("listed/".into()), ReadOptions::new()).all().await.unwrap();
            ledgers[1].get("signers", ReadOptions::new()).await.unwrap();
            evaluation
        }

        fn insert(&self, name: &str, evaluation: Evaluation) {
            let decision = Decision::new(&Artifact::from_hash(Hash::new([0; 32])));
            self.cache.insert(evaluation, [(key(name), decision)].into_iter());
        }

        async fn put(&self, ledger: usize, key: &str) {
            self.ledgers[ledger].commit(Transaction::new().put(key.to_owned(), "value")).await.unwrap();
        }

        async fn has(&self, name: &str) -> bool {
            self.cache.get(&[key(name)], &self.heads().await, LIFETIME).await[0].is_some()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_decision_is_kept_until_something_that_it_read_is_written() {
        for (ledger, written) in [(0, "got"), (0, "other"), (0, "history"), (0, "listed/new"), (1, "signers")]
        {
            let fixture = Fixture::new().await;
            fixture.insert("app", fixture.evaluate().await);
            for (ledger, unrelated) in [(0, "gotten"), (0, "listed"), (0, "signers"), (1, "got")] {
                fixture.put(ledger, unrelated).await;
                assert!(fixture.has("app").await, "{unrelated}");
            }
            fixture.put(ledger, written).await;
            fixture.put(ledger, "later").await;
            assert!(!fixture.has("app").await, "{written}");
            assert!(!fixture.has("app").await, "{written}, asked again");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_write_during_an_evaluation_counts_although_another_check_has_read_past_it() {
        let fixture = Fixture::new().await;
        let slow = fixture.evaluate().await;
        fixture.put(0, "got").await;
        fixture.insert("fast", fixture.evaluate().await);
        fixture.insert("started before the known writes", slow);
        let slow = fixture.evaluate().await;
        assert!(!fixture.has("started before the known writes").await);
        assert!(fixture.has("fast").await);

        fixture.put(0, "one").await;
        assert!(!fixture.has("fast").await);
        fixture.insert("slow", slow);
        assert!(!fixture.has("slow").await);
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_kept_across_an_erasure_or_a_log_that_cannot_be_read() {
        let fixture = Fixture::new().await;
        fixture.insert("app", fixture.evaluate().await);
        fixture.ledgers[0].commit(Transaction::new().erase("old", Revision::new(1))).await.unwrap();
        assert!(!fixture.has("app").await);

        fixture.insert("app", fixture.evaluate().await);
        assert!(fixture.has("app").await);
        fixture.put(0, "unrelated").await;
        let heads = fixture.heads().await;
        fixture.cluster.set_available(false);
        assert!(fixture.cache.get(&[key("app")], &heads, LIFETIME).await[0].is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_decision_that_is_due_for_renewal_serves_other_checks_until_it_expires() {
        let fixture = Fixture::new().await;
        fixture.insert("app", fixture.evaluate().await);
        let heads = fixture.heads().await;
        let has = async |max_age| fixture.cache.get(&[key("app")], &heads, max_age).await[0].is_some();
        tokio::time::advance(RENEWAL_AGE).await;
        assert!(!has(RENEWAL_AGE).await);
        assert!(has(LIFETIME).await);
        tokio::time::advance(LIFETIME - RENEWAL_AGE).await;
        assert!(!has(LIFETIME).await);
    }
}
