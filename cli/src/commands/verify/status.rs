//! `quorate verify --status`: checks an artifact against the status that its publisher serves.

use std::ffi::OsStr;

use crate::args::Global;
use crate::error::{CliError, Exit};

#[derive(Debug, clap::Args)]
#[group(id = "of_status", conflicts_with_all = ["receipt", "range", "verdict", "key", "signed_by", "old_policy"])]
pub(super) struct Args {
    /// Where the publisher serves the status of its releases
    #[arg(long, value_name = "URL", requires = "artifact")]
    pub(super) status: Option<String>,
}

pub(super) fn run(_global: &Global, _args: &Args, _artifact: &OsStr) -> Result<Exit, CliError> {
    Ok(Exit::Usage)
}
