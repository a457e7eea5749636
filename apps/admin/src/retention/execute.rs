//! Erases the values of a plan in batches.
//!
//! Nodes erase values while they apply a block, which delays every other write and linearizable read. The cost of one value
//! grows with the transaction that wrote it, so no fixed batch size suits all ledgers. The size follows the measured latency.

use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use quorate_client::{Error, Ledger, Transaction};
use quorate_time::clock::Stopwatch;

use super::select::{Plan, Target};

/// The number of values in the first batch, and in any batch that the cluster is too slow for.
const MIN_BATCH: usize = 32;
const MAX_BATCH: usize = 1_024;
/// A batch that takes longer than this is followed by a smaller one.
const MAX_LATENCY: Duration = Duration::from_millis(600);

impl Plan {
    /// Erases the values, and calls `erased` with the number of values in each transaction once it is certified.
    ///
    /// After an error, or once `stop` completes, the current batch is awaited and no further one is sent.
    ///
    /// # Errors
    /// The first [`Error`] of a transaction. Others may have been committed.
    pub async fn execute(
        &self,
        ledger: &Ledger,
        stop: impl Future<Output = ()>,
        mut erased: impl FnMut(usize),
    ) -> Result<(), Error> {
        let (mut rounds, mut size, mut stop) = (rounds(&self.targets), MIN_BATCH, pin!(stop));
        while !rounds.is_empty() && stop.as_mut().now_or_never().is_none() {
            let start = Stopwatch::start();
            let commits = take_batch(&mut rounds, size).into_iter().map(|transaction| async move {
                let count = transaction.len();
                ledger.commit(transaction).await.map(|_| count)
            });
            let results = join_all(commits).await;
            results.iter().flatten().for_each(|count| erased(*count));
            results.into_iter().try_for_each(|result| result.map(drop))?;
            size = next_size(size, start.elapsed());
        }
        Ok(())
    }
}

fn next_size(size: usize, latency: Duration) -> usize {
    match latency {
        _ if latency > MAX_LATENCY => (size / 2).max(MIN_BATCH),
        _ if latency < MAX_LATENCY / 2 => (size * 2).min(MAX_BATCH),
        _ => size,
    }
}

/// Puts the n-th value of each key into round n, because a transaction can name a key only once.
fn rounds(targets: &[Target]) -> VecDeque<VecDeque<&Target>> {
    let (mut rounds, mut seen) = (VecDeque::<VecDeque<_>>::new(), HashMap::<&[u8], usize>::new());
    for target in targets {
        let round = seen.entry(&target.key).or_default();
        match rounds.get_mut(*round) {
            Some(round) => round.push_back(target),
            None => rounds.push_back([target].into()),
        }
        *round += 1;
    }
    rounds
}

/// Takes up to `size` values, with one transaction for each round. Their number is limited, because each is also audited.
fn take_batch(rounds: &mut VecDeque<VecDeque<&Target>>, mut size: usize) -> Vec<Transaction> {
    let mut batch = Vec::new();
    while let Some(round) = rounds.front_mut().filter(|_| size > 0 && batch.len() < MIN_BATCH) {
        let count = size.min(round.len());
        let erase = |transaction: Transaction, target: &Target| {
            transaction.erase(target.key.clone(), target.revision)
        };
        batch.push(round.drain(..count).fold(Transaction::new(), erase));
        size -= count;
        if round.is_empty() {
            rounds.pop_front();
        }
    }
    batch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_only_while_the_cluster_keeps_up() {
        let settled = |start, per_value: Duration| {
            (0..10).fold(start, |size, _| next_size(size, per_value * u32::try_from(size).unwrap()))
        };
        assert_eq!(settled(MIN_BATCH, Duration::from_micros(10)), MAX_BATCH);
        assert_eq!(settled(MIN_BATCH, Duration::from_millis(3)), 128);
        assert_eq!(settled(MAX_BATCH, Duration::from_secs(1)), MIN_BATCH);
    }
}
