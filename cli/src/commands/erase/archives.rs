//! The options and the report for the archives of a trail's rotated ledgers.

use quorate_admin::backup::Archives;
use quorate_admin::retention::{ArchiveErasures, HeldOnNodes, RewrittenArchive, UnchangedArchive};
use quorate_archive_s3::Location;

use crate::args::{IdentityArgs, RecipientArgs};
use crate::error::CliError;
use crate::output::text;

#[derive(Debug, clap::Args)]
#[group(id = "archives")]
#[command(next_help_heading = "Archives of a trail")]
pub(super) struct Args {
    /// Use the archives under this directory or s3://BUCKET/PREFIX instead of those at the recorded locations
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    recipients: RecipientArgs,
}

impl Args {
    pub(super) fn read(&self) -> Result<Archives, CliError> {
        let identities = self.identities.read()?;
        Ok(Archives { identities, recipients: self.recipients.read()?, location: self.archive.clone() })
    }
}

/// One line for each ledger.
pub(crate) fn lines(erasures: &ArchiveErasures) -> String {
    let rewritten =
        erasures.rewritten.iter().map(|RewrittenArchive { ledger, location, removed, .. }| {
            format!("ledger {ledger}: rewrote the archive at {location}; values removed: {removed}")
        });
    let unchanged = erasures.unchanged.iter().map(|UnchangedArchive { ledger, location, reason, .. }| {
            format!("ledger {ledger}: the archive at {location} was NOT changed, and may still hold erased values: {reason}")
        });
    let on_nodes = erasures.on_nodes.iter().map(|HeldOnNodes { ledger, .. }| {
            format!("ledger {ledger}: the nodes hold values that were erased before the cluster had signed writes; erase them again after `quorate hardening enable`, or let `quorate trail maintain` archive and drop the ledger")
        });
    rewritten.chain(unchanged).chain(on_nodes).map(|line| format!("{}\n", text::line(&line))).collect()
}
