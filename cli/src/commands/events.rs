//! `quorate events`: the events of a stream, in the order of the log.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};

use quorate_admin::backup::proven_erasures;
use quorate_client::{EventStream, LogIndex};
use quorate_events::{Event, Reader, Start};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, Position};
use crate::error::{CliError, Exit};
use crate::output::json::Bytes;
use crate::output::{text, time};
use crate::process::StopSignal;
use crate::session::{Session, reading};

/// Read the events of a stream in order
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows the log index, commit time and value of each event. The events are verified, and the list is
proven to be complete. With -o json, each event is printed on one line, with its key and author.
If the ledger starts a trail, all of its ledgers are read, and dropped ones from their archives.

  quorate events --stream app
  quorate events --stream app --since 7d
  quorate events --stream app --raw --follow | jq .user")]
pub(crate) struct Args {
    /// Stream to read
    #[arg(long, value_name = "NAME", default_value = "default", value_parser = EventStream::new)]
    stream: EventStream,

    /// Log index or commit time to start at: 17, 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago
    #[arg(long = "since", value_name = "INDEX|TIME", default_value = "0", value_parser = Position::parse_first)]
    from: Position,

    /// Start after the event with this key
    #[arg(long, value_name = "KEY", conflicts_with = "from")]
    after: Option<String>,

    /// Keep waiting for new events
    #[arg(long, conflicts_with = "offline")]
    follow: bool,

    /// Stop after this many events
    #[arg(long, value_name = "N")]
    limit: Option<std::num::NonZeroUsize>,

    /// Print only the values, each followed by a newline; erased events are left out
    #[arg(long)]
    raw: bool,

    #[command(flatten)]
    archive: ArchiveArgs,
}

/// The document `event`, one on each line.
#[derive(Debug, Serialize)]
struct Document<'a> {
    ledger: &'a str,
    stream: &'a str,
    key: Bytes,
    revision: String,
    index: String,
    time: String,
    /// As reported by the leader of that time.
    author: Option<&'a str>,
    erased: bool,
    value: Option<Bytes>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    if args.raw && global.output().is_document() {
        return Err(CliError::usage("--raw prints no documents", "omit either --raw or -o"));
    }
    reading(global, &args.archive, async |session| read(global, session, args).await)
}

/// With `--offline`, the erasures in a trail are known only from the proofs that the archive holds.
fn erased_in_archive(
    global: &Global,
    session: &Session,
    archive: &ArchiveArgs,
) -> Result<BTreeSet<(LogIndex, u32)>, CliError> {
    let Some(location) = archive.offline() else { return Ok(BTreeSet::new()) };
    let export = archive.read()?.export(location, &global.ledger_name()?)?;
    let policy = global.archive_policy(|policy| export.policy_over(policy))?;
    let proven = proven_erasures(&export, Some(&[policy]))?;
    if proven.unverified > 0 {
        session
            .output
            .warn("the archive has proofs of erasure that are damaged, or that this policy does not accept");
    }
    Ok(proven.values)
}

async fn read(global: &Global, session: &Session, args: &Args) -> Result<Exit, CliError> {
    // Without --follow, a signal ends the process, so that a partial list does not look like a success.
    let mut stop = args.follow.then(StopSignal::listen).transpose()?;
    let start = match (&args.after, args.from) {
        (Some(key), _) => Start::After(key.clone().into()),
        (None, Position::Index(index)) => Start::At(index),
        (None, Position::Time(time)) => Start::Since(time),
    };
    let trail = session.trail().await?;
    let erased = erased_in_archive(global, session, &args.archive)?;
    let mut reader = Reader::open(trail, &args.stream, start, args.follow).await?.with_erased(erased);
    let limit = args.limit.map_or(usize::MAX, usize::from);
    let (mut shown, mut erased, mut last) = (0, 0, None::<Event>);
    let result = loop {
        let next = match &mut stop {
            _ if shown == limit => Ok(None),
            Some(stop) => tokio::select! {
                _ = stop.received() => Ok(None),
                next = reader.next_events() => next,
            },
            None => reader.next_events().await,
        };
        let Ok(Some(mut events)) = next else { break next };
        events.truncate(limit - shown);
        let previous = last.as_ref().map_or(session.ledger_name.as_str(), |event| &event.ledger);
        if let Some(event) = events.first().filter(|event| *event.ledger != *previous)
            && !args.raw
            && !session.output.is_document()
        {
            session.output.hint(&format!("in the ledger {}:", event.ledger));
        }
        show(session, args, &events)?;
        shown += events.len();
        erased += events.iter().filter(|event| event.value.is_none()).count();
        last = events.pop().or(last);
    };
    let mut summary = format!("{} in the stream {}", text::count(shown, "event"), args.stream.name());
    if erased > 0 {
        summary = format!("{summary}, {} erased", text::thousands(erased));
    }
    if let Some(last) = last {
        summary = format!("{summary}; to continue: --after {}", text::shell_word(&text::key(&last.key)));
    }
    session.output.hint(&summary);
    result?;
    Ok(Exit::Done)
}

fn show(session: &Session, args: &Args, events: &[Event]) -> Result<(), CliError> {
    if session.output.is_document() {
        return events.iter().try_for_each(|event| {
            let document = Document {
                ledger: &event.ledger,
                stream: args.stream.name(),
                key: Bytes::of(&event.key),
                revision: event.revision.to_string(),
                index: event.index.to_string(),
                time: time::rfc3339(event.time),
                author: event.author.as_deref(),
                erased: event.value.is_none(),
                value: event.value.as_deref().map(Bytes::of),
            };
            session.output.event("event", &document, |_| String::new())
        });
    }
    let (is_terminal, mut lines) = (io::stdout().is_terminal(), Vec::new());
    for event in events {
        if !args.raw {
            lines.extend(format!("{:>8}  {}  ", event.index, time::rfc3339(event.time)).bytes());
        }
        match &event.value {
            Some(value) if args.raw && !is_terminal => lines.extend_from_slice(value),
            Some(value) => lines.extend_from_slice(text::key(value).as_bytes()),
            None if args.raw => continue,
            None => lines.extend_from_slice(b"(erased)"),
        }
        lines.push(b'\n');
    }
    session.output.bytes(&lines)
}
