//! `quorate import`: copies what another database holds into a ledger.
//!
//! Contract: nothing is written that was not checked first, and nothing is written twice. What was imported is known from
//! the ledger alone, so the same command continues on any machine, at any time, however the last run ended.
//!
//! ```text
//! immudb, qldb, table  the sources: each reads and checks its own format
//! source               what they have in common: numbered units of entries
//! batch                entries on their way from the thread that reads to the transactions
//! history              writes a source whose order matters, behind a cursor in the ledger
//! rows                 writes a table with a key for each row, in any order
//! report               the counts and digests
//! ```

mod batch;
mod history;
mod immudb;
mod qldb;
mod report;
mod rows;
mod source;
mod table;

use std::sync::Arc;

use quorate_client::CheckpointOptions;
use tokio::task::block_in_place;

use self::batch::Job;
use self::report::{Document, Tally};
use self::source::{Mode, Source};
use crate::args::Global;
use crate::clock::Stopwatch;
use crate::error::{CliError, Exit};
use crate::session::{Session, online};

/// Copy the data of immudb, QLDB, or a table in CSV or JSON lines into a ledger
#[derive(Debug, clap::Args)]
#[command(
    next_help_heading = "Options of all imports",
    after_help = "\
The source is checked before it is written. Run the same command again, on any machine, to continue
after an interruption or to add what is new: nothing is written twice.

  quorate import immudb immudb.example.org:3322 --database builds --password-file password
  quorate import csv audit.csv --key event_id --prefix audit/ --dry-run
  zcat events.jsonl.gz | quorate import jsonl - --key order.id --history
  quorate import qldb s3://exports/vehicle-registration"
)]
pub(crate) struct Args {
    #[command(subcommand)]
    kind: Kind,

    /// Read and check everything, say what would be written, and write nothing
    #[arg(long, global = true)]
    dry_run: bool,

    /// Put this before every key, such as audit/
    #[arg(long, global = true, value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Name under which the ledger remembers how much of a history is imported [default: from the source]
    #[arg(long, global = true, value_name = "NAME", value_parser = parse_name)]
    name: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Kind {
    Immudb(immudb::Args),
    Csv(table::CsvArgs),
    /// Import JSON objects, one on each line or in one array
    Jsonl(table::Args),
    Qldb(qldb::Args),
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if (1..=200).contains(&text.len()) { Ok(text.to_owned()) } else { Err("a name has 1 to 200 bytes") }
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let stopwatch = Stopwatch::start();
        // Checking a source may take minutes: a wrong ledger is reported before that.
        session.ledger.checkpoint(CheckpointOptions::latest()).await?;
        let source = block_in_place(|| open(session, args))?;
        let survey = source.survey();
        let bar =
            session.output.progress_bar(survey.units, usize::try_from(survey.last).unwrap_or(usize::MAX));
        let job = Job { session, source: &source, prefix: &args.prefix, dry_run: args.dry_run, bar: &bar };
        let mut tally = Tally::default();
        let (name, ended) = match &survey.mode {
            Mode::Rows { update } => (None, rows::import(&job, *update, &mut tally).await),
            Mode::History { name } => {
                let name = args.name.as_ref().unwrap_or(name);
                (Some(name.clone()), history::import(&job, name, &mut tally).await)
            }
        };
        bar.finish_and_clear();
        block_in_place(|| source.close());
        ended.map_err(|error| tally.explain(error))?;
        tally.warnings().iter().for_each(|warning| session.output.warn(warning));
        let document =
            Document::new(&session.ledger_name, name, args.dry_run, survey, &tally, stopwatch.elapsed());
        session.output.result("import", &document, report::table)
    })
}

fn open(session: &Session, args: &Args) -> Result<Arc<dyn Source>, CliError> {
    let (output, prefix) = (session.output, args.prefix.as_str());
    Ok(match &args.kind {
        Kind::Immudb(args) => Arc::new(immudb::Database::open(args, output)?),
        Kind::Csv(args) => Arc::new(table::Table::csv(args, prefix, output)?),
        Kind::Jsonl(args) => Arc::new(table::Table::jsonl(args, prefix, output)?),
        Kind::Qldb(args) => Arc::new(qldb::Journal::open(args, output)?),
    })
}
