//! `quorate backup`: copies of a whole cluster that can be verified offline.
//!
//! Contract: `create` verifies what it writes as any client does; `verify` needs neither network nor node; `restore`
//! makes a new cluster that continues the same history; `reconcile` and `accept` deal with what that history lacks.

use clap::Subcommand;

use crate::args::Global;
use crate::error::{CliError, Exit};

mod accept;
mod create;
pub(crate) mod destination;
mod export;
mod reconcile;
#[cfg(feature = "server")]
mod restore;
mod restore_archives;
mod verify;

pub(crate) use create::show_progress;
#[cfg(feature = "server")]
pub(crate) use restore::{Continued, refused};

/// Create, verify and restore backups
#[derive(Debug, Subcommand)]
#[command(after_help = "  quorate backup create --out /backup/prod
  quorate backup verify /backup/prod --policy default.policy")]
pub(crate) enum Command {
    Create(create::Args),
    Verify(verify::Args),
    #[cfg(feature = "server")]
    Restore(restore::Args),
    Reconcile(reconcile::Args),
    Accept(accept::Args),
    RestoreArchives(restore_archives::Args),
    Export(export::ExportArgs),
    Import(export::ImportArgs),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Create(args) => create::run(global, args),
        Command::Verify(args) => verify::run(global, args),
        #[cfg(feature = "server")]
        Command::Restore(args) => restore::run(global, args),
        Command::Reconcile(args) => reconcile::run(global, args),
        Command::Accept(args) => accept::run(global, args),
        Command::RestoreArchives(args) => restore_archives::run(global, args),
        Command::Export(args) => export::export(global, args),
        Command::Import(args) => export::import(global, args),
    }
}
