//! `quorate gate`: the commands that the hooks of package managers call.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_client::files::read_list;
use quorate_gate::packages::{PackageFile, Repositories, apt, hash};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::gate::{BreakGlassArgs, Checks, with_session};

/// Check the package files of an apt or dnf transaction
#[derive(Debug, Subcommand)]
#[command(after_help = "\
The packages quorate-apt and quorate-dnf call these commands (docs/gates.md). Each file must pass
the gate policy of its repository. To check other artifacts, use `quorate authenticate --gate`.

  quorate gate apt --repositories repositories.toml < transaction.txt
  quorate gate packages --repositories repositories.toml < transaction.json")]
pub(crate) enum Command {
    /// Read a transaction from stdin, as apt passes it to a DPkg::Pre-Install-Pkgs hook of version 3
    Apt(Options),
    /// Read a transaction from stdin as a JSON array; each file has path, type, name, version and repositories
    Packages(Options),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// File that assigns a gate policy to each repository
    #[arg(long, value_name = "FILE")]
    repositories: PathBuf,

    #[command(flatten)]
    break_glass: BreakGlassArgs,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    let (Command::Apt(options) | Command::Packages(options)) = command;
    let mut checks = Checks::new(&options.break_glass);
    let input = read_list(Path::new("-"))?;
    // A transaction that installs nothing reads no configuration, so that no mistake in it can stop a removal.
    let read_repositories = || Repositories::read(&options.repositories);
    match *command {
        Command::Apt(_) => {
            let transaction =
                apt::Transaction::parse(&String::from_utf8_lossy(&input)).map_err(CliError::other)?;
            if !transaction.is_empty() {
                let mut repositories = read_repositories()?;
                let files = transaction.files_for(&mut repositories).map_err(CliError::other)?;
                check(global, &repositories, &files, &mut checks)?;
            }
        }
        Command::Packages(_) => {
            let files: Vec<PackageFile> = serde_json::from_slice(&input).map_err(|error| {
                CliError::usage(
                    format!("stdin: {error}"),
                    "`quorate gate packages --help` describes the input",
                )
            })?;
            if !files.is_empty() {
                check(global, &read_repositories()?, &files, &mut checks)?;
            }
        }
    }
    if checks.summary.artifacts.is_empty() && !global.output().is_document() {
        Ok(Exit::Done)
    } else {
        checks.finish(global, false)
    }
}

fn check(
    global: &Global,
    repositories: &Repositories,
    files: &[PackageFile],
    checks: &mut Checks,
) -> Result<(), CliError> {
    let mut by_policy = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        match repositories.policies(file) {
            Ok(paths) => paths.into_iter().for_each(|path| by_policy.entry(path).or_default().push(file)),
            Err(refusal) => checks.summary.refuse(refusal),
        }
    }
    let policies =
        by_policy.keys().map(|path| quorate_gate::read_policy(path)).collect::<Result<Vec<_>, _>>()?;
    // Unchecked packages need no connection settings.
    if by_policy.is_empty() {
        return Ok(());
    }
    with_session(global, async |session| {
        for (policy, files) in policies.into_iter().zip(by_policy.values()) {
            checks.check(global, session, policy, &hash(files).await?).await?;
        }
        Ok(())
    })
}
