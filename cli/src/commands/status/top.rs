//! `quorate top`: what `quorate status` finds, again and again, with the rates in between.
//!
//! It changes no mode of the terminal, so there is nothing to restore however it ends, and the last view stays to be read.

use std::num::NonZeroU64;
use std::time::Duration;

use console::Term;
use quorate_base::time::clock::{self, Stopwatch};
use quorate_cluster::status::{Condition, Progress, Survey};
use serde::Serialize;

use super::{Judgement, conclude, heading, judgement, survey};
use crate::args::{DurationError, Global, parse_duration};
use crate::error::{CliError, Exit};
use crate::output::{Table, text, time};
use crate::process::StopSignal;
use crate::session::Session;

/// Each view costs every node a few calls.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(100);

/// Show a live view of the replicas: roles, throughput, lag and roots
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Columns:
  SIZE, LEAVES/S  leaves in the ledger: one per transaction and one per block
  BLOCKS/S        Raft entries applied per second, across all ledgers
  LAG             committed Raft entries that this node has not applied yet
  UNCERT          leaves not yet covered by a certified checkpoint
  ROOT            the certified log root at the size at which the replicas were compared
Only ROOT is verified; the other columns are reported by each node.

Press Ctrl-C to exit. The view keeps running while nodes are unreachable, and exits with code 10 if
their histories differ. With --limit, the exit code is the one that `quorate status` would return
for the last refresh. When the output is a pipe, or with -o json, each refresh is appended to the
output.

  quorate top
  quorate top --interval 5s --limit 12 -o json")]
pub(crate) struct Args {
    /// Refresh interval, at least 100ms
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = parse_interval)]
    interval: Duration,

    /// Exit after this many refreshes; rates are shown from the second refresh on
    #[arg(short = 'n', long = "limit", value_name = "N", value_parser = parse_count)]
    count: Option<NonZeroU64>,
}

#[derive(Debug, thiserror::Error)]
enum IntervalError {
    #[error(transparent)]
    Syntax(#[from] DurationError),
    #[error("that would load the nodes: give 100ms or more")]
    TooShort,
}

fn parse_interval(text: &str) -> Result<Duration, IntervalError> {
    let interval = Some(parse_duration(text)?).filter(|interval| *interval >= SHORTEST_INTERVAL);
    interval.ok_or(IntervalError::TooShort)
}

fn parse_count(text: &str) -> Result<NonZeroU64, &'static str> {
    text.parse().map_err(|_| "give a number of at least 1, or omit it to run until Ctrl-C")
}

/// The document `top`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    time: String,
    status: &'a Survey,
    /// In the order of `status.replicas`.
    progress: Vec<Progress>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    conclude(global, async |session| {
        let mut stop = StopSignal::listen()?;
        tokio::select! {
            ended = follow(global, session, args) => ended,
            _ = stop.received() => Ok(None),
        }
    })
}

async fn follow(global: &Global, session: &Session, args: &Args) -> Result<Option<Judgement>, CliError> {
    let mut earlier = None;
    let mut views = 0;
    loop {
        let watch = Stopwatch::start();
        let survey = survey(global, session).await?;
        // A mistyped name would show empty columns for ever. Only a cluster that serves can say that there is no such ledger.
        if views == 0 && survey.leader.is_some() && survey.replicas.iter().all(|it| it.size.is_none()) {
            session.client.ledger_info(&session.ledger_name).await?;
        }
        let (condition, verdict) = survey.judge();
        let time = time::rfc3339_secs(clock::now().as_secs());
        let document =
            Document { time, status: &survey, progress: Progress::since(earlier.as_ref(), &survey) };
        session.output.event("top", &document, |document| {
            let view = view(document, &verdict);
            match screen() {
                Some(size) => redraw(&view, size),
                None => format!("{view}\n"),
            }
        })?;
        views += 1;
        if condition == Condition::Diverged || args.count.is_some_and(|count| count.get() == views) {
            return Ok((condition != Condition::Healthy).then(|| judgement(global, &survey)));
        }
        earlier = Some(survey);
        tokio::time::sleep(args.interval.saturating_sub(watch.elapsed())).await;
    }
}

fn view(Document { time, status, progress }: &Document<'_>, verdict: &str) -> String {
    let mut table = Table::new([
        "NODE", "ROLE", "TERM", "SIZE", "LEAVES/S", "BLOCKS/S", "LAG", "UNCERT", "MEMORY", "ROOT",
    ]);
    for ((replica, node), progress) in status.replicas.iter().zip(&status.health.nodes).zip(progress) {
        let root = replica.proven_log_root.as_ref().and_then(|root| root.get(..8));
        table.row([
            &text::or_dash(node.node),
            replica.shown_role(),
            &text::or_dash(replica.term),
            &text::or_dash(replica.size),
            &text::or_dash(progress.leaves_per_second),
            &text::or_dash(progress.blocks_per_second),
            &text::or_dash(progress.lag),
            &text::or_dash(progress.uncertified),
            &text::or_dash(replica.memory_bytes.map(|bytes| format!("{}M", bytes.0 >> 20))),
            root.or(replica.history).unwrap_or("-"),
        ]);
    }
    let uncompared =
        status.uncompared.as_ref().map(|why| format!("{}\n", text::line(why))).unwrap_or_default();
    format!(
        "{time}  {}\n{verdict}\n\n{table}\n{uncompared}{}{}",
        heading(status),
        status.changing(),
        status.notes()
    )
}

/// Rows and columns of the terminal, if the output goes to one that can move its cursor.
fn screen() -> Option<(usize, usize)> {
    let is_dumb = std::env::var_os("TERM").is_none_or(|name| name == "dumb");
    let (rows, columns) = Term::stdout().size_checked().filter(|_| !is_dumb)?;
    Some((rows.into(), columns.into()))
}

/// Writes over the view before, line by line, which does not flicker. What would scroll the head away is left out.
fn redraw(view: &str, (rows, columns): (usize, usize)) -> String {
    let mut lines: Vec<String> = view.lines().flat_map(|line| wrap(line, columns.max(1))).collect();
    if lines.len() >= rows {
        lines.truncate(rows.saturating_sub(2));
        lines.push(text::shorten("… `quorate status` shows all", columns));
    }
    format!("\x1b[H\x1b[K{}\n\x1b[J", lines.join("\n\x1b[K"))
}

/// Breaks a line between words, and within one that is wider than the screen.
fn wrap(mut rest: &str, columns: usize) -> Vec<String> {
    let mut lines = Vec::new();
    while let Some((full, next)) = rest.char_indices().nth(columns) {
        let (line, after) = rest.split_at(rest[..full + next.len_utf8()].rfind(' ').unwrap_or(full));
        lines.push(line.to_owned());
        rest = after.trim_start();
    }
    lines.push(rest.to_owned());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_never_scrolls_the_screen() {
        let shown = |size| console::strip_ansi_codes(&redraw("head\n\na long note\n", size)).into_owned();
        assert_eq!(shown((5, 7)), "head\n\na long\nnote\n");
        assert_eq!(wrap("größer als", 3), ["grö", "ßer", "als"]);
        assert_eq!(shown((4, 7)), "head\n\n… `quo…\n");
    }
}
