//! The option of the commands that take `--ledger` as the name of a trail.

use quorate_client::Ledger;
use quorate_trail::Trail;

use crate::error::CliError;

#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct TrailArgs {
    /// Use only the ledger that --ledger names, and not the later ledgers of its trail
    #[arg(long)]
    pub(crate) single_ledger: bool,
}

impl TrailArgs {
    /// The trail that starts with `ledger`, or that ledger alone.
    pub(crate) async fn open(&self, ledger: &Ledger) -> Result<Trail, CliError> {
        if self.single_ledger || ledger.client().is_offline() {
            return Ok(Trail::single(ledger));
        }
        Ok(Box::pin(Trail::open(ledger)).await?)
    }
}
