//! `quorate trail`: creates, rotates, archives and verifies a sequence of ledgers that has one name.

use clap::Subcommand;

use crate::args::{Global, IfNotExists};
use crate::error::{CliError, Exit};
use crate::session::online;

mod create;
mod maintain;
mod rotate;
mod show;
mod verify;

/// Keep events under one name, in ledgers that are rotated and archived on a schedule
#[derive(Debug, Subcommand)]
#[command(after_help = "\
A trail is one name for a sequence of ledgers. append, events, sql, mirror, export, erase and the
gateway take that name as --ledger, and follow every rotation. See docs/trails.md.

  quorate trail create audit
  quorate trail rotate audit
  quorate trail maintain audit --every month --keep 90d --archive-to /archive
  quorate trail show audit
  quorate trail verify audit")]
pub(crate) enum Command {
    /// Make a new or existing ledger the start of a trail (requires the administrator role)
    #[command(after_help = "\
Creates the ledger NAME and the control ledger NAME.trail where they are missing, and extends the
roles and the signature requirement of NAME to the later ledgers, NAME.trail.000002 and so on. The
command lists what it changed, and can be repeated with or without --if-not-exists. It completes
a trail that lacks any of this.")]
    Create {
        #[command(flatten)]
        trail: Name,
        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// Freeze the current ledger and continue in the next one (requires the administrator role)
    #[command(after_help = "\
Writers move to the next ledger by themselves. A rotation cannot be undone. If the command is
interrupted, run it again: it then completes that rotation, and does not start another.")]
    Rotate(rotate::Args),
    /// List the ledgers of a trail with their periods and archives
    Show(Name),
    /// Rotate, archive and drop whatever is due; run it from a timer (requires the administrator role)
    #[command(after_help = "\
Completes an interrupted rotation, and rotates the current ledger if its period has ended. Then it
archives and drops each ledger that was rotated longer ago than --keep or that has erasures, and
removes erased values from archives. A drop cannot be undone, and the archive becomes the only copy.

The command can be killed at any point, or run twice at once. If one step fails, the others are still
carried out, and the exit code is not 0.

  quorate trail maintain audit --every month
  quorate trail maintain audit --every month --keep 90d --archive-to s3://archives/audit --dry-run")]
    Maintain(maintain::Args),
    /// Verify that no ledger of a trail is missing or altered
    #[command(after_help = "\
Takes the list of ledgers from _system, recomputes every archive, and checks that each ledger commits
to the final checkpoint of its predecessor. The exit code is 10 if a ledger is missing or altered, and
1 if one could not be verified.

  quorate trail verify audit
  quorate trail verify audit --since 2557d --identity archive.key")]
    Verify(verify::Args),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Name {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        // Creating a trail can always be repeated, and says if it changed nothing.
        Command::Create { trail: Name { name }, if_not_exists: _ } => {
            online(global, async |session| create::run(session, name).await)
        }
        Command::Rotate(args) => online(global, async |session| rotate::run(session, args).await),
        Command::Maintain(args) => maintain::run(global, args),
        Command::Verify(args) => verify::run(global, args),
        Command::Show(Name { name }) => online(global, async |session| show::run(session, name).await),
    }
}
