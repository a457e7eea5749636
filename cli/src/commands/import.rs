//! `quorate import`: copies what another database holds into a ledger.

mod immudb;
mod qldb;
mod report;
mod table;

use std::sync::{Mutex, PoisonError};

use indicatif::ProgressBar;
use quorate_import::{Event, Options, Report, Source};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::{Output, json, text};
use crate::session::online;

/// Import data from immudb, Amazon QLDB, CSV or JSON lines into a ledger
#[derive(Debug, clap::Args)]
#[command(
    next_help_heading = "Common import options",
    after_help = "\
The source data is validated before it is written. To resume an interrupted import or add new data,
run the same command again on any machine. Nothing is written twice.

  quorate import immudb immudb.example.org:3322 --database builds --password-file password
  quorate import csv audit.csv --key event_id --prefix audit/ --dry-run
  quorate import jsonl events.jsonl.gz --key order.id --history
  quorate import qldb s3://exports/vehicle-registration"
)]
pub(crate) struct Args {
    #[command(subcommand)]
    kind: Kind,

    /// Read and validate the source and show the first rows as they would be stored, without writing anything
    #[arg(long, global = true)]
    dry_run: bool,

    /// Prefix to add to every key, such as audit/
    #[arg(long, global = true, value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Name under which the ledger records the progress of a history import [default: derived from the source]
    #[arg(long, global = true, value_name = "NAME", value_parser = parse_name)]
    name: Option<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Kind {
    Immudb(immudb::Args),
    Csv(table::CsvArgs),
    Jsonl(table::JsonlArgs),
    Qldb(qldb::Args),
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    if (1..=200).contains(&text.len()) { Ok(text.to_owned()) } else { Err("a name has 1 to 200 bytes") }
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let source = match &args.kind {
            Kind::Immudb(args) => Source::Immudb(args.options()?),
            Kind::Csv(args) => Source::Csv(args.table.options(), args.dialect()),
            Kind::Jsonl(args) => Source::Jsonl(args.table.options(), args.wrapper()),
            Kind::Qldb(args) => Source::Qldb(args.options()),
        };
        let options = Options { prefix: args.prefix.clone(), name: args.name.clone(), dry_run: args.dry_run };
        let report = quorate_import::import(
            &session.client,
            &session.ledger,
            source,
            &options,
            printer(session.output),
        )
        .await?;
        let document = json::about("ledger", &session.ledger_name, &report);
        session.output.result("import", &document, |_| report::table(&session.ledger_name, &report))?;
        require_complete(session.output, &args.kind, &report)
    })
}

fn require_complete(output: Output, kind: &Kind, report: &Report) -> Result<Exit, CliError> {
    report.omissions.iter().chain(&report.unerased).for_each(|problem| output.warn(problem));
    if !report.unerased.is_empty() {
        let revisions = text::count(report.unerased.len(), "revision");
        return Err(CliError::failed(
            format!("the ledger holds the data of {revisions} that the source has redacted"),
            "erase them as the warnings say; everything else is imported",
        ));
    }
    let remedy = match kind {
        _ if report.omissions.is_empty() => return Ok(Exit::Done),
        Kind::Immudb(immudb::Args { allow_partial: true, .. })
        | Kind::Qldb(qldb::Args { allow_partial: true, .. }) => {
            return Ok(Exit::Done);
        }
        Kind::Immudb(_) => "export tables and documents as CSV or JSON lines, and import those",
        _ => "give all exports of the journal, with their manifests",
    };
    Err(CliError::failed(
        "the import is incomplete, as the warnings say",
        format!("{remedy}; --allow-partial accepts it as it is"),
    ))
}

fn printer(output: Output) -> impl Fn(Event<'_>) + Send + Sync {
    let bar = Mutex::new(ProgressBar::hidden());
    move |event| {
        let mut bar = bar.lock().unwrap_or_else(PoisonError::into_inner);
        match event {
            Event::Started { stage, total } => {
                *bar = output.progress_bar(stage, total);
            }
            Event::Reached(position) => bar.set_position(position),
            Event::Finished => bar.finish_and_clear(),
            Event::Warning(message) => output.warn(message),
            Event::Hint(message) => output.hint(message),
        }
    }
}
