//! `quorate advisory import`: its arguments and its report.

use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use quorate_mirror::Preview;
use quorate_notary::ImportOptions;
use quorate_osv::{Progress, Report, Selection};
use serde::Serialize;

use crate::commands::untrust::require_right_ledger;
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::{impact, preview, text};
use crate::session::Session;

/// The most advisories, problems or warnings that are listed for people.
const LISTED: usize = 20;

/// The value of `change` for each outcome, and how the summary counts it.
const CHANGES: [(&str, &str); 9] = [
    ("added", "added"),
    ("modified", "modified"),
    ("withdrawn", "withdrawn"),
    ("noted", "updated without effect on any range"),
    ("older", "older than in the ledger"),
    ("withdrawn_by_hand", "withdrawn by hand earlier"),
    ("lift_denied", "not lifted"),
    ("needs_retrust", "not lifted without --retrust"),
    ("invalid", "invalid"),
];

/// Import malware reports, and the vulnerabilities that you name, from OSV files
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Writes only what differs from the ledger, so run it on every new copy of a feed. It follows modified
and withdrawn advisories, and new records of the vulnerabilities that an earlier import named.
Narrowing or withdrawing an advisory needs --retrust, and the role notary or administrator.

A bad record does not stop the others, but the exit code is 1. It is 4 if an --id is not found.

  quorate advisory import all.zip
  quorate advisory import maven/ --id CVE-2021-44228 --dry-run
  quorate advisory import npm.zip --dry-run --vulnerabilities
  quorate advisory import debian.zip --id CVE-2024-6387 --ecosystem Debian:12")]
pub(crate) struct Args {
    /// JSON or JSON Lines files, directories or zip archives; - for stdin
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,

    /// Also block the vulnerability that has this ID or alias, such as a CVE; may be repeated
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = NonEmptyStringValueParser::new())]
    id: Vec<String>,

    /// Import only for this OSV ecosystem or release, such as npm or Debian:12; may be repeated. The ledger remembers it for the
    /// named vulnerabilities
    #[arg(long, value_name = "NAME", value_parser = parse_ecosystem)]
    ecosystem: Vec<String>,

    /// Show what would change and which artifacts it would stop, without writing to the ledger
    #[arg(long)]
    dry_run: bool,

    /// Also show the artifacts that the other vulnerabilities of the feed affect, with their severity
    #[arg(long, requires = "dry_run")]
    vulnerabilities: bool,

    /// Lift narrowed and withdrawn advisories in a ledger that requires --retrust
    #[arg(long)]
    retrust: bool,

    #[command(flatten)]
    copy: LocalCopy,
}

/// The document `advisory_import`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    ledger: &'a str,
    dry_run: bool,
    #[serde(flatten)]
    report: &'a Report,
    #[serde(skip_serializing_if = "Option::is_none")]
    preview: Option<&'a Preview>,
}

fn parse_ecosystem(name: &str) -> Result<String, String> {
    quorate_osv::check_ecosystem(name).map(|()| name.to_owned())
}

pub(super) async fn run(session: &Session, args: &Args) -> Result<Exit, CliError> {
    for path in args.paths.iter().filter(|path| *path != "-") {
        path.metadata().map_err(CliError::io("read", path))?;
    }
    let to = args.copy.destination(session);
    let conclusion = require_right_ledger(session, to.check_records()).await?;
    let selection = Selection {
        ids: args.id.clone(),
        ecosystems: args.ecosystem.clone(),
        previews_all: args.vulnerabilities,
    };
    let options = ImportOptions { dry_run: args.dry_run, retrust: args.retrust };
    let spinner = session.output.spinner();
    let show = |progress| {
        spinner.set_message(match progress {
            Progress::Read(count) => format!("read {}", text::count(count, "record")),
            Progress::Imported { done, total } => {
                format!("compared {} of {}", text::thousands(done), advisories(total))
            }
        });
    };
    let report = quorate_osv::import(&session.notary(), &args.paths, &selection, options, show).await;
    spinner.finish_and_clear();
    let report = report?;
    let ledger = &session.ledger_name;
    let mut preview = None;
    // A feed that adds nothing needs no copy of the ledger.
    if args.vulnerabilities || !report.proposals.is_empty() {
        preview = Some(args.copy.artifacts(session).await?.preview(ledger, &report.proposals).await?);
    }
    let document = Document { ledger, dry_run: args.dry_run, report: &report, preview: preview.as_ref() };
    warn(session, args, &report);
    preview.iter().for_each(|it| impact::warn(&it.coverage, session.output));
    session.output.result("advisory_import", &document, |document| {
        summary(document)
            + &document.preview.map(|it| preview::layout(it, session.output)).unwrap_or_default()
    })?;
    preview.iter().try_for_each(|it| impact::require_complete(&it.coverage))?;
    Ok(match (report.problems.count, report.missing.len()) {
        (0, 0) => conclusion?,
        (0, _) => Exit::NotFound,
        _ => Exit::Error,
    })
}

fn warn(session: &Session, args: &Args, report: &Report) {
    let output = session.output;
    for (problems, what) in [(&report.warnings, "more warning"), (&report.problems, "more problem")] {
        problems.first.iter().take(LISTED).for_each(|problem| output.warn(&text::line(&problem.to_string())));
        if problems.count > LISTED {
            output.warn(&format!(
                "{}; -o json lists up to a thousand",
                text::count(problems.count - LISTED, what)
            ));
        }
    }
    let scope = if args.ecosystem.is_empty() { "" } else { " for the selected ecosystems" };
    for id in &report.missing {
        output.warn(&format!(
            "{} was not imported: no record{scope} has that ID or alias; check the spelling, and that this is the right feed",
            text::line(id)
        ));
    }
    for (change, advice) in [
        (
            "lift_denied",
            "your role or login cannot lift them; repeat the import with the key of a notary or an administrator",
        ),
        ("needs_retrust", "this ledger requires --retrust to lift them"),
    ] {
        if report.count(change) > 0 {
            let count = advisories(report.count(change));
            output.warn(&format!(
                "the feed has narrowed or withdrawn {count}, whose old ranges stay in force: {advice}"
            ));
        }
    }
}

fn summary(document: &Document<'_>) -> String {
    let report = document.report;
    let mut lines = Vec::new();
    let mut counts = Vec::new();
    for (change, phrase) in CHANGES {
        let count = report.count(change);
        let listed = report.changes.iter().filter(|(_, it)| it.word() == change && count <= LISTED);
        lines.extend(listed.map(|(id, _)| format!("{}: {phrase}", text::line(id))));
        counts.extend((count > 0).then(|| format!("{} {phrase}", text::thousands(count))));
    }
    let unchanged = report.unchanged();
    counts.extend((unchanged > 0).then(|| format!("{} unchanged", text::thousands(unchanged))));
    let counts = if counts.is_empty() { String::new() } else { format!(" ({})", counts.join(", ")) };
    let (subject, ledger) = (advisories(report.selected), document.ledger);
    lines.push(match (document.dry_run, report.transactions) {
        (true, _) => format!("would import {subject} into the ledger {ledger}{counts}; nothing was written"),
        (false, 0) => format!("compared {subject} with the ledger {ledger}{counts}; nothing was written"),
        (false, _) => format!("imported {subject} into the ledger {ledger}{counts}"),
    });
    if report.skipped_vulnerabilities > 0 {
        let count = plural(report.skipped_vulnerabilities, "vulnerability", "vulnerabilities");
        lines.push(format!("skipped {count}: only malware blocks by default; name a vulnerability with --id, such as --id CVE-2021-44228"));
    }
    if report.skipped_ecosystems > 0 {
        lines.push(format!(
            "skipped {} outside the selected ecosystems",
            advisories(report.skipped_ecosystems)
        ));
    }
    if report.problems.count > 0 {
        lines.push(format!(
            "the import is incomplete: the input has {}",
            text::count(report.problems.count, "problem")
        ));
    }
    lines.join("\n") + "\n"
}

fn advisories(count: usize) -> String {
    plural(count, "advisory", "advisories")
}

fn plural(count: usize, one: &str, many: &str) -> String {
    format!("{} {}", text::thousands(count), if count == 1 { one } else { many })
}

#[cfg(test)]
mod tests {
    use quorate_notary::AdvisoryChange;

    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_and_the_summary_keep_their_form() {
        let changes = vec![
            ("MAL-1".to_owned(), AdvisoryChange::Added),
            ("MAL-\x1b".to_owned(), AdvisoryChange::LiftDenied),
        ];
        let mut report =
            Report { selected: 3, changes, skipped_vulnerabilities: 2, transactions: 1, ..Report::default() };
        report.problems.extend([quorate_osv::Problem {
            source: some("a.json"),
            advisory: None,
            message: "m".into(),
        }]);
        let document = Document { ledger: "default", dry_run: false, report: &report, preview: None };
        let expected = concat!(
            r#"{"schema": 1,"kind": "advisory_import","ledger": "default","dry_run": false,"selected": "3","unchanged": "1","#,
            r#""skipped_vulnerabilities": "2","skipped_ecosystems": "0","transactions": "1","changes": [{"advisory": "MAL-1","#,
            r#""change": "added"},{"advisory": "MAL-\u001b","change": "lift_denied"}],"missing": [],"problem_count": "1","#,
            r#""problems": [{"source": "a.json","advisory": null,"message": "m"}],"warning_count": "0","warnings": []}"#
        );
        assert_eq!(compact("advisory_import", &document), expected);
        let text = summary(&document);
        assert!(
            text.contains(
                "imported 3 advisories into the ledger default (1 added, 1 not lifted, 1 unchanged)"
            ),
            "{text}"
        );
        assert!(text.contains("skipped 2 vulnerabilities") && !text.contains('\x1b'), "{text}");
    }
}
