//! Erases the values of a plan in batches.
//!
//! Nodes erase values while they apply a block, which delays every other write and linearizable read. The cost of one value
//! grows with the transaction that wrote it, so no fixed batch size suits all ledgers. The size follows the measured latency.

use std::collections::{HashMap, VecDeque};
use std::pin::pin;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use quorate_base::time::clock::Stopwatch;
use quorate_client::{Error, Ledger, PutOptions, Transaction};
use quorate_trail::{EventRef, Trail};

use super::error::RetentionError;
use super::list::Row;
use super::plan::{LedgerPlan, Scope, TrailPlan, plan_trail};
use super::select::{Selection, Target};

/// The number of values in the first batch, and in any batch that the cluster is too slow for.
const MIN_BATCH: usize = 32;
const MAX_BATCH: usize = 1_024;
/// A batch that takes longer than this is followed by a smaller one.
const MAX_LATENCY: Duration = Duration::from_millis(600);
/// Stand-ins are empty, so their cost does not vary.
const STAND_INS_PER_TRANSACTION: usize = 256;

/// The outcome of [`TrailPlan::execute`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Executed {
    /// Whether it stopped before all values were erased.
    pub is_stopped: bool,
    /// The rotated ledgers in which the selection has erased values, now or earlier. The nodes or their archives may still hold them.
    pub rotated: Vec<String>,
}

impl TrailPlan {
    /// Erases the values, and calls `erased` with the number of values in each transaction once it is certified. For a rotated ledger,
    /// it records the erasures in the control ledger, also if the ledger is rotated in the meantime.
    ///
    /// After an error, or once `stop` completes, the current batch is awaited and no further one is sent.
    ///
    /// # Errors
    /// The first error of a transaction. Others may have been committed.
    pub async fn execute(
        &self,
        stop: impl Future<Output = ()>,
        mut erased: impl FnMut(usize),
    ) -> Result<Executed, RetentionError> {
        let mut stop = pin!(stop);
        let mut is_stopped = false;
        let mut should_stop = || {
            is_stopped = is_stopped || stop.as_mut().now_or_never().is_some();
            is_stopped
        };
        let mut rotated = Vec::new();
        for part in self.ledgers.iter().filter(|part| !part.values.is_empty() || part.recorded > 0) {
            if Box::pin(part.execute(&mut should_stop, &mut erased)).await? {
                rotated.push(part.ledger.name().to_owned());
            }
        }
        Ok(Executed { is_stopped, rotated })
    }
}

impl LedgerPlan {
    /// Returns whether the ledger is rotated.
    async fn execute(
        &self,
        should_stop: &mut impl FnMut() -> bool,
        erased: &mut impl FnMut(usize),
    ) -> Result<bool, RetentionError> {
        if self.is_rotated {
            record_erasures(&self.ledger, &self.events(), should_stop, erased).await?;
            return Ok(true);
        }
        let rounds = rounds(self.values.iter().map(|value| &value.target));
        let refusal = match erase(&self.ledger, rounds, should_stop, erased).await {
            Ok(()) => return Ok(false),
            Err(error) if matches!(error, Error::Frozen { .. }) || error.is_dropped() => error,
            Err(error) => return Err(error.into()),
        };
        let scope = Scope::open(&self.ledger, true).await?;
        if !scope.has_rotated() {
            return Err(refusal.into());
        }
        // Only the log knows which transactions of the last batch came before the freeze.
        let rows = self.values.iter().map(|value| Row::of(self.ledger.name(), value)).collect();
        let selection = Selection { include_protected: true, ..Selection::default() };
        let rest = plan_trail(&scope, &selection, Some(&rows)).await?;
        let events: Vec<_> = rest.ledgers.iter().flat_map(Self::events).collect();
        record_erasures(&self.ledger, &events, should_stop, erased).await?;
        Ok(true)
    }

    fn events(&self) -> Vec<EventRef> {
        self.values.iter().filter_map(|value| value.event(self.ledger.name())).collect()
    }
}

/// Erases puts of a rotated ledger through their stand-ins. One that is written but not erased has no effect, and is written again.
pub(crate) async fn record_erasures(
    rotated: &Ledger,
    events: &[EventRef],
    should_stop: &mut impl FnMut() -> bool,
    erased: &mut impl FnMut(usize),
) -> Result<(), Error> {
    let control = Trail::single(rotated).control();
    for events in events.chunks(STAND_INS_PER_TRANSACTION) {
        if should_stop() {
            break;
        }
        let keys: Vec<_> = events.iter().map(EventRef::stand_in).collect();
        let puts = keys
            .iter()
            .fold(Transaction::new(), |all, key| all.put_reserved(key.clone(), "", PutOptions::new()));
        let written = keys.into_iter().zip(control.commit(puts).await?.revisions);
        let erasures = written.fold(Transaction::new(), |all, (key, revision)| all.erase(key, revision));
        control.commit(erasures).await?;
        erased(events.len());
    }
    Ok(())
}

async fn erase(
    ledger: &Ledger,
    mut rounds: VecDeque<VecDeque<&Target>>,
    should_stop: &mut impl FnMut() -> bool,
    erased: &mut impl FnMut(usize),
) -> Result<(), Error> {
    let mut size = MIN_BATCH;
    while !rounds.is_empty() && !should_stop() {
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

fn next_size(size: usize, latency: Duration) -> usize {
    match latency {
        _ if latency > MAX_LATENCY => (size / 2).max(MIN_BATCH),
        _ if latency < MAX_LATENCY / 2 => (size * 2).min(MAX_BATCH),
        _ => size,
    }
}

/// Puts the n-th value of each key into round n, because a transaction can name a key only once.
fn rounds<'a>(targets: impl IntoIterator<Item = &'a Target>) -> VecDeque<VecDeque<&'a Target>> {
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
