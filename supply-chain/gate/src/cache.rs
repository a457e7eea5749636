//! Keeps decisions until something that they were computed from is written.
//!
//! Contract: a decision is returned only if the log proves that no key or range which its evaluation read has been written up to the
//! caller's checkpoints. No list of relevant keys is maintained here: the client records what an evaluation reads.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_client::{Hash, Ledger, LogIndex, ReadSet};
use quorate_verdict::gate::Decision;
use tokio::time::Instant;

use crate::recent_writes::RecentWrites;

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

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the tests write keys as other clients would")]
mod tests {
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

    #[tokio::test]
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

    #[tokio::test]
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

    #[tokio::test]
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

    #[tokio::test]
    async fn a_decision_that_is_due_for_renewal_serves_other_checks_until_it_expires() {
        let fixture = Fixture::new().await;
        fixture.insert("app", fixture.evaluate().await);
        let heads = fixture.heads().await;
        let has = async |max_age| fixture.cache.get(&[key("app")], &heads, max_age).await[0].is_some();
        tokio::time::pause();
        tokio::time::advance(RENEWAL_AGE).await;
        assert!(!has(RENEWAL_AGE).await);
        assert!(has(LIFETIME).await);
        tokio::time::advance(LIFETIME - RENEWAL_AGE).await;
        assert!(!has(LIFETIME).await);
    }
}
