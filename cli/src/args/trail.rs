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

    /// For a command that reads one ledger. Under the name of a rotated trail, it would prove that later events do not exist.
    pub(crate) async fn require_one(&self, ledger: &Ledger) -> Result<(), CliError> {
        let trail = self.open(ledger).await?;
        if !trail.is_rotated() {
            return Ok(());
        }
        let (name, current) = (trail.name(), trail.current().name());
        Err(CliError::usage(
            format!(
                "{name} is a trail of {} ledgers, and this command reads only one ledger",
                trail.members().len()
            ),
            format!(
                "`quorate events` and `quorate sql` read the whole trail; --ledger {current} names its current ledger, and \
                 --single-ledger its first"
            ),
        ))
    }
}
