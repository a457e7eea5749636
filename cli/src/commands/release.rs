//! `quorate release`: lists, approves, withdraws and publishes releases.

use crate::args::Global;
use crate::error::{CliError, Exit};

mod publish;

/// Approve, withdraw and publish the releases of products
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Publish(publish::Args),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Publish(args) => publish::run(global, args),
    }
}
