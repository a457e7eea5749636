//! `quorate manual`: the help of every command as a manual page.

use std::path::PathBuf;

use quorate_client::files::create_public_directory;

use crate::error::{CliError, Exit};

/// Generate a man page for each command
#[derive(Debug, clap::Args)]
#[command(after_help = "  quorate manual --out ~/.local/share/man/man1")]
pub(crate) struct Args {
    /// Output directory
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

/// `cli` is the whole command line.
pub(crate) fn run(args: &Args, cli: clap::Command) -> Result<Exit, CliError> {
    create_public_directory(&args.out)?;
    clap_mangen::generate_to(cli, &args.out).map_err(CliError::io("write manual pages to", &args.out))?;
    Ok(Exit::Done)
}
