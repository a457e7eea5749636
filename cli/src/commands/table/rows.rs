//! `quorate table history` and `quorate table export`: read the recorded rows.

use std::path::{Path, PathBuf};

use quorate_client::Micros;
use quorate_client::files::{create_directory, write_atomically};
use quorate_tables::{Condition, StoredValue, TableName, Version};
use serde::Serialize;

use super::args::{CopyArgs, columns, value};
use crate::args::{ArchiveArgs, Global, parse_at};
use crate::error::{CliError, Exit};
use crate::output::json::Checkpoint;
use crate::output::{Table, text};
use crate::session::{Session, reading};
use crate::{copy, membership};

const OUTPUT_BYTES: usize = 256 << 10;

/// Show every version of a row
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Lists the changes of each row that has ever had these values, and follows it through changes of its
primary key. Write a value as PostgreSQL prints it in UTC. A receipt shows only its own version.

  quorate table history accounts id=4711
  quorate table history order_lines order_id=7 line=2 --receipt-dir receipts/")]
pub(crate) struct HistoryArgs {
    /// A table, or SCHEMA.TABLE outside the schema public
    table: TableName,

    /// The primary key, or any other columns
    #[arg(value_name = "COLUMN=VALUE", required = true)]
    conditions: Vec<Condition>,

    /// Save a receipt of each version in this directory, for `quorate verify --receipt`
    #[arg(long, value_name = "DIRECTORY")]
    receipt_dir: Option<PathBuf>,

    #[command(flatten)]
    copy: CopyArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

/// Write out a table as of a time, as a script for psql
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The script loads the exact values with COPY. Columns that are left out or generated are not in it. For
CSV or JSON, use `quorate sql --at`.

  quorate table export accounts --at 2026-12-01T09:30:00Z --into accounts_before > accounts.sql")]
pub(crate) struct ExportArgs {
    /// A table, or SCHEMA.TABLE outside the schema public
    table: TableName,

    /// Write what was certified at this time: 2026-12-01T09:30:00+01:00, 2026-12-01 for the end of that day in UTC, or 7d for seven
    /// days ago [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_at)]
    at: Option<Micros>,

    /// The table into which the script loads the rows [default: the same one]
    #[arg(long, value_name = "TABLE")]
    into: Option<TableName>,

    #[command(flatten)]
    copy: CopyArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

/// The document `row_history`.
#[derive(Serialize)]
struct Document<'a> {
    ledger: &'a str,
    table: &'a TableName,
    versions: Vec<Listed>,
    checkpoint: Checkpoint,
}

#[derive(Serialize)]
struct Listed {
    #[serde(flatten)]
    version: Version,
    receipts: Vec<PathBuf>,
}

pub(super) fn history(global: &Global, args: &HistoryArgs) -> Result<Exit, CliError> {
    copy::require_cluster(&args.archives)?;
    reading(global, &args.archives, async |session| {
        let history = args.copy.open(session).await?;
        let mut versions = Vec::new();
        for (at, version) in history.versions(&args.table, &args.conditions)?.into_iter().enumerate() {
            let receipts = match &args.receipt_dir {
                Some(directory) => save_receipts(session, directory, at + 1, &version.parts).await?,
                None => Vec::new(),
            };
            versions.push(Listed { version, receipts });
        }
        if versions.is_empty() {
            let next = "write each value as PostgreSQL prints it; a row that was erased is not found either";
            return Err(CliError::not_found(
                format!("no recorded row of {} has these values", args.table),
                next,
            ));
        }
        if let Some(receipt) = versions.iter().flat_map(|it| &it.receipts).next() {
            membership::save_beside(session, receipt).await;
        }
        let checkpoint = &history.updated.checkpoint;
        let document = Document {
            ledger: &session.ledger_name,
            table: &args.table,
            versions,
            checkpoint: Checkpoint::of(checkpoint),
        };
        session.output.result("row_history", &document, layout)?;
        session.output.hint(&format!(
            "{}, {}",
            text::count(document.versions.len(), "version"),
            session.output.proof(Some(checkpoint))
        ));
        Ok(Exit::Done)
    })
}

async fn save_receipts(
    session: &Session,
    directory: &Path,
    number: usize,
    parts: &[StoredValue],
) -> Result<Vec<PathBuf>, CliError> {
    create_directory(directory)?;
    let mut paths = Vec::new();
    for (at, StoredValue { ledger, key, revision }) in parts.iter().enumerate() {
        let ledger = session.client.ledger(ledger).single_ledger();
        let receipt = ledger.state_receipt(key).await?;
        // A receipt shows the newest value of a key, and any writer can add one.
        if ledger
            .get(key, session.read_options(None))
            .await?
            .written
            .is_none_or(|it| it.revision.get() != *revision)
        {
            let next = "`quorate history KEY` shows by whom, and `quorate tx INDEX --receipt FILE` proves the original";
            return Err(CliError::failed(format!("the key {key} was written again"), next));
        }
        let part = if parts.len() > 1 { format!("-part-{}", at + 1) } else { String::new() };
        let path = directory.join(format!("version-{number}{part}.tlog-proof"));
        write_atomically(&path, receipt.to_string().as_bytes())?;
        paths.push(path);
    }
    Ok(paths)
}

fn layout(document: &Document<'_>) -> String {
    let mut table = Table::new(["VERSION", "RECORDED", "XID", "CHANGE", "ROW"]);
    for (at, Listed { version, .. }) in document.versions.iter().enumerate() {
        let change = |(column, was): (&String, &Option<String>)| {
            format!("{column}: {} → {}", value(was.as_ref()), value(version.row.get(column)))
        };
        let row = if version.was.is_empty() {
            columns(&version.row)
        } else {
            Vec::from_iter(version.was.iter().map(change)).join(", ")
        };
        table.row([
            &(at + 1).to_string(),
            &version.time,
            &text::or_dash(version.xid.as_ref()),
            version.change,
            &row,
        ]);
    }
    table.to_string()
}

pub(super) fn export(global: &Global, args: &ExportArgs) -> Result<Exit, CliError> {
    if global.has_flag("output") && global.output().is_document() {
        return Err(CliError::usage(
            "the command prints a script, and no document",
            "leave out -o, or use `quorate sql --at`",
        ));
    }
    copy::require_cluster(&args.archives)?;
    reading(global, &args.archives, async |session| {
        let history = args.copy.open(session).await?;
        let mut block = String::new();
        let (rows, erased) =
            history.export(&args.table, args.at, args.into.as_ref().unwrap_or(&args.table), |line| {
                block.push_str(line);
                if block.len() < OUTPUT_BYTES {
                    Ok(())
                } else {
                    session.output.bytes(std::mem::take(&mut block).as_bytes())
                }
            })?;
        session.output.bytes(block.as_bytes())?;
        if erased > 0 {
            session
                .output
                .warn(&format!("the script lacks {} whose versions were erased", text::count(erased, "row")));
        }
        session.output.hint(&format!(
            "{}, {}",
            text::count(rows, "row"),
            session.output.proof(Some(&history.updated.checkpoint))
        ));
        Ok(Exit::Done)
    })
}
