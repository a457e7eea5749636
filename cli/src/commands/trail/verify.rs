//! `quorate trail verify`.

use quorate_admin::trail::{self, Problem, Tenure, Verification, VerifiedLedger};
use quorate_archive_s3::Location;
use quorate_client::Micros;

use crate::args::{Global, IdentityArgs, parse_since};
use crate::error::{CliError, Exit};
use crate::output::{text, time};
use crate::session::online;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let access = args.identities.archives(args.archive.as_ref())?;
    online(global, async |session| {
        let trail = Box::pin(trail::open(&session.client, &args.name)).await?;
        let spinner = session.output.spinner();
        let announce = |ledger: &str| spinner.set_message(format!("verifying {ledger}"));
        let verification = Box::pin(trail::verify(&trail, args.since, &access, announce)).await;
        spinner.finish_and_clear();
        let verification = verification?;
        let problems = || verification.ledgers.iter().flat_map(|ledger| &ledger.problems);
        session.output.result("trail_verification", &verification, table)?;
        for VerifiedLedger { tenure: Tenure { name, .. }, pending_erasures, .. } in
            verification.ledgers.iter().filter(|it| it.pending_erasures > 0)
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
        Ok(match verification.verified {
            true => Exit::Done,
            false if problems().any(Problem::is_damage) => Exit::Unverified,
            false => Exit::Error,
        })
    })
}

fn table(Verification { trail, verified, skipped, ledgers }: &Verification) -> String {
    let mut lines = String::new();
    for VerifiedLedger { tenure: Tenure { name, since, until }, problems, .. } in ledgers {
        let since = since.map_or_else(|| "the start".to_owned(), time::rfc3339);
        let until = until.map_or_else(|| "now".to_owned(), time::rfc3339);
        for problem in problems {
            lines.push_str(&format!("{name} ({since} to {until}): {}\n", text::line(&problem.to_string())));
        }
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
