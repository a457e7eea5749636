//! `quorate backup accept`: ends a restore or a recovery.

use quorate_base::time::rfc3339;
use quorate_client::Micros;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::session::online;

/// Accept what a restore or recovery may have lost, which opens the gates again
#[derive(Debug, clap::Args)]
#[command(after_help = "\
No source proves that the old cluster wrote nothing after it, so an administrator has to decide that
the restored history is complete enough. First run `quorate backup reconcile` for every newer source,
and repeat any untrusts, erasures and revocations that you know of. The acceptance cannot be undone.

  quorate backup accept --reason 'reconciled with node 3; the change log has no later untrust'")]
pub(crate) struct Args {
    /// Why the loss is acceptable; it is recorded permanently, and every client can read it
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

/// The document `accepted`.
#[derive(Debug, Serialize)]
struct Document {
    cluster: String,
    changed: bool,
    /// The time of the last restored transaction.
    cut_off_time: String,
    reason: String,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let document = online(global, async |session| {
        let client = &session.client;
        let Some(before) = client.restore().await? else {
            let problem = format!("{} has no restore to accept", client.cluster());
            return Err(CliError::usage(
                problem,
                "connect with the files that `backup restore` or `recover` wrote",
            ));
        };
        if !before.accepted {
            client.accept_restore(&args.reason).await?;
        }
        Ok(Document {
            cluster: before.cluster,
            changed: !before.accepted,
            cut_off_time: rfc3339(Micros::new(before.cut_off_time)),
            reason: if before.accepted { before.reason } else { args.reason.clone() },
        })
    })?;
    global.output().result("accepted", &document, |Document { cluster, changed, cut_off_time, reason }| {
        if *changed {
            format!("accepted the restore of {cluster}, whose inherited history ends at {cut_off_time}\n")
        } else {
            format!(
                "nothing changed: the restore of {cluster} was accepted earlier ({})\n",
                text::line(reason)
            )
        }
    })
}
