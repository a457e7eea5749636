//! `quorate trail verify`.

use std::collections::HashSet;

use quorate_admin::retention::ArchiveAccess;
use quorate_admin::trail::{self, Problem, VerifiedLedger};
use quorate_archive_s3::Location;
use quorate_client::Micros;
use quorate_trail::Member;
use serde::Serialize;

use crate::args::{Global, IdentityArgs, parse_since};
use crate::error::{CliError, Exit};
use crate::output::{text, time};
use crate::session::online;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
    /// Skip the ledgers that were rotated before this time, such as 2020-01-01 or 2557d, because their archives were deleted
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,
    /// Verify the archives under this directory or s3://BUCKET/PREFIX instead of those at the recorded locations
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,
    #[command(flatten)]
    identities: IdentityArgs,
}

/// The document `trail_verification`.
#[derive(Debug, Serialize)]
struct Document {
    trail: String,
    verified: bool,
    /// The ledgers that have expired, or that `--since` excludes.
    skipped: Vec<String>,
    ledgers: Vec<Ledger>,
}

#[derive(Debug, Serialize)]
struct Ledger {
    name: String,
    since: Option<String>,
    until: Option<String>,
    size: String,
    archive: Option<String>,
    pending_erasures: String,
    problems: Vec<Finding>,
}

#[derive(Debug, Serialize)]
struct Finding {
    kind: &'static str,
    message: String,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let access = ArchiveAccess {
        identities: args.identities.read()?,
        recipients: None,
        moved_to: args.archive.clone(),
    };
    online(global, async |session| {
        let trail = Box::pin(trail::open(&session.client, &args.name)).await?;
        let spinner = session.output.spinner();
        let announce = |ledger: &str| spinner.set_message(format!("verifying {ledger}"));
        let results = Box::pin(trail::verify(&trail, args.since, &access, announce)).await;
        spinner.finish_and_clear();
        let results = results?;
        let problems = || results.iter().flat_map(|ledger| &ledger.problems);
        let names: HashSet<_> = results.iter().map(|result| result.name.as_str()).collect();
        let (examined, skipped): (Vec<_>, Vec<_>) =
            trail.members().iter().partition(|member| names.contains(member.ledger.name()));
        let document = Document {
            trail: args.name.clone(),
            verified: problems().next().is_none(),
            skipped: skipped.iter().map(|member| member.ledger.name().to_owned()).collect(),
            ledgers: examined
                .iter()
                .zip(&results)
                .map(|(member, result)| Ledger::of(member, result))
                .collect(),
        };
        session.output.result("trail_verification", &document, table)?;
        for VerifiedLedger { name, pending_erasures, .. } in
            results.iter().filter(|it| it.pending_erasures > 0)
        {
            session.output.warn(&format!(
                "{name} still holds erased values ({pending_erasures}); `quorate trail maintain` with --archive-to removes them"
            ));
        }
        if problems().any(|problem| matches!(problem, Problem::Missing(_) | Problem::Unreadable(_))) {
            session.output.hint(
                "--archive finds archives that have moved, --identity decrypts them, and --since skips those that were deleted on purpose",
            );
        }
        Ok(match document.verified {
            true => Exit::Done,
            false if problems().any(Problem::is_damage) => Exit::Unverified,
            false => Exit::Error,
        })
    })
}

impl Ledger {
    fn of(member: &Member, result: &VerifiedLedger) -> Self {
        let finding = |problem: &Problem| Finding { kind: kind(problem), message: problem.to_string() };
        Self {
            name: result.name.clone(),
            since: member.since.map(time::rfc3339),
            until: member.rotation.as_ref().map(|rotation| time::rfc3339(rotation.time)),
            size: result.size.to_string(),
            archive: result.archive.clone(),
            pending_erasures: result.pending_erasures.to_string(),
            problems: result.problems.iter().map(finding).collect(),
        }
    }
}

const fn kind(problem: &Problem) -> &'static str {
    match problem {
        Problem::Missing(_) => "missing",
        Problem::Altered(_) => "altered",
        Problem::Grown => "grown",
        Problem::Unlinked(_) => "unlinked",
        Problem::Thawed => "thawed",
        Problem::Interrupted => "interrupted",
        _ => "unreadable",
    }
}

fn table(Document { trail, verified, skipped, ledgers }: &Document) -> String {
    let mut lines = String::new();
    for Ledger { name, since, until, problems, .. } in ledgers {
        let period =
            format!("{} to {}", since.as_deref().unwrap_or("the start"), until.as_deref().unwrap_or("now"));
        lines.extend(
            problems.iter().map(|problem| format!("{name} ({period}): {}\n", text::line(&problem.message))),
        );
    }
    let count = ledgers.len();
    lines.push_str(&if *verified {
        let archives = ledgers.iter().filter(|ledger| ledger.archive.is_some()).count();
        format!("verified: no ledger of the trail {trail} is missing or altered ({} on the nodes, {archives} archived)\n", count - archives)
    } else {
        let failed = ledgers.iter().filter(|ledger| !ledger.problems.is_empty()).count();
        format!("not verified: {failed} of {count} ledgers of the trail {trail}\n")
    });
    lines.extend(skipped.last().map(|last| {
        format!(
            "skipped as expired or before --since: {} of its ledgers, the last being {last}\n",
            skipped.len()
        )
    }));
    lines
}
