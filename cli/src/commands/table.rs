//! `quorate table`: makes PostgreSQL tables tamper-evident.

mod args;
mod capture;
mod erase;
mod rows;
mod verify;

use clap::Subcommand;

use crate::args::Global;
use crate::error::{CliError, Exit};

/// Record the changes of PostgreSQL tables, and detect edits that bypass the record
#[derive(Debug, Subcommand)]
#[command(after_help = "\
The application keeps its database, drivers and migrations. A ledger or a trail holds the tables of
one database, and `quorate sql` queries them as of any time. See docs/tables.md.

  quorate table capture postgresql://capture@db/shop accounts orders
  quorate table verify postgresql://auditor@db/shop
  quorate table history accounts id=4711
  quorate table accept postgresql://auditor@db/shop --reason 'migration 0042'")]
pub(crate) enum Command {
    Capture(capture::Args),
    Verify(verify::VerifyArgs),
    Accept(verify::AcceptArgs),
    History(rows::HistoryArgs),
    Export(rows::ExportArgs),
    Erase(erase::Args),
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Capture(args) => capture::run(global, args),
        Command::Verify(args) => verify::verify(global, args),
        Command::Accept(args) => verify::accept(global, args),
        Command::History(args) => rows::history(global, args),
        Command::Export(args) => rows::export(global, args),
        Command::Erase(args) => erase::run(global, args),
    }
}
