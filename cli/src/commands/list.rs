//! `quorate list`: the records about artifacts in a span of time.
//!
//! Contract: they are read from the log, whose leaves are proven to have no gaps, so none can be withheld. The times of a log
//! never fall, so the ends of the span are found by bisection, and the work grows with the span and not with the ledger.

use std::collections::BTreeMap;
use std::ops::Range;

use futures::TryStreamExt as _;
use quorate_client::{CheckpointOptions, LogIndex, LogRecord, TransactionRecord};
use quorate_core::position::Micros;
use serde::Serialize;

use crate::args::{Global, TimeRangeArgs};
use crate::artifact::{Record, Status, parse_attribute};
use crate::error::{CliError, Exit};
use crate::output::json::{Artifact, Checkpoint};
use crate::output::listing::Listing;
use crate::output::{Table, text, time};
use crate::session::{Session, online};

/// The log can only be read forwards, so it is read in windows. They grow up to this many leaves...
const MAX_WINDOW: u64 = 1_024;
/// ...while they hold fewer records than this; so many keys are read at once, too.
const BATCH: usize = 500;

/// List what was notarized, untrusted or unsupported, newest first
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows each record with the status that it gave, and the status that its artifact has now. The list
is proven complete.

  quorate list --since 7d
  quorate list --since 2026-12-01 --until 2026-12-24 --author ci
  quorate list --latest --status untrusted
  quorate list --attr build=4711 -o json")]
pub(crate) struct Args {
    #[command(flatten)]
    times: TimeRangeArgs,

    /// Only the latest record of each artifact: the one that counts
    #[arg(long)]
    latest: bool,

    /// Only artifacts that have this status now
    #[arg(long, value_name = "STATUS")]
    status: Option<Status>,

    /// Only records whose name contains this
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,

    /// Only records that claim this signer
    #[arg(long, value_name = "NAME")]
    signer: Option<String>,

    /// Only records that this principal wrote
    #[arg(long, value_name = "NAME")]
    author: Option<String>,

    /// Only records with this metadata; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_attribute)]
    attr: Vec<(String, String)>,

    /// Start with the oldest record
    #[arg(long)]
    oldest_first: bool,

    /// List at most this many records [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
}

/// The document `records` up to its list `artifacts`.
#[derive(Debug, Serialize)]
struct Head {
    ledger: String,
    since: Option<String>,
    until: Option<String>,
}

#[derive(Debug, Serialize)]
struct Row {
    #[serde(flatten)]
    artifact: Artifact,
    time: String,
    author: Option<String>,
    status_now: &'static str,
    latest: bool,
    metadata: BTreeMap<String, serde_json::Value>,
}

/// The document `records` after its list.
#[derive(Debug, Serialize)]
struct Tail {
    /// False when `--limit` cut records off.
    complete: bool,
    verified: bool,
    checkpoint: Checkpoint,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    args.times.range()?;
    online(global, async |session| {
        let (output, TimeRangeArgs { since, until }) = (session.output, args.times);
        let certified = session.ledger.checkpoint(CheckpointOptions::latest()).await?;
        let mut span = 0..certified.checkpoint().size.get();
        if let Some(since) = since {
            span.start = first_leaf_from(session, since, span.clone()).await?;
        }
        if let Some(until) = until {
            span.end = first_leaf_from(session, until, span.clone()).await?;
        }
        let [since, until] = [since, until].map(|end| end.map(time::rfc3339));
        let head = Head { ledger: session.ledger_name.clone(), since, until };
        let mut windows = Windows { span, leaves: 16 };
        // What is refused is refused with the first window, before anything is printed.
        let mut next = windows.next(session, args).await?;
        let mut listing = Listing::begin(output, "records", &head, "artifacts")?;
        let mut table =
            Table::new(["TIME", "RECORDED", "NOW", "NAME", "AUTHOR", "SIGNER (CLAIMED)", "SHA-256"]);
        let limit = args.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let (mut count, mut complete) = (0, true);
        while let Some(mut rows) = next {
            complete = rows.len() <= limit - count;
            rows.truncate(limit - count);
            count += rows.len();
            listing.items(&rows)?;
            if !output.is_document() {
                rows.iter().for_each(|row| table.row(row.cells()));
                output.text(&table.take_block())?;
            }
            next = if complete { windows.next(session, args).await? } else { None };
        }
        output.text(&table.to_string())?;
        listing.end(&Tail { complete, verified: true, checkpoint: Checkpoint::of(&certified) })?;
        output.hint(&format!("{}; {}", text::count(count, "record"), text::certified_by(&certified)));
        if !complete {
            output.warn(&text::cut_off(count, "record"));
        }
        Ok(Exit::Done)
    })
}

/// The first log index in a span whose leaf is not older than this; the end of the span if there is none.
async fn first_leaf_from(session: &Session, wanted: Micros, mut span: Range<u64>) -> Result<u64, CliError> {
    while !span.is_empty() {
        let middle = span.start.midpoint(span.end);
        let mut leaf =
            session.ledger.transactions(LogIndex::new(middle), Some(LogIndex::new(middle + 1)), false);
        let time = match leaf.try_next().await? {
            Some(LogRecord::Transaction(transaction)) => transaction.time,
            Some(LogRecord::Commit(commit)) => commit.leaf.time,
            _ => {
                return Err(CliError::other(format!(
                    "the leaf at index {middle} needs a newer release of quorate"
                )));
            }
        };
        span = if time < wanted { middle + 1..span.end } else { span.start..middle };
    }
    Ok(span.start)
}

struct Windows {
    /// The log indexes that are still to be read.
    span: Range<u64>,
    leaves: u64,
}

impl Windows {
    async fn next(&mut self, session: &Session, args: &Args) -> Result<Option<Vec<Row>>, CliError> {
        let Range { start, end } = self.span;
        let leaves = self.leaves.min(end - start);
        if leaves == 0 {
            return Ok(None);
        }
        let first = if args.oldest_first { start } else { end - leaves };
        self.span = if args.oldest_first { start + leaves..end } else { start..first };
        let mut log =
            session.ledger.transactions(LogIndex::new(first), Some(LogIndex::new(first + leaves)), true);
        let mut rows = Vec::new();
        while let Some(leaf) = log.try_next().await? {
            if let LogRecord::Transaction(transaction) = leaf {
                rows.extend(args.rows_of(&transaction));
            }
        }
        self.leaves = if rows.len() < BATCH { MAX_WINDOW.min(leaves * 2) } else { leaves.div_ceil(2) };
        for batch in rows.chunks_mut(BATCH) {
            add_present(session, batch).await?;
        }
        rows.retain(|row| {
            (row.latest || !args.latest) && args.status.is_none_or(|status| status.word() == row.status_now)
        });
        if !args.oldest_first {
            rows.reverse();
        }
        Ok(Some(rows))
    }
}

/// Fills in what the ledger says about these artifacts now.
async fn add_present(session: &Session, rows: &mut [Row]) -> Result<(), CliError> {
    let mut keys: Vec<String> = rows.iter().map(|row| row.artifact.sha256.clone()).collect();
    keys.sort();
    keys.dedup();
    let reads = session.ledger.get_many(&keys, quorate_client::ReadOptions::new()).await?;
    let values: BTreeMap<_, _> =
        keys.iter().zip(reads).filter_map(|(key, read)| Some((key, read.value?))).collect();
    for row in rows {
        if let Some(value) = values.get(&row.artifact.sha256) {
            let record = Record::read(row.artifact.sha256.as_bytes(), &value.value);
            row.status_now = record.map_or("invalid", |record| record.status.word());
            row.latest = row.artifact.revision == Some(value.revision.to_string());
        }
    }
    Ok(())
}

impl Args {
    fn rows_of(&self, transaction: &TransactionRecord) -> impl Iterator<Item = Row> {
        let is_by_author = self.author.is_none() || self.author == transaction.author;
        transaction.operations.iter().filter(move |_| is_by_author).filter_map(move |operation| {
            let record = Record::read(&operation.key, &operation.value.as_ref()?.value)?;
            self.wants(&record).then(|| Row {
                artifact: record.document(transaction.index, operation.revision),
                time: time::rfc3339(transaction.time),
                author: transaction.author.clone(),
                status_now: "unknown",
                latest: false,
                metadata: record.metadata,
            })
        })
    }

    fn wants(&self, record: &Record) -> bool {
        // Python writes numbers as numbers.
        let as_text =
            |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        self.name.as_ref().is_none_or(|name| record.name.contains(name))
            && self.signer.as_ref().is_none_or(|signer| record.signer == *signer)
            && self
                .attr
                .iter()
                .all(|(name, value)| record.metadata.get(name).map(as_text).as_ref() == Some(value))
    }
}

impl Row {
    fn cells(&self) -> [&str; 7] {
        let Artifact { status, name, claimed_signer, sha256, .. } = &self.artifact;
        let [author, signer] = [&self.author, claimed_signer].map(|name| name.as_deref().unwrap_or_default());
        [&self.time, status, self.status_now, name, author, signer, sha256]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{ARTIFACT, artifact, compact};

    #[test]
    fn a_row_keeps_its_form() {
        let row = Row {
            artifact: artifact(),
            time: "t".into(),
            author: None,
            status_now: "untrusted",
            latest: false,
            metadata: [].into(),
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "records",{},"time": "t","author": null,"status_now": "untrusted","latest": false,"metadata": {{}}}}"#,
            ARTIFACT.trim_matches(['{', '}'])
        );
        assert_eq!(compact("records", &row), expected);
    }
}
