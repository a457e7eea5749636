//! Feeds the transactions of a ledger, with their values, to a check.

use std::time::Duration;

use futures::StreamExt as _;
use quorate_client::{Delivery, Error, Ledger, LogIndex, TransactionRecord};
use tokio::time::Instant;

use crate::follow::{FollowError, PATIENCE};

/// How often the caller is told the position, and how long to wait after an outage.
const INTERVAL: Duration = Duration::from_secs(1);

/// Checks each transaction from `from` on until it has passed once. `reached` is called periodically with the index to resume from.
/// With `once`, this ends when everything certified was read, and an outage is an error.
pub(crate) async fn check_transactions<F: Future<Output = Result<(), FollowError>>>(
    ledger: &Ledger,
    mut from: LogIndex,
    once: bool,
    reached: impl Fn(LogIndex),
    mut check: impl FnMut(TransactionRecord) -> F,
) -> Result<(), FollowError> {
    let (mut noted, mut checked) = (Instant::now(), None);
    loop {
        let mut deliveries = ledger.subscribe(from).patience(PATIENCE).stream();
        while let Some(delivery) = deliveries.next().await {
            let result = match delivery {
                // A new subscription repeats what was delivered after `from`.
                Ok(Delivery::Transaction(transaction)) if Some(transaction.index) <= checked => Ok(()),
                Ok(Delivery::Transaction(transaction)) => {
                    let index = transaction.index;
                    check(transaction).await.map(|()| checked = Some(index))
                }
                Ok(Delivery::UpTo { next, checkpoint }) => {
                    from = next;
                    let is_done = once && next >= checkpoint.checkpoint().size.next_index();
                    if is_done || noted.elapsed() >= INTERVAL {
                        reached(next);
                        noted = Instant::now();
                    }
                    if is_done {
                        return Ok(());
                    }
                    Ok(())
                }
                Err(error) => Err(error.into()),
            };
            match result {
                Err(FollowError::Client(Error::Unavailable { .. })) if !once => break,
                Err(FollowError::Client(error)) if error.is_dropped() => {
                    reached(from);
                    return Ok(());
                }
                result => result?,
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
