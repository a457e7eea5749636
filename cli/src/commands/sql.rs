//! `quorate sql`.

use crate::args::Global;
use crate::error::{CliError, Exit};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {}

pub(crate) fn run(_: &Global, _: &Args) -> Result<Exit, CliError> {
    Ok(Exit::Usage)
}
