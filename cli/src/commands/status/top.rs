//! `quorate top`: what `quorate status` finds, again and again, with the rates in between.
//!
//! It changes no mode of the terminal, so there is nothing to restore however it ends, and the last view stays to be read.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

use console::Term;
use quorate_base::time::clock::{self, Stopwatch};
use quorate_client::Status;
use serde::Serialize;

use super::{Judgement, Survey, all_notes, conclude, heading, judge, judgement, survey};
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
    status: &'a super::Document,
    /// In the order of `status.replicas`.
    progress: Vec<Progress>,
}

#[derive(Debug, Serialize)]
struct Progress {
    endpoint: String,
    leaves_per_second: Option<String>,
    blocks_per_second: Option<String>,
    lag: Option<String>,
    uncertified: Option<String>,
}

/// The answers for the view before, by endpoint.
type Earlier = BTreeMap<String, Status>;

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
    let (mut earlier, mut views) = (Earlier::new(), 0);
    loop {
        let watch = Stopwatch::start();
        let survey = survey(global, session).await?;
        if views == 0 && survey.document.replicas.iter().all(|replica| replica.size.is_none()) {
            refuse_unknown_ledger(session, &survey).await?;
        }
        let (exit, verdict) = judge(&survey.document, &survey.health);
        let time = time::rfc3339_secs(clock::now().as_secs());
        let document = Document { time, status: &survey.document, progress: progress(&survey, &earlier) };
        session.output.event("top", &document, |document| {
            let view = view(document, &survey, &verdict);
            match screen() {
                Some(size) => redraw(&view, size),
                None => format!("{view}\n"),
            }
        })?;
        views += 1;
        if exit == Exit::Unverified || args.count.is_some_and(|count| count.get() == views) {
            return Ok((exit != Exit::Done).then(|| judgement(global, &survey)));
        }
        let nodes = survey.health.nodes.into_iter();
        earlier = nodes.filter_map(|node| Some((node.endpoint, node.answer.ok()?))).collect();
        tokio::time::sleep(args.interval.saturating_sub(watch.elapsed())).await;
    }
}

/// A mistyped name would show empty columns for ever. Only a cluster that serves can say that there is no such ledger.
async fn refuse_unknown_ledger(session: &Session, survey: &Survey) -> Result<(), CliError> {
    if survey.health.leader().is_some() {
        session.client.ledger_info(&session.ledger_name).await?;
    }
    Ok(())
}

fn progress(survey: &Survey, earlier: &Earlier) -> Vec<Progress> {
    let nodes = &survey.health.nodes;
    // A node that is cut off does not know how far it is behind.
    let committed = nodes.iter().filter_map(|node| Some(node.answer.as_ref().ok()?.committed_index)).max();
    let sizes = |status: &Status| {
        let ledger = status.ledgers.iter().find(|ledger| ledger.name == survey.document.ledger)?;
        Some((ledger.size, ledger.certified_size))
    };
    let each = nodes.iter().map(|node| {
        let now = node.answer.as_ref().ok();
        let both = earlier.get(&node.endpoint).zip(now);
        Progress {
            endpoint: node.endpoint.clone(),
            leaves_per_second: both.and_then(|both| rate(both, |status| Some(sizes(status)?.0))),
            blocks_per_second: both.and_then(|both| rate(both, |status| Some(status.applied_index))),
            lag: now.zip(committed).map(|(now, all)| all.saturating_sub(now.applied_index).to_string()),
            uncertified: now
                .and_then(sizes)
                .map(|(size, certified)| size.saturating_sub(certified).to_string()),
        }
    });
    each.collect()
}

/// Growth per second, rounded up so that 0 means none. It goes by the node's clock, because a view may have waited for another
/// node. `None` if the count or the clock went back, as after a restart.
fn rate((before, now): (&Status, &Status), count: impl Fn(&Status) -> Option<u64>) -> Option<String> {
    let micros = now.time.checked_sub(before.time).filter(|micros| *micros > 0)?;
    let grown = count(now)?.checked_sub(count(before)?)?;
    Some(grown.saturating_mul(1_000_000).div_ceil(micros).to_string())
}

fn view(document: &Document<'_>, survey: &Survey, verdict: &str) -> String {
    let mut table = Table::new([
        "NODE", "ROLE", "TERM", "SIZE", "LEAVES/S", "BLOCKS/S", "LAG", "UNCERT", "MEMORY", "ROOT",
    ]);
    let replicas = document.status.replicas.iter().zip(&survey.health.nodes);
    for ((replica, node), progress) in replicas.zip(&document.progress) {
        let id = node.node.map(|id| id.to_string());
        let memory = node.answer.as_ref().ok().map(|status| format!("{}M", status.memory_bytes >> 20));
        let root = replica.proven_log_root.as_ref().and_then(|root| root.get(..8));
        let cells = [
            id.as_deref(),
            Some(replica.shown_role()),
            replica.term.as_deref(),
            replica.size.as_deref(),
            progress.leaves_per_second.as_deref(),
            progress.blocks_per_second.as_deref(),
            progress.lag.as_deref(),
            progress.uncertified.as_deref(),
            memory.as_deref(),
            root.or(replica.history),
        ];
        table.row(cells.map(|cell| cell.unwrap_or("-")));
    }
    let uncompared =
        survey.uncompared.as_ref().map(|why| format!("{}\n", text::line(why))).unwrap_or_default();
    let (heading, notes) = (heading(document.status), all_notes(document.status));
    let changing = super::changing(&survey.health);
    format!("{}  {heading}\n{verdict}\n\n{table}\n{uncompared}{changing}{notes}", document.time)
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
    fn a_rate_goes_by_the_clock_of_the_node_and_is_unknown_after_a_step_back() {
        let at = |time, applied_index| Status { time, applied_index, ..Status::default() };
        let until = |now| rate((&at(1_000_000, 100), &now), |status| Some(status.applied_index));
        assert_eq!(until(at(1_500_000, 150)).unwrap(), "100");
        assert_eq!(until(at(9_000_000, 101)).unwrap(), "1");
        assert_eq!(until(at(9_000_000, 100)).unwrap(), "0");
        assert_eq!([at(2_000_000, 99), at(1_000_000, 101), at(0, 101)].map(until), [None, None, None]);
    }

    #[test]
    fn a_view_never_scrolls_the_screen() {
        let shown = |size| console::strip_ansi_codes(&redraw("head\n\na long note\n", size)).into_owned();
        assert_eq!(shown((5, 7)), "head\n\na long\nnote\n");
        assert_eq!(wrap("größer als", 3), ["grö", "ßer", "als"]);
        assert_eq!(shown((4, 7)), "head\n\n… `quo…\n");
    }
}
