//! A sequencer's cached view of its log. It may be stale, because each batch is conditional on it.

use std::time::Duration;

use quorate_client::{Micros, Precondition, PutOptions, ReadOptions, Transaction};
use quorate_core::tree::Frontier;
use tokio::time::{Instant, sleep};

use super::handle::{Log, tree_in};
use super::layout;
use super::signers::StoredSigners;
use super::succession::Succession;
use crate::error::Error;
use crate::signer::registry::Signers;

/// How long to wait for a sequencer that claimed the turn, and may have crashed since.
const TURN_TIMEOUT: Duration = Duration::from_secs(1);
const TURN_POLL: Duration = Duration::from_millis(2);

pub(super) struct View {
    pub(super) tree: Frontier,
    pub(super) signers: Signers,
    pub(super) keys: Succession,
    /// See [`Log::cut_off`]. It changes only with `keys`, because a client never moves to another cluster.
    pub(super) cut_off: Option<Micros>,
    pub(super) head_revision: u64,
    pub(super) signers_revision: u64,
    turn_revision: u64,
}

impl View {
    /// The position of the precondition that the next entry is unwritten. Those before it fail when the view is stale.
    pub(super) const NEXT_ENTRY: u32 = 4;

    /// A view that admits no signer, so that the first submission refreshes it.
    pub(super) fn new(log: &Log) -> Self {
        Self {
            tree: Frontier::new(),
            signers: Signers::default(),
            keys: log.opened.clone(),
            cut_off: None,
            head_revision: 0,
            signers_revision: 0,
            turn_revision: 0,
        }
    }

    /// What a failure of the precondition [`Self::NEXT_ENTRY`] means.
    pub(super) fn head_is_behind() -> Error {
        Error::Damaged("its head is behind its entries".to_owned())
    }

    pub(super) fn preconditions(&self) -> [Precondition; 5] {
        [
            Precondition::at_revision(layout::HEAD, self.head_revision),
            Precondition::at_revision(layout::SIGNERS, self.signers_revision),
            Precondition::at_revision(layout::TURN, self.turn_revision),
            Precondition::at_revision(layout::SUCCESSORS, self.keys.revision()),
            // If an old head were put back, appending to it would fork the log.
            Precondition::at_revision(layout::entry(self.tree.size().get()), 0),
        ]
    }

    pub(super) async fn claim_turn(&mut self, log: &Log) -> Result<(), Error> {
        self.turn_revision = log
            .ledger
            .commit(Transaction::new().put_reserved(layout::TURN, "", PutOptions::new()))
            .await?
            .revisions[0]
            .get();
        Ok(())
    }

    /// Reads the log again, after waiting for the batch of another sequencer that has claimed the turn.
    pub(super) async fn refresh(&mut self, log: &Log) -> Result<(), Error> {
        let deadline = Instant::now() + TURN_TIMEOUT;
        loop {
            let reads = log
                .ledger
                .get_many(
                    &[layout::HEAD, layout::SIGNERS, layout::TURN, layout::SUCCESSORS],
                    ReadOptions::new(),
                )
                .await?;
            let head = reads[0].value.as_ref().ok_or_else(|| Error::damaged_key(layout::HEAD))?;
            let turn = reads[2].written;
            let is_claimed =
                turn.is_some_and(|turn| turn.revision.get() != self.turn_revision && turn.index > head.index);
            if is_claimed && Instant::now() < deadline {
                sleep(TURN_POLL).await;
                continue;
            }
            // Competing sequencers refresh after every lost race, and resolving the signers can take further reads.
            let stored = match &reads[1].value {
                Some(value) if value.revision.get() == self.signers_revision => {
                    StoredSigners { signers: self.signers.clone(), revision: self.signers_revision }
                }
                _ => StoredSigners::require(&log.ledger, &reads[1]).await?,
            };
            let keys = self.keys.updated(&reads[3])?;
            *self = Self {
                tree: tree_in(&log.ledger, Some(head)).await?,
                signers: stored.signers,
                cut_off: log.cut_off(&keys).await?,
                keys,
                head_revision: head.revision.get(),
                signers_revision: stored.revision,
                turn_revision: turn.map_or(0, |turn| turn.revision.get()),
            };
            return Ok(());
        }
    }
}
