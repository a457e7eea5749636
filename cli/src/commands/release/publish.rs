//! `quorate release publish`: writes the status of releases as static files.

use crate::args::Global;
use crate::error::{CliError, Exit};

/// Publish the status of releases as static files
#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(super) fn run(_global: &Global, _args: &Args) -> Result<Exit, CliError> {
    Ok(Exit::Usage)
}
