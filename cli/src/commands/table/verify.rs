//! `quorate table verify` and `quorate table accept`: compare the live tables with their history.

use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use quorate_base::files::{Draft, Readers};
use quorate_tables::{Comparison, Difference, Error, Finding, History, Report, TableName};
use serde::Serialize;

use super::args::{CopyArgs, Database, columns, value};
use crate::args::{ArchiveArgs, Global, parse_nonzero_duration};
use crate::confirm::ask_yes;
use crate::copy;
use crate::error::{CliError, Exit};
use crate::output::json::Checkpoint;
use crate::output::{Table, text};
use crate::session::{Session, reading};

/// How many items of each list are printed for people.
const SHOWN: usize = 50;

#[derive(Debug, clap::Args)]
struct CompareArgs {
    #[command(flatten)]
    database: Database,

    /// Save every row that differs to this file, as JSON Lines
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,

    /// How long to wait for a capture that records nothing
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_nonzero_duration)]
    wait: Duration,

    #[command(flatten)]
    copy: CopyArgs,

    #[command(flatten)]
    archives: ArchiveArgs,
}

/// Compare the live tables with their certified history, while writes continue
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Names each row that differs, each gap in the capture, each change of a table's definition, and each
change of an append-only table. It exits with code 10 if there is any, and with code 3 if the capture
is not running. The database's role needs only SELECT on the tables, and the server must be the
primary.

  quorate table verify postgresql://auditor@db/shop
  quorate table verify postgresql://auditor@db/shop --out differences.jsonl")]
pub(crate) struct VerifyArgs {
    #[command(flatten)]
    compare: CompareArgs,
}

/// Show what differs, and record that it is legitimate, as after a migration (requires the notary role)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A table whose rows differ gets a new baseline, and its earlier history stays. The findings remain
listed, with your name and your reason. The principal of the capture cannot accept anything.

  quorate table accept postgresql://auditor@db/shop --reason 'migration 0042'
  quorate table accept postgresql://auditor@db/shop --reason 'end of retention' --baseline --yes")]
pub(crate) struct AcceptArgs {
    #[command(flatten)]
    compare: CompareArgs,

    /// Why it is legitimate; it is stored permanently
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    reason: String,

    /// Record a new baseline of every table, so that earlier ledgers of the trail are no longer needed
    #[arg(long)]
    baseline: bool,

    /// Accept whatever is found, without asking
    #[arg(long)]
    yes: bool,
}

/// The documents `table_verification` and `table_acceptance`.
#[derive(Serialize)]
struct Document<'a> {
    ledger: &'a str,
    #[serde(flatten)]
    report: &'a Report,
    #[serde(skip_serializing_if = "Option::is_none")]
    baselines: Option<&'a [TableName]>,
    checkpoint: Checkpoint,
}

impl CompareArgs {
    fn run(
        &self,
        global: &Global,
        then: impl AsyncFnOnce(&Session, &mut History, Comparison) -> Result<Exit, CliError>,
    ) -> Result<Exit, CliError> {
        let server = self.database.server()?;
        copy::require_cluster(&self.archives)?;
        reading(global, &self.archives, async |session| {
            let mut history = self.copy.open(session).await?;
            let spinner = session.output.spinner().with_message("comparing");
            let comparison = Box::pin(history.compare(&server, self.wait)).await;
            spinner.finish_and_clear();
            let comparison = comparison?;
            if let Some(path) = self.out.as_ref().filter(|_| comparison.report.not_compared.is_none()) {
                save(&history, path)?;
            }
            then(session, &mut history, comparison).await
        })
    }
}

fn save(history: &History, path: &Path) -> Result<(), CliError> {
    let draft = Draft::new(path, Readers::Owner).map_err(CliError::io("write", path))?;
    let mut file = BufWriter::new(draft.file());
    history.for_each_difference(|json| writeln!(file, "{json}").map_err(CliError::io("write", path)))?;
    file.flush().map_err(CliError::io("write", path))?;
    drop(file);
    draft.replace().map_err(CliError::io("write", path))
}

fn document<'a>(
    session: &'a Session,
    history: &History,
    report: &'a Report,
    baselines: Option<&'a [TableName]>,
) -> Document<'a> {
    Document {
        ledger: &session.ledger_name,
        report,
        baselines,
        checkpoint: Checkpoint::of(&history.updated.checkpoint),
    }
}

pub(super) fn verify(global: &Global, args: &VerifyArgs) -> Result<Exit, CliError> {
    args.compare.run(global, async |session, history, Comparison { report, .. }| {
        if let Some(why) = report.not_compared {
            if report.finding_count == 0 {
                return Err(Error::NotCompared(why).into());
            }
            session.output.warn(&Error::NotCompared(why).to_string());
        }
        session.output.result("table_verification", &document(session, history, &report, None), |_| layout(&report))?;
        if report.intact {
            let author = text::line(report.captured_by.as_deref().unwrap_or_default());
            let proof = session.output.proof(Some(&history.updated.checkpoint));
            session.output.hint(&format!("the tables equal the history that {author} captured, {proof}"));
            return Ok(Exit::Done);
        }
        let next = "`quorate table history TABLE COLUMN=VALUE` shows a row's past; if all this is legitimate, run `quorate table accept`";
        session.output.error(Exit::Unverified, "the certified history does not account for the tables", Some(next));
        Ok(Exit::Unverified)
    })
}

pub(super) fn accept(global: &Global, args: &AcceptArgs) -> Result<Exit, CliError> {
    args.compare.run(global, async |session, history, comparison| {
        let (output, report) = (session.output, &comparison.report);
        if !output.is_document() {
            output.text(&layout(report))?;
        }
        comparison.check_acceptable()?;
        let is_needed = !report.intact || args.baseline;
        if is_needed && !args.yes && !ask_yes(output, "Record all this as legitimate? It cannot be undone.")?
        {
            return Err(CliError::usage("nothing was accepted", "to confirm without a terminal: --yes"));
        }
        let renewed = if is_needed {
            Box::pin(history.accept(&comparison, &args.reason, args.baseline)).await?
        } else {
            Vec::new()
        };
        output.result("table_acceptance", &document(session, history, report, Some(&renewed)), |_| {
            match is_needed {
                true => format!("accepted, with a new baseline of {}\n", text::count(renewed.len(), "table")),
                false => "there is nothing to accept\n".to_owned(),
            }
        })
    })
}

fn layout(report: &Report) -> String {
    let mut tables = Table::new(["TABLE", "ROWS", "DIFFERING", "ERASED"]);
    for it in &report.tables {
        tables.row([
            &it.table.to_string(),
            &text::thousands(it.rows),
            &text::thousands(it.differing),
            &text::thousands(it.erased),
        ]);
    }
    let total = |of: fn(&quorate_tables::TableSummary) -> i64| report.tables.iter().map(of).sum::<i64>();
    let listed = |length: usize| i64::try_from(length).unwrap_or(i64::MAX);
    let accepted = report.accepted.iter().map(|it| {
        format!(
            "{}; accepted by {}: {}",
            finding(&it.finding),
            it.accepted_by.as_deref().unwrap_or_default(),
            it.reason
        )
    });
    let erased = report.erased_rows.iter().map(|it| format!("{} {}", it.table, columns(&it.key)));
    let sections = [
        section("Findings", report.findings.iter().map(finding), report.finding_count, "-o json"),
        section(
            "Differences",
            report.groups.iter().map(quorate_tables::Group::summary),
            listed(report.groups.len()),
            "-o json",
        ),
        section(
            "Rows that differ",
            report.differences.iter().map(difference),
            total(|it| it.differing),
            "--out FILE",
        ),
        section("Rows whose versions were erased", erased, total(|it| it.erased), "-o json"),
        section("Accepted earlier", accepted, listed(report.accepted.len()), "-o json"),
    ];
    tables.to_string() + &sections.concat()
}

fn section(title: &str, lines: impl Iterator<Item = String>, total: i64, option: &str) -> String {
    let lines: Vec<_> = lines.take(SHOWN).map(|line| format!("  {}\n", text::line(&line))).collect();
    match usize::try_from(total).unwrap_or_default().saturating_sub(lines.len()) {
        _ if lines.is_empty() => String::new(),
        0 => format!("\n{title}:\n{}", lines.concat()),
        more => format!("\n{title}:\n{}  and {} more; see {option}\n", lines.concat(), text::thousands(more)),
    }
}

fn finding(finding: &Finding) -> String {
    let row = finding.key.as_ref().map(|key| format!(", row {}", columns(key))).unwrap_or_default();
    let time = finding.time.as_ref().map(|time| format!(" (recorded at {time})")).unwrap_or_default();
    format!("{}{row}{time}", finding.summary())
}

fn difference(Difference { table, kind, key, columns: changed }: &Difference) -> String {
    let change = |(column, [recorded, found]): (&String, &[Option<String>; 2])| {
        format!(
            "{column} is {} in the history and {} in the database",
            value(recorded.as_ref()),
            value(found.as_ref())
        )
    };
    let what = match kind.as_str() {
        "missing" => "missing from the database".to_owned(),
        "added" => "not in the history".to_owned(),
        _ if changed.is_empty() => "differs from its erased version".to_owned(),
        _ => Vec::from_iter(changed.iter().map(change)).join("; "),
    };
    format!("{table} {}: {what}", if key.is_empty() { "(an erased row)".to_owned() } else { columns(key) })
}
