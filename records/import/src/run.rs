//! Runs an import: opens the source, writes it, and closes it.

use std::sync::Arc;

use quorate_base::time::clock::Stopwatch;
use quorate_client::{CheckpointOptions, Client, Ledger};
use tokio::task::spawn_blocking;

use crate::batch::Job;
use crate::error::Error;
use crate::event::{Event, Observer};
use crate::limit::{self, MAX_VALUE};
use crate::report::Report;
use crate::source::{Mode, Opened, Target, spawn_reading};
use crate::{history, immudb, qldb, rows, table};

/// What to import.
#[derive(Clone)]
pub enum Source {
    /// Every key of an immudb database, with its history.
    Immudb(immudb::Options),
    /// Every document revision in an exported Amazon QLDB journal.
    Qldb(qldb::Options),
    /// The rows of a CSV file, each as a JSON object.
    Csv(table::Options, table::Dialect),
    /// JSON objects, one per line or in an array.
    Jsonl(table::Options, table::Wrapper),
}

/// The options that apply to every source.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// A prefix for every key, such as `audit/`.
    pub prefix: String,
    /// The name of the cursor that records how much of a history is imported. By default, it is derived from the source.
    pub name: Option<String>,
    /// Verify the source and compare it with the ledger, but write nothing.
    pub dry_run: bool,
}

/// Verifies `source`, and writes the entries that `ledger` does not have yet. `client` is the client of that ledger.
///
/// `observer` may be called for every row, on any thread, so it should return quickly.
///
/// # Errors
/// See [`Error`]. After an error or a cancellation, the same call resumes the import.
pub async fn import(
    client: &Client,
    ledger: &Ledger,
    source: Source,
    options: &Options,
    observer: impl Fn(Event<'_>) + Send + Sync + 'static,
) -> Result<Report, Error> {
    let stopwatch = Stopwatch::start();
    let observer = Arc::new(observer);
    // Checking a source may take minutes, so a wrong ledger is reported first.
    ledger.checkpoint(CheckpointOptions::latest()).await?;
    let limit = limit::of_cluster(client).await;
    let max_value = limit.unwrap_or(MAX_VALUE);
    let opening = spawn_reading({
        let (prefix, observer) = (options.prefix.clone(), Arc::clone(&observer));
        move || open(&source, Target { prefix: &prefix, max_value }, &*observer)
    });
    let source = Arc::new(opening.await.map_err(Error::other)??);
    observer(Event::Started { stage: source.survey.units, total: source.survey.last });
    let job = Job {
        ledger,
        source: &source,
        prefix: &options.prefix,
        dry_run: options.dry_run,
        max_value,
        observer: &*observer,
    };
    let mut report = Report::new(&source, options.dry_run);
    let result = match &source.mode {
        Mode::Rows { update } => rows::import(&job, *update, &mut report).await.map(|()| None),
        Mode::History(identity) => {
            history::import(&job, options.name.as_deref(), identity, &mut report).await.map(Some)
        }
    };
    observer(Event::Finished);
    let closed = spawn_blocking(move || source.reader.close()).await.map_err(Error::other);
    let name = result.and_then(|name| closed.map(|()| name)).map_err(|error| report.explain(error))?;
    report.warnings(limit.is_some()).iter().for_each(|warning| observer(Event::Warning(warning)));
    Ok(report.finish(name, stopwatch.elapsed()))
}

fn open(source: &Source, target: Target<'_>, observer: Observer<'_>) -> Result<Opened, Error> {
    match source {
        Source::Immudb(options) => immudb::Database::open(options, observer),
        Source::Qldb(options) => qldb::Journal::open(options, target, observer),
        Source::Csv(options, dialect) => table::Table::csv(options, dialect, target, observer),
        Source::Jsonl(options, wrapper) => table::Table::jsonl(options, wrapper, target, observer),
    }
}
