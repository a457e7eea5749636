//! `quorate advisory`: imports, lists and lifts advisories, which untrust ranges of package versions.

mod exempt;
mod import;
mod ranges;

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::session::online;

/// Import OSV advisories, and list or lift the version ranges that they block
#[derive(Debug, Subcommand)]
#[command(after_help = "\
An advisory untrusts ranges of package versions, including versions that are recorded later. It
comes from an OSV feed, or from `quorate untrust` with a range.

  quorate advisory import all.zip
  quorate advisory show MAL-2026-1
  quorate authenticate sbom://app.cdx.json --allow unknown
  quorate advisory list pkg:npm/left-pad")]
pub(crate) enum Command {
    Import(import::Args),
    /// List the ranges and exceptions that are in force
    List {
        /// List only the ranges of this package, such as pkg:npm/left-pad; with a version, only those that cover it
        #[arg(value_name = "PACKAGE")]
        package: Option<String>,
    },
    /// Show the ranges and exceptions of an advisory, including the ranges that were lifted
    Show {
        /// The ID of the advisory, or an alias such as a CVE
        #[arg(value_name = "ID")]
        id: String,
    },
    /// Lift all ranges of an advisory
    #[command(after_help = "\
The packages are no longer untrusted because of this advisory, but do not become trusted. It needs
the role notary or administrator. An import restores the advisory only if the feed has modified it,
or if --id names it. Withdrawing a name that --id has selected also ends that selection.

  quorate advisory withdraw MAL-2026-1 --reason 'false positive'")]
    Withdraw {
        /// The ID of the advisory, or an alias such as a CVE
        #[arg(value_name = "ID")]
        id: String,

        /// Why it is withdrawn; stored with the decision
        #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
        reason: Option<String>,
    },
    Exempt(exempt::Args),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    online(global, async |session| match command {
        Command::Import(args) => import::run(session, args).await,
        Command::List { package } => ranges::list(session, package.as_deref()).await,
        Command::Show { id } => ranges::show(session, id).await,
        Command::Withdraw { id, reason } => {
            ranges::withdraw(session, id, reason.as_deref().unwrap_or_default()).await
        }
        Command::Exempt(args) => exempt::run(session, args).await,
    })
}
