//! `quorate options`: the global options.

use crate::args::Global;
use crate::error::{CliError, Exit};

/// List the connection options and the other global options
#[derive(Debug, clap::Args)]
#[command(after_help = "\
These options can stand before or after the name of a command. A flag overrides its variable, and
both override the context. `quorate context add` saves the connection options under a name. Of the
output formats, csv is for sql, impact and export, and jsonl for sql and export. `quorate --version`
prints the version and the commit.

A command refuses a flag that would have no effect on it, and ignores such a variable.

  quorate options
  quorate --context prod --ledger builds get greeting
  quorate status --verbose  # shows the settings, the credential and each call")]
pub(crate) struct Args {}

/// `cli` is the whole command line.
pub(crate) fn run(global: &Global, mut cli: clap::Command) -> Result<Exit, CliError> {
    cli.build();
    let command =
        cli.find_subcommand_mut("options").ok_or_else(|| CliError::other("there is no such command"))?;
    global.output().text(&command.render_help().to_string())?;
    Ok(Exit::Done)
}
