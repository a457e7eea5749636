//! The options of a membership change, and its progress display.

use std::time::Duration;

use quorate_client::Members;
use quorate_cluster::membership::{self, Goal};

use crate::args::parse_nonzero_duration;
use crate::error::CliError;
use crate::session::Session;

/// How a change is made.
#[derive(Debug, clap::Args)]
pub(crate) struct Change {
    /// Proceed only if this is still the current epoch (see `member list`), to guard against concurrent membership changes
    #[arg(long = "if-epoch", value_name = "EPOCH", default_value = "0", hide_default_value = true)]
    pub(super) expect_epoch: u64,
    /// How long to wait for the change; the change continues after the wait ends
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_nonzero_duration)]
    wait: Duration,
}

/// Waits for the goal and shows what is still missing.
pub(super) async fn wait_for(session: &Session, goal: Goal, change: &Change) -> Result<Members, CliError> {
    let spinner = session.output.spinner();
    let show = |missing: &str| {
        if spinner.is_hidden() && missing != spinner.message() {
            session.output.hint(missing);
        }
        spinner.set_message(missing.to_owned());
    };
    let members = membership::wait_for(&session.client, goal, change.wait, show).await;
    spinner.finish_and_clear();
    Ok(members?)
}
