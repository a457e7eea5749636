//! Options of the commands that read a dropped ledger from its archive.

use quorate_admin::backup::Archives;
use quorate_archive_s3::Location;

use super::encryption::IdentityArgs;
use crate::error::CliError;

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Dropped ledgers")]
pub(crate) struct ArchiveArgs {
    /// Read a dropped ledger from this directory or s3://BUCKET/PREFIX instead of the recorded location
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,

    /// Read only the archive, without contacting the cluster; erasures that were made after it was written are not seen
    #[arg(long, requires = "archive")]
    offline: bool,

    #[command(flatten)]
    identities: IdentityArgs,
}

impl ArchiveArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.archive.is_some() || self.identities.is_given()
    }

    /// The archive to read without the cluster, if that was asked for.
    pub(crate) fn offline(&self) -> Option<&Location> {
        self.archive.as_ref().filter(|_| self.offline)
    }

    pub(crate) fn read(&self) -> Result<Archives, CliError> {
        self.identities.archives(self.archive.as_ref())
    }
}
