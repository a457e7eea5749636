//! `quorate append`: appends events from arguments, a pipe or a file.

use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{Bytes, Error as ClientError, EventStream, Outcome, PutOptions};
use quorate_events::{Error, FileOptions, Options, Summary, UnfinishedLine, append_file, append_pipe};
use quorate_trail::{AppendOptions, Appended, Route};
use serde::Serialize;
use tokio::sync::watch;

use crate::args::{Global, parse_duration};
use crate::error::{CliError, Exit};
use crate::output::text;
use crate::process::{StopSignal, key_or_random};
use crate::session::{Session, online};

/// Append events from arguments, a pipe or a log file
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Each argument, or each line of stdin or of --file, becomes one event under a new key
events/STREAM/ID. Empty lines are skipped, and a line may have up to 4 MiB. `quorate events` reads
the events back in order. If the ledger starts a trail, events go to its current ledger.

The position in a file is committed with its events. Running the command again continues there,
also after a crash or after the file was rotated (docs/events.md).

  quorate append '{\"user\": \"ada\", \"action\": \"login\"}'
  journalctl -f -o json | quorate append --stream journal
  quorate append --stream app --file /var/log/app.log --follow
  quorate append --stream db --file '/var/log/db/server-*.log' --follow")]
pub(crate) struct Args {
    /// Events to append in one transaction [default: the lines of stdin]
    // Clap does not require --file beside an event, so `--follow app.log` would otherwise append the name of the file.
    #[arg(value_name = "EVENT", conflicts_with_all = ["file", "follow", "source", "rotated", "allow_gap", "from_start", "unfinished_line"])]
    events: Vec<OsString>,

    /// Stream to append to
    #[arg(long, value_name = "NAME", default_value = "default", value_parser = EventStream::new)]
    stream: EventStream,

    /// Append the lines of this file that have not been appended yet; may be a pattern for dated names
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,

    /// Keep appending as the file grows or is rotated
    #[arg(long, requires = "file")]
    follow: bool,

    /// Name under which the position in the file is stored [default: its absolute path]
    #[arg(long, value_name = "NAME", requires = "file", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    source: Option<String>,

    /// Pattern for rotated files with unusual names or in another directory
    #[arg(long, value_name = "GLOB", requires = "file")]
    rotated: Option<String>,

    /// Continue with a warning if lines may be missing, such as when the file that was read last is gone
    #[arg(long, requires = "file")]
    allow_gap: bool,

    /// Ignore the stored position, and append the file again from its start
    #[arg(long, requires = "file")]
    from_start: bool,

    /// What to do with a last line that has no line ending [default: hold it while the file is open for writing]
    #[arg(long, value_name = "ACTION", requires = "file", conflicts_with = "follow")]
    unfinished_line: Option<Unfinished>,

    /// Store a line that is too long as several events, instead of failing
    #[arg(long)]
    split_long_lines: bool,

    /// How long to retry if the cluster becomes unavailable while a pipe or file is read
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = parse_duration)]
    retry_for: Duration,

    /// Media type of the events, such as application/json
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,

    /// Name for events given as arguments, which makes it safe to repeat the command [default: random]
    #[arg(long, value_name = "KEY", requires = "events", conflicts_with = "file")]
    idempotency_key: Option<String>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Unfinished {
    /// Leave it for a later run
    Hold,
    /// Append it as it is
    Append,
}

impl Args {
    fn file_options(&self) -> Option<FileOptions> {
        Some(FileOptions {
            path: self.file.clone()?,
            follow: self.follow,
            source: self.source.clone(),
            rotated: self.rotated.clone(),
            allow_gap: self.allow_gap,
            from_start: self.from_start,
            unfinished_line: match self.unfinished_line {
                None => UnfinishedLine::Auto,
                Some(Unfinished::Hold) => UnfinishedLine::Hold,
                Some(Unfinished::Append) => UnfinishedLine::Append,
            },
        })
    }
}

/// The document `appended`.
#[derive(Debug, Serialize)]
struct Document {
    /// The ledger that contains the last event.
    ledger: String,
    first_ledger: Option<String>,
    stream: String,
    events: String,
    first_key: Option<String>,
    last_key: Option<String>,
    first_index: Option<String>,
    last_index: Option<String>,
    /// Whether an earlier command with the same idempotency key had appended them.
    known: bool,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let is_stdin = args.events == ["-"];
    if (is_stdin && args.idempotency_key.is_some()) || (!is_stdin && args.events.iter().any(|it| it == "-")) {
        let message = "- stands for stdin, which cannot be combined with other events or --idempotency-key";
        return Err(CliError::usage(message, "give the events either as arguments or on stdin"));
    }
    let for_lines = ["split-long-lines", "retry-for"].into_iter().find(|option| global.has_flag(option));
    if let Some(option) = for_lines.filter(|_| !is_stdin && !args.events.is_empty()) {
        let message = format!("--{option} would have no effect on events that are given as arguments");
        return Err(CliError::usage(message, "leave it out, or give the events on stdin"));
    }
    let put = PutOptions { content_type: args.content_type.clone(), ..PutOptions::new() };
    online(global, async |session| {
        let (summary, known) = if is_stdin || args.events.is_empty() {
            (append_lines(session, args, put).await?, false)
        } else {
            append_arguments(session, args, put).await?
        };
        let (first_key, last_key) = summary.keys.map(|(a, b)| (text::key(&a), text::key(&b))).unzip();
        let (first_index, last_index) = summary.indexes.map(|(a, b)| (a.to_string(), b.to_string())).unzip();
        let (first_ledger, last_ledger) = summary.ledgers.unzip();
        let document = Document {
            ledger: last_ledger.unwrap_or_else(|| session.ledger_name.clone()),
            first_ledger,
            stream: args.stream.name().to_owned(),
            events: summary.events.to_string(),
            first_key,
            last_key,
            first_index,
            last_index,
            known,
        };
        session.output.result("appended", &document, |it| table(it, summary.events, &session.ledger_name))
    })
}

fn table(document: &Document, events: usize, trail: &str) -> String {
    let Some((key, index)) = document.last_key.as_ref().zip(document.last_index.as_ref()) else {
        return "no new events\n".to_owned();
    };
    let done = if document.known { "already appended" } else { "appended" };
    let ledger = if document.ledger == trail { String::new() } else { format!(" of {}", document.ledger) };
    match events {
        1 => format!("{done} {key} at index {index}{ledger}\n"),
        _ => format!("{done} {}; the last is {key} at index {index}{ledger}\n", text::count(events, "event")),
    }
}

async fn append_arguments(
    session: &Session,
    args: &Args,
    put: PutOptions,
) -> Result<(Summary, bool), CliError> {
    let name = key_or_random(args.idempotency_key.as_deref())?;
    let events: Vec<_> = args.events.iter().map(|event| Bytes::copy_from_slice(event.as_bytes())).collect();
    let options = AppendOptions {
        put,
        idempotency_key: Some(name.clone().into()),
        is_key_new: args.idempotency_key.is_none(),
        ..AppendOptions::default()
    };
    match Route::new(&session.ledger).append(&args.stream, &events, &options).await {
        Ok(Appended { ledger, keys, index, known, unchecked, .. }) => {
            if args.idempotency_key.is_some() && !known && !unchecked.is_empty() {
                session.output.warn(&format!(
                    "the idempotency key cannot be looked up in {}; if an earlier command used it there, the events now appear twice",
                    unchecked.join(", ")
                ));
            }
            let summary = Summary {
                events: keys.len(),
                keys: keys.first().cloned().zip(keys.last().cloned()),
                indexes: Some((index, index)),
                ledgers: Some((ledger.name().to_owned(), ledger.name().to_owned())),
            };
            Ok((summary, known))
        }
        Err(error @ ClientError::Unavailable { outcome: Outcome::Unknown, .. }) => Err(CliError::Partly {
            source: Box::new(error.into()),
            done: "the events may have been appended".to_owned(),
            next: format!("repeat the command with --idempotency-key {}", text::shell_word(&name)),
        }),
        Err(error) => Err(error.into()),
    }
}

async fn append_lines(session: &Session, args: &Args, put: PutOptions) -> Result<Summary, CliError> {
    let (output, mut signals) = (session.output, StopSignal::listen()?);
    let (request_stop, stop) = watch::channel(false);
    let options = Options {
        stream: args.stream.clone(),
        put,
        split_long_lines: args.split_long_lines,
        retry_for: args.retry_for,
        stop,
        warn: Arc::new(move |message| output.warn(message)),
    };
    let mut summary = Summary::default();
    let work = async {
        let Some(file) = args.file_options() else {
            if io::stdin().is_terminal() {
                output.hint("reading one event per line; Ctrl-D ends");
            }
            return append_pipe(&session.ledger, io::stdin(), &options, &mut summary).await;
        };
        append_file(&session.ledger, &file, &options, &mut summary).await
    };
    let second_signal = async {
        output.hint(&format!("{}: committing the events that were read", signals.received().await));
        request_stop.send_replace(true);
        signals.received().await
    };
    let (error, is_uncertain) = tokio::select! {
        result = work => match result {
            Ok(()) => return Ok(summary),
            Err(
                error @ (Error::OutcomeUnknown { .. }
                | Error::Client(ClientError::Unavailable { outcome: Outcome::Unknown, .. })),
            ) => (error.into(), true),
            Err(error) => (error.into(), false),
        },
        signal = second_signal => (CliError::other(format!("interrupted by {signal}")), true),
    };
    Err(with_progress(error, is_uncertain, summary.events, args.file.is_some()))
}

/// Says how far the command got, and how to continue without repeating events.
fn with_progress(error: CliError, is_uncertain: bool, events: usize, is_file: bool) -> CliError {
    if events == 0 && !is_uncertain {
        return error;
    }
    let resume = if is_file {
        "repeating the command continues where it stopped"
    } else {
        "`quorate events` shows the last event; append only the lines after it"
    };
    let (exit, advice) = error.exit();
    let advice = advice.filter(|_| exit != Exit::Unavailable);
    CliError::Partly {
        done: format!(
            "appended {}{}",
            if is_uncertain { "at least " } else { "" },
            text::count(events, "event")
        ),
        next: advice.map_or_else(|| resume.to_owned(), |advice| format!("{advice}; {resume}")),
        source: Box::new(error),
    }
}
