//! Commits the transactions of a history in order, many of them per round trip.
//!
//! A transaction can write a key only once, so the history of one key needs a transaction for each revision.
//!
//! Contract: each transaction requires the cursor's revision that its predecessor creates. One that overtakes its
//! predecessor is therefore rejected, and is sent again. That alone would let it follow a transaction of another process,
//! which may end elsewhere in the source. So a run first writes the key `CURSOR/run`, and its later transactions also
//! require that no other run has written that key since.

use bytes::Bytes;
use futures::future::join_all;
use quorate_client::{Committed, Error, Ledger, Precondition, PutOptions, Revision, Transaction};
use quorate_keys::Key;

use crate::batch::is_conflict;

/// The most transactions in flight.
pub(crate) const WINDOW: usize = 256;
/// The window does not shrink below this.
const MIN_WINDOW: usize = 8;
/// The client sends a transaction of more than 16 KiB as a separate call, and separate calls arrive in any order.
pub(crate) const SMALL_BYTES: usize = 14 << 10;

/// A transaction without its write to the cursor.
pub(crate) struct Step {
    pub(crate) writes: Transaction,
    /// The cursor's value after these writes.
    pub(crate) cursor: Bytes,
    /// Whether the writes have at most [`SMALL_BYTES`].
    pub(crate) is_small: bool,
}

/// Why a round did not commit any further steps.
pub(crate) enum Stop {
    /// Another process has moved the cursor.
    Overtaken,
    Failed(Error),
}

pub(crate) struct Pipeline<'a> {
    ledger: &'a Ledger,
    cursor: Key,
    /// The cursor's revision; 0 if it was never written.
    revision: u64,
    run: Key,
    /// The revision of `run` that this run wrote.
    claim: Option<Revision>,
    window: usize,
}

impl<'a> Pipeline<'a> {
    pub(crate) fn new(ledger: &'a Ledger, cursor: &Key, revision: Option<Revision>) -> Self {
        Self {
            ledger,
            cursor: cursor.clone(),
            revision: revision.map_or(0, Revision::get),
            run: cursor.join("/run"),
            claim: None,
            window: WINDOW,
        }
    }

    /// Commits the first few steps: at least one, unless it returns a reason to stop.
    pub(crate) async fn round(&mut self, steps: &[Step]) -> (Vec<Committed>, Option<Stop>) {
        let window = if self.claim.is_some() { self.window } else { 1 };
        let count = steps.iter().take(window).take_while(|step| step.is_small).count().max(1);
        let transactions = steps.iter().take(count).zip(self.revision..);
        let results = self.send(transactions.map(|(step, at)| self.transaction(step, at)).collect()).await;
        let (mut committed, mut stop) = (Vec::new(), None);
        for result in results {
            match result {
                Ok(one) => committed.push(one),
                Err(error) => {
                    stop = match is_conflict(&error) {
                        true => committed.is_empty().then_some(Stop::Overtaken),
                        false => Some(Stop::Failed(error)),
                    };
                    break;
                }
            }
        }
        self.revision += committed.len() as u64;
        self.claim = self.claim.or_else(|| committed.first()?.revisions.last().copied());
        // Everything behind a transaction that arrived out of order was sent in vain.
        let window = if committed.len() < count { self.window / 2 } else { self.window + MIN_WINDOW };
        self.window = window.clamp(MIN_WINDOW, WINDOW);
        (committed, stop)
    }

    fn transaction(&self, step: &Step, revision: u64) -> Transaction {
        let options = PutOptions::new().content_type("application/json");
        let transaction = step
            .writes
            .clone()
            .put_reserved(self.cursor.clone(), step.cursor.clone(), options)
            .precondition(Precondition::at_revision(self.cursor.clone(), revision));
        match self.claim {
            None => transaction.put_reserved(self.run.clone(), Bytes::new(), PutOptions::new()),
            claim => transaction.precondition(Precondition::RevisionEquals(self.run.clone().into(), claim)),
        }
    }

    /// Returns one result for each transaction.
    async fn send(&self, transactions: Vec<Transaction>) -> Vec<Result<Committed, Error>> {
        // The client sends a commit as a separate call if no other is in flight, and the stream that carries the rest may
        // overtake that call. So the first is sent twice, and the precondition admits whichever copy arrives first.
        let copy = transactions.first().filter(|_| transactions.len() > 1).cloned();
        let has_copy = copy.is_some();
        let commits = copy.into_iter().chain(transactions).map(|transaction| self.ledger.commit(transaction));
        // Cooperative scheduling would suspend some commits before they are queued, and resume them in another order.
        let mut results = tokio::task::coop::unconstrained(join_all(commits)).await;
        if has_copy {
            let loser = match results.as_slice() {
                [Ok(_), ..] => 1,
                [_, Err(error), ..] if is_conflict(error) => 1,
                _ => 0,
            };
            drop(results.remove(loser));
        }
        results
    }
}
