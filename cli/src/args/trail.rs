//! The option of the commands that take `--ledger` as the name of a trail.

use quorate_client::Ledger;
use quorate_trail::Trail;

use crate::error::CliError;

#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct TrailArgs {
    #[arg(from_global)]
    pub(crate) single_ledger: bool,
}

impl TrailArgs {
    /// The trail that starts with `ledger`, or that ledger alone.
    pub(crate) async fn open(&self, ledger: &Ledger) -> Result<Trail, CliError> {
        if self.single_ledger {
            return Ok(Trail::single(ledger));
        }
        Ok(Box::pin(Trail::open(ledger)).await?)
    }
}
