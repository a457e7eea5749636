//! Reads the [erasures in rotated ledgers](quorate_core::trail) from a trail's control ledger.

use std::collections::BTreeMap;
use std::ops::Deref;

use futures::StreamExt as _;
use quorate_client::{Delivery, Error, Hash, Ledger, LogIndex, Micros, OpKind, OperationRecord, ReadOptions};
use quorate_core::trail::{STAND_IN_PREFIX, StandIn};
use quorate_keys::Key;
use quorate_keys::registry::TRAIL_ERASED;

use crate::trail::Trail;

/// A put in one of a trail's ledgers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventRef(StandIn);

impl Deref for EventRef {
    type Target = StandIn;

    fn deref(&self) -> &StandIn {
        &self.0
    }
}

impl EventRef {
    #[must_use]
    pub fn new(ledger: &str, index: LogIndex, position: u32, key: &[u8], value_digest: &Hash) -> Self {
        Self(StandIn::new(ledger, index, position, key, value_digest))
    }

    /// An operation of the transaction at `index`.
    #[must_use]
    pub fn of(ledger: &str, index: LogIndex, put: &OperationRecord) -> Self {
        Self::new(ledger, index, put.position, &put.key, &put.value_digest)
    }

    /// The key that is erased in the place of this put.
    #[must_use]
    pub fn stand_in(&self) -> Key {
        TRAIL_ERASED.key(&self.0.to_key()[STAND_IN_PREFIX.len()..])
    }

    /// The inverse of [`EventRef::stand_in`]. It accepts no other spelling.
    #[must_use]
    pub fn of_stand_in(stand_in: &[u8]) -> Option<Self> {
        StandIn::parse(stand_in).map(Self)
    }
}

/// The erasures that a trail's control ledger records. They are read from its log, so no later write can undo one.
#[derive(Debug, Clone, Default)]
pub struct Erasures {
    by_ledger: BTreeMap<String, BTreeMap<EventRef, Recorded>>,
    next: LogIndex,
}

#[derive(Debug, Clone, Copy)]
struct Recorded {
    first: LogIndex,
    last: Micros,
}

impl Erasures {
    /// Reads every erasure that was acknowledged before this call.
    ///
    /// # Errors
    /// As [`Erasures::update`].
    pub async fn read(trail: &Trail) -> Result<Self, Error> {
        let mut erasures = Self::default();
        erasures.update(trail).await?;
        Ok(erasures)
    }

    /// Adds the erasures that were recorded since the last call, and returns whether there are any. A trail that was never rotated has none.
    ///
    /// # Errors
    /// [`Error`]. The caller needs the role `reader` on the control ledger.
    pub async fn update(&mut self, trail: &Trail) -> Result<bool, Error> {
        if !trail.has_control().await? {
            return Ok(false);
        }
        Box::pin(self.read_log(&trail.control())).await
    }

    async fn read_log(&mut self, control: &Ledger) -> Result<bool, Error> {
        let end = control
            .current_checkpoint(ReadOptions::new().linearizable())
            .await?
            .checkpoint()
            .size
            .next_index();
        let mut deliveries =
            control.subscribe(self.next).prefix(TRAIL_ERASED.root()).without_contents().stream();
        let mut has_changed = false;
        while self.next < end {
            match deliveries.next().await.transpose()? {
                Some(Delivery::Transaction(transaction)) => {
                    let erased =
                        transaction.operations.iter().filter(|operation| operation.kind == OpKind::Erase);
                    for event in erased.filter_map(|operation| EventRef::of_stand_in(&operation.key)) {
                        let in_ledger = self.by_ledger.entry(event.ledger.clone()).or_default();
                        let recorded = Recorded { first: transaction.index, last: transaction.time };
                        in_ledger.entry(event).or_insert(recorded).last = recorded.last;
                        has_changed = true;
                    }
                }
                Some(Delivery::UpTo { next, .. }) => self.next = next,
                None => unreachable!("a subscription ends only with an error"),
            }
        }
        Ok(has_changed)
    }

    /// The time of the latest erasure of this put.
    #[must_use]
    pub fn last_erased(&self, event: &EventRef) -> Option<Micros> {
        Some(self.by_ledger.get(&event.ledger)?.get(event)?.last)
    }

    /// The log index, in the control ledger, of the first erasure of this put.
    #[must_use]
    pub fn erased_at(&self, event: &EventRef) -> Option<LogIndex> {
        Some(self.by_ledger.get(&event.ledger)?.get(event)?.first)
    }

    /// All erasures, each with the result of [`Erasures::erased_at`].
    pub fn iter(&self) -> impl Iterator<Item = (&EventRef, LogIndex)> {
        self.by_ledger.values().flatten().map(|(event, recorded)| (event, recorded.first))
    }

    /// The erasures in one ledger in the order of its log, each with the result of [`Erasures::erased_at`]. An erasure applies only to a
    /// put that it [matches](StandIn::matches).
    pub fn in_ledger<'a>(&'a self, ledger: &str) -> impl Iterator<Item = (&'a EventRef, LogIndex)> + use<'a> {
        self.by_ledger.get(ledger).into_iter().flatten().map(|(event, recorded)| (event, recorded.first))
    }
}
