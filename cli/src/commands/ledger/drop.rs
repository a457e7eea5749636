//! `quorate ledger drop`: deletes an archived ledger from the nodes.

use quorate_admin::backup::{BackupError, DropPlan, plan_drop};
use quorate_archive_s3::Location;
use serde::Serialize;

use crate::args::{Global, IdentityArgs};
use crate::commands::backup::show_progress;
use crate::confirm::confirm;
use crate::error::{CliError, Exit};
use crate::output::json::Checkpoint;
use crate::output::text;
use crate::session::{Session, online};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the ledger, which must be frozen and archived
    #[arg(value_name = "NAME")]
    name: String,
    /// Directory or s3://BUCKET/PREFIX of the archived ledger; it is recorded, and clients look there
    #[arg(long, value_name = "LOCATION")]
    archive: Location,
    /// Verify everything, but do not drop the ledger
    #[arg(long)]
    dry_run: bool,
    /// Confirm without a prompt by repeating the name of the ledger
    #[arg(long, value_name = "NAME")]
    i_understand: Option<String>,
    #[command(flatten)]
    identities: IdentityArgs,
}

/// The document `dropped_ledger`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    /// The recorded location.
    archive: String,
    /// False after a dry run on a ledger that the nodes still hold.
    dropped: bool,
    checkpoint: Checkpoint,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let name = &args.name;
    if !args.dry_run {
        let consequence = format!("dropping deletes ledger {name} from the nodes, and cannot be undone");
        confirm(args.i_understand.as_deref(), name, &format!("{consequence}.\nType its name"), &consequence)?;
    }
    online(global, async |session| {
        let plan = verify(session, args).await?;
        let mut archive = plan.location().to_owned();
        if !args.dry_run {
            if !plan.wait().is_zero() {
                let seconds = plan.wait().as_secs() + 1;
                session.output.hint(&format!(
                    "waiting {seconds} s, until clients can no longer retry their last writes"
                ));
            }
            archive = plan.execute(&session.client).await?;
        }
        if archive != plan.location() {
            session
                .output
                .warn("the ledger was dropped before, and the location that was recorded then stays");
        }
        let (dropped, checkpoint) =
            (plan.is_done() || !args.dry_run, Checkpoint::of(plan.archive().ledger().certified()));
        session.output.result(
            "dropped_ledger",
            &Document { ledger: name.clone(), archive, dropped, checkpoint },
            table,
        )
    })
}

async fn verify(session: &Session, args: &Args) -> Result<DropPlan, CliError> {
    let bar = session.output.progress_bar("verifying", 0);
    let plan =
        plan_drop(&session.client, &args.name, (&args.archive, args.identities.read()?), show_progress(&bar))
            .await;
    bar.finish_and_clear();
    plan.map_err(|error| match error {
        BackupError::Archive(error) if error.is_refusal() => {
            CliError::unverified(error, "nothing was dropped; archive the ledger again in an empty place")
        }
        error => error.into(),
    })
}

fn table(Document { ledger, archive, dropped, checkpoint }: &Document) -> String {
    let state = if *dropped { "is dropped" } else { "can be dropped" };
    format!(
        "ledger {ledger} {state} at size {}; its archive at {} is verified\nlog root {}\n",
        checkpoint.size,
        text::line(archive),
        checkpoint.log_root
    )
}
