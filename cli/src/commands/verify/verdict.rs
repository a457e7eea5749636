//! `quorate verify --verdict`: evaluates a saved verdict again, without a cluster.

use std::ffi::OsStr;
use std::path::PathBuf;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::membership::MembershipArgs;

#[derive(Debug, clap::Args)]
#[group(id = "of_verdict", conflicts_with_all = ["receipt", "range", "key", "signed_by", "old_policy"])]
pub(super) struct Args {
    /// Verdict that `quorate authenticate --save-verdict` wrote
    #[arg(long, value_name = "FILE", requires = "artifact")]
    pub(super) verdict: Option<PathBuf>,
}

pub(super) fn run(
    _global: &Global,
    _args: &Args,
    _membership: &MembershipArgs,
    _artifact: &OsStr,
) -> Result<Exit, CliError> {
    Ok(Exit::Usage)
}
