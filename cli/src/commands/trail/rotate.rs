//! `quorate trail rotate`.

use quorate_admin::trail::{self, NotaryRecords, Rotation};

use crate::error::{CliError, Exit};
use crate::session::Session;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
    /// Rotate even if the current ledger holds records of the notary, which then stay behind in the frozen ledger
    #[arg(long)]
    ignore_notary_records: bool,
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    let mut trail = Box::pin(trail::open(&session.client, &args.name)).await?;
    let records = if args.ignore_notary_records { NotaryRecords::Ignore } else { NotaryRecords::Refuse };
    let rotation = Box::pin(trail::rotate(&mut trail, records)).await?;
    session.output.result("trail_rotation", &rotation, lines)
}

/// The lines of a dry run.
pub(super) fn planned(rotation: &Rotation) -> String {
    let refrozen =
        rotation.refrozen.iter().map(|ledger| format!("would freeze {ledger} again, which is thawed\n"));
    let completed = rotation
        .completed
        .iter()
        .map(|ledger| format!("would complete the interrupted rotation of {ledger}\n"));
    refrozen
        .chain(completed)
        .chain(rotation.rotated.iter().map(|ledger| format!("would rotate {ledger}\n")))
        .collect()
}

pub(super) fn lines(rotation: &Rotation) -> String {
    let Rotation { trail, current, .. } = rotation;
    let refrozen = rotation.refrozen.iter().map(|ledger| {
            format!("froze {ledger} again, which had been thawed; `quorate trail verify {trail}` shows whether it grew\n")
        });
    let completed =
        rotation.completed.iter().map(|ledger| format!("completed the interrupted rotation of {ledger}\n"));
    let rotated =
        rotation.rotated.iter().map(|ledger| format!("rotated {ledger}; writes now go to {current}\n"));
    refrozen.chain(completed).chain(rotated).collect()
}
