//! `quorate completions`: what a shell needs to complete the command line.

use clap_complete::Shell;

use crate::args::Global;
use crate::error::{CliError, Exit};

/// Print shell completions
#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate completions bash > /etc/bash_completion.d/quorate")]
pub(crate) struct Args {
    /// Shell to generate completions for
    shell: Shell,
}

/// `cli` is the whole command line.
pub(crate) fn run(global: &Global, args: &Args, mut cli: clap::Command) -> Result<Exit, CliError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut cli, "quorate", &mut script);
    global.output().bytes(&script)?;
    Ok(Exit::Done)
}
