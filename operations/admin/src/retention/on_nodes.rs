//! Tells which erasures in rotated ledgers the nodes have carried out.
//!
//! Nodes destroy a value when its stand-in is erased, but only after the ledger's rotation, and only in a cluster with signed writes.
//! They hold the value of any earlier erasure until that is repeated, or the ledger is dropped.

use futures::TryStreamExt as _;
use prost::Message as _;
use quorate_client::{Client, Error, Micros, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_core::system::hardening::{HARDENING_KEY, HardeningRecord};
use quorate_trail::{Erasures, EventRef};

/// Since when the nodes destroy the values of rotated ledgers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Destruction {
    since: Option<Micros>,
}

impl Destruction {
    pub(crate) async fn read(client: &Client) -> Result<Self, Error> {
        let history = client.ledger(LedgerName::SYSTEM).history(HARDENING_KEY);
        let mut writes = history.options(ReadOptions::new().linearizable()).oldest_first().stream();
        while let Some(write) = writes.try_next().await? {
            if write
                .value
                .is_some_and(|it| HardeningRecord::decode(it.value).is_ok_and(|it| it.signed_writes))
            {
                return Ok(Self { since: write.time });
            }
        }
        Ok(Self { since: None })
    }

    /// Whether an erasure that is recorded now destroys its value.
    pub(crate) const fn is_enabled(self) -> bool {
        self.since.is_some()
    }

    /// Whether the nodes have destroyed the value of a put in a ledger that was rotated at this time.
    pub(crate) fn has_destroyed(self, erasures: &Erasures, rotated: Micros, event: &EventRef) -> bool {
        self.since.zip(erasures.last_erased(event)).is_some_and(|(since, erased)| erased > since.max(rotated))
    }

    /// How many erased values the nodes hold of a ledger that was not dropped.
    pub(crate) fn held(self, erasures: &Erasures, ledger: &str, rotated: Option<Micros>) -> usize {
        let events = erasures.in_ledger(ledger);
        events
            .filter(|(event, _)| !rotated.is_some_and(|rotated| self.has_destroyed(erasures, rotated, event)))
            .count()
    }
}
