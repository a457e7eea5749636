//! `quorate trail rotate`.

use quorate_admin::trail::{self, NotaryRecords, Repaired, Rotated};
use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::session::Session;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
    /// Rotate even if the current ledger holds records of the notary, which then stay behind in the frozen ledger
    #[arg(long)]
    ignore_notary_records: bool,
}

/// The document `trail_rotation`, and the same fields of `trail_maintenance`.
#[derive(Debug, Serialize)]
pub(super) struct Document {
    trail: String,
    /// The ledger that takes writes.
    current: String,
    /// The ledger that was frozen; `null` if no rotation was started.
    rotated: Option<String>,
    /// The ledgers whose interrupted rotations were completed.
    completed: Vec<String>,
    /// The rotated ledgers that had been thawed.
    refrozen: Vec<String>,
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let mut trail = Box::pin(trail::open(&session.client, &args.name)).await?;
    let repaired = Box::pin(trail::repair(&trail)).await?;
    let records = if args.ignore_notary_records { NotaryRecords::Ignore } else { NotaryRecords::Refuse };
    let rotated = match repaired.completed.is_empty() {
        true => Some(Box::pin(trail::rotate(&mut trail, records)).await?),
        false => None,
    };
    let rotated = rotated.map(|Rotated { ledger, .. }| ledger);
    let document = Document::of(&trail, repaired, rotated);
    session.output.result("trail_rotation", &document, Document::lines)
}

impl Document {
    pub(super) fn of(trail: &quorate_trail::Trail, repaired: Repaired, rotated: Option<String>) -> Self {
        Self {
            trail: trail.name().to_owned(),
            current: trail.current().name().to_owned(),
            rotated,
            completed: repaired.completed,
            refrozen: repaired.refrozen,
        }
    }

    /// The same for a dry run.
    pub(super) fn planned(&self) -> String {
        let refrozen =
            self.refrozen.iter().map(|ledger| format!("would freeze {ledger} again, which is thawed\n"));
        let completed = self
            .completed
            .iter()
            .map(|ledger| format!("would complete the interrupted rotation of {ledger}\n"));
        refrozen
            .chain(completed)
            .chain(self.rotated.iter().map(|ledger| format!("would rotate {ledger}\n")))
            .collect()
    }

    pub(super) fn lines(&self) -> String {
        let Self { trail, current, .. } = self;
        let refrozen = self.refrozen.iter().map(|ledger| {
            format!("froze {ledger} again, which had been thawed; `quorate trail verify {trail}` shows whether it grew\n")
        });
        let completed =
            self.completed.iter().map(|ledger| format!("completed the interrupted rotation of {ledger}\n"));
        let rotated =
            self.rotated.iter().map(|ledger| format!("rotated {ledger}; writes now go to {current}\n"));
        refrozen.chain(completed).chain(rotated).collect()
    }
}
