//! Selects the ledgers that a copy must hold.

use std::sync::Arc;

use quorate_client::report::as_time;
use quorate_client::{CertifiedCheckpoint, Ledger, Micros, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_trail::{Member, Trail, names};
use serde::Serialize;

use crate::error::Error;
use crate::status::Inventory;

/// The ledgers to copy, query or verify.
#[derive(Debug, Clone)]
pub struct Source {
    /// An update adds the ledgers that were started since this was opened.
    pub trail: Trail,
    /// Leaves out the ledgers that were rotated before this time. The copy does not store it, because an attacker could then
    /// pass off the removal of the first ledgers as a late start.
    pub since: Option<Micros>,
}

/// The ledgers that a result covers.
#[derive(Debug, Clone, Serialize)]
pub struct Coverage {
    /// Their names, oldest first.
    pub ledgers: Vec<String>,
    /// When the first of them began, if [`Source::since`] leaves out earlier ones.
    #[serde(serialize_with = "as_time")]
    pub starts_at: Option<Micros>,
}

impl Source {
    /// One ledger, even if it belongs to a trail.
    #[must_use]
    pub fn single(ledger: &Ledger) -> Self {
        Self { trail: Trail::single(ledger), since: None }
    }

    /// The ledgers that `since` leaves out, and the others, of which there is at least one.
    pub(crate) fn split(&self) -> (&[Member], &[Member]) {
        let members = self.trail.members();
        members.split_at(members.len() - self.trail.members_between(self.since, None).count())
    }

    pub(crate) fn coverage(&self) -> Coverage {
        let (_, selected) = self.split();
        Coverage {
            ledgers: selected.iter().map(|member| member.ledger.name().to_owned()).collect(),
            starts_at: selected.first().and_then(|member| member.since),
        }
    }

    /// A trail that has every ledger of the copy. It is longer than this one if that is a single ledger, or was rotated meanwhile.
    pub(crate) async fn enclosing(&self, inventory: &Inventory) -> Result<Trail, Error> {
        let stranger = |trail: &Trail| {
            let is_member = |name: &str| trail.members().iter().any(|member| member.ledger.name() == name);
            inventory.ledgers.values().find(|status| !is_member(&status.ledger))
        };
        let Some(other) = stranger(&self.trail) else { return Ok(self.trail.clone()) };
        let (name, client) = (self.trail.name(), self.trail.client());
        let whole = Trail::open(&client.ledger(names::split(name).0)).await?;
        // Adding one later ledger to the copy of others could leave a gap.
        let fits = name == whole.name() || inventory.ledgers.contains_key(name);
        match stranger(&whole).or_else(|| (!fits).then_some(other)) {
            Some(status) => Err(status.diverged(&client.ledger(name))),
            None => Ok(whole),
        }
    }

    /// The checkpoint of the newest ledger, or else that of `_system`, which has the record of its drop.
    pub(crate) async fn or_system(
        &self,
        checkpoint: Option<Arc<CertifiedCheckpoint>>,
    ) -> Result<Arc<CertifiedCheckpoint>, Error> {
        if let Some(checkpoint) = checkpoint {
            return Ok(checkpoint);
        }
        let system = self.trail.client().ledger(LedgerName::SYSTEM);
        Ok(system.current_checkpoint(ReadOptions::new().linearizable()).await?)
    }
}
