//! The transactions that the liveness checkers observe.

use std::time::Duration;

use quorate_client::{Error, Ledger, Precondition, Revision, Transaction};
use quorate_tests::clock::now;

use super::{
    checks::{self, RESUME_WITHIN},
    testbed::{Checked, Testbed},
};

/// The default `max_value_bytes`.
const MAX_VALUE_BYTES: usize = 4 << 20;
/// The timeout of one attempt of a write that is repeated.
const ATTEMPT: Duration = Duration::from_secs(10);

/// Waits until a small write is certified, and returns how long that took.
///
/// # Errors
/// It took longer than `bound`.
pub fn small(bed: &mut impl Testbed, bound: Duration) -> Checked<Duration> {
    bed.call(|ledger| checks::writes_resume(bound, async move || commit(&ledger, 1, ATTEMPT).await))?
}

/// Appends an entry of this size to the Raft log. Its precondition fails, so the state does not grow during a long run.
///
/// # Errors
/// The entry was not applied in time.
pub fn filler(bed: &mut impl Testbed, bytes: usize) -> Checked<Duration> {
    bed.call(|ledger| {
        checks::writes_resume(RESUME_WITHIN, async move || {
            let never = Precondition::RevisionEquals("absent".into(), Some(Revision::new(1)));
            match ledger.commit(transaction(bytes).precondition(never).timeout(ATTEMPT)).await {
                Err(Error::Rejected(rejection)) if rejection.precondition.is_some() => Ok(()),
                result => result.map(drop),
            }
        })
    })?
}

/// Sends the largest transaction with at most `max_bytes` of values that the leader accepts, and describes its outcome.
/// `transmission` is the time for which it occupies a link.
///
/// # Errors
/// It was neither committed nor refused in time.
pub fn largest(bed: &mut impl Testbed, max_bytes: usize, transmission: Duration) -> Checked<String> {
    bed.call(|ledger| async move {
        // The search starts above the limit, because refusals are cheap. Near it, a step is smaller than a block's header.
        let mut spare = 0;
        while spare < max_bytes {
            let (begun, bytes) = (now(), max_bytes - spare);
            let result = commit(&ledger, bytes, RESUME_WITHIN + transmission * 2).await;
            if !matches!(&result, Err(Error::Rejected(why)) if why.reason == "request_too_large") {
                return Ok(format!("{bytes} bytes {} in {:.1?}", checks::decided(&result)?, begun.elapsed()));
            }
            spare += (spare / 16).max(16);
        }
        Err("transactions of every size are refused as too large".to_owned())
    })?
}

async fn commit(ledger: &Ledger, bytes: usize, timeout: Duration) -> Result<(), Error> {
    ledger.commit(transaction(bytes).timeout(timeout)).await.map(drop)
}

/// A transaction whose values have this size in total.
fn transaction(bytes: usize) -> Transaction {
    (0..bytes).step_by(MAX_VALUE_BYTES).fold(Transaction::new(), |transaction, offset| {
        transaction.put(offset.to_string(), vec![0_u8; MAX_VALUE_BYTES.min(bytes - offset)])
    })
}
