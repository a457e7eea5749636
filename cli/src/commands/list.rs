//! `quorate list`: the records about artifacts in a span of time.

use quorate_notary::report::ListedRecord;
use quorate_notary::{Filter, Status};
use serde::Serialize;

use crate::args::{Global, TimeRangeArgs, parse_attribute};
use crate::error::{CliError, Exit};
use crate::output::json::{Artifact, Checkpoint};
use crate::output::listing::Listing;
use crate::output::{Table, text, time};
use crate::session::online;

/// List notarized, untrusted and unsupported artifacts, newest record first
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows each record with the status that it assigned and the artifact's current status. The list is
proven to be complete.

  quorate list --since 7d
  quorate list --since 2026-12-01 --until 2026-12-24 --author ci
  quorate list --latest --status untrusted
  quorate list --attr build=4711 -o json")]
pub(crate) struct Args {
    #[command(flatten)]
    times: TimeRangeArgs,

    /// Show only the latest record of each artifact, which determines its status
    #[arg(long)]
    latest: bool,

    /// Show only artifacts that currently have this status
    #[arg(long, value_name = "STATUS")]
    status: Option<StatusArg>,

    /// Show only records whose name contains this text
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,

    /// Show only records that claim this signer
    #[arg(long, value_name = "NAME")]
    signer: Option<String>,

    /// Show only records written by this principal
    #[arg(long, value_name = "NAME")]
    author: Option<String>,

    /// Show only records with this metadata; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_attribute)]
    attr: Vec<(String, String)>,

    /// List the oldest record first
    #[arg(long)]
    oldest_first: bool,

    /// List at most this many records [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    limit: Option<u32>,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum StatusArg {
    Trusted,
    /// Must not be used.
    Untrusted,
    /// No longer maintained.
    Unsupported,
}

/// The document `records` up to its list `artifacts`.
#[derive(Debug, Serialize)]
struct Head {
    ledger: String,
    since: Option<String>,
    until: Option<String>,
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
        let mut records = session.notary().list(args.filter()).await?;
        let [since, until] = [since, until].map(|end| end.map(time::rfc3339));
        let head = Head { ledger: session.ledger_name.clone(), since, until };
        // What is refused is refused with the first page, before anything is printed.
        let mut next = records.next_page().await?;
        let mut listing = Listing::begin(output, "records", &head, "artifacts")?;
        let mut table =
            Table::new(["TIME", "RECORDED", "NOW", "NAME", "AUTHOR", "SIGNER (CLAIMED)", "SHA-256"]);
        let limit = args.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let (mut count, mut complete) = (0, true);
        while let Some(page) = next {
            complete = page.len() <= limit - count;
            let rows: Vec<_> = page.into_iter().take(limit - count).map(ListedRecord::from).collect();
            count += rows.len();
            listing.items(&rows)?;
            if !output.is_document() {
                rows.iter().for_each(|row| table.row(cells(row)));
                output.text(&table.take_block())?;
            }
            next = if complete { records.next_page().await? } else { None };
        }
        output.text(&table.to_string())?;
        let certified = records.checkpoint();
        listing.end(&Tail { complete, verified: true, checkpoint: Checkpoint::of(certified) })?;
        output.hint(&format!("{}; {}", text::count(count, "record"), output.proof(Some(certified))));
        if !complete {
            output.warn(&text::cut_off(count, "record"));
        }
        Ok(Exit::Done)
    })
}

impl Args {
    fn filter(&self) -> Filter {
        Filter {
            since: self.times.since,
            until: self.times.until,
            latest: self.latest,
            status: self.status.map(|status| match status {
                StatusArg::Trusted => Status::Trusted,
                StatusArg::Untrusted => Status::Untrusted,
                StatusArg::Unsupported => Status::Unsupported,
            }),
            name: self.name.clone(),
            signer: self.signer.clone(),
            author: self.author.clone(),
            attributes: self.attr.clone(),
            oldest_first: self.oldest_first,
        }
    }
}

fn cells(row: &ListedRecord) -> [&str; 7] {
    let Artifact { status, name, claimed_signer, sha256, .. } = &row.artifact;
    let [author, signer] = [&row.author, claimed_signer].map(|name| name.as_deref().unwrap_or_default());
    [&row.time, status, row.status_now, name, author, signer, sha256]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{ARTIFACT, artifact, compact};

    #[test]
    fn a_row_keeps_its_form() {
        let row = ListedRecord {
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
