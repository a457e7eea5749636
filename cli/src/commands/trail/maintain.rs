//! `quorate trail maintain`.

use std::path::PathBuf;
use std::time::Duration;

use quorate_admin::backup::Archives;
use quorate_admin::trail::{self, Archiving, Dropped, Maintained, Period, Schedule, Step, TrailError};
use quorate_archive_s3::Location;
use quorate_client::Micros;
use serde::Serialize;

use super::rotate;
use crate::args::{Global, IdentityArgs, RecipientArgs, parse_duration, parse_since};
use crate::commands::erase::archives;
use crate::error::{CliError, Exit};
use crate::output::{text, time};
use crate::session::with_archives;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
    /// Rotate once per day, week, month, quarter or year in UTC, or after a duration such as 12h
    #[arg(long, value_name = "PERIOD")]
    every: Period,
    /// Archive and drop each ledger this long after its rotation, such as 90d [default: only ledgers that have erasures]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "archive_to")]
    keep: Option<Duration>,
    /// Directory or s3://BUCKET/PREFIX under which the archives are stored
    #[arg(long, value_name = "LOCATION")]
    archive_to: Option<Location>,
    /// Directory in which an archive for an object store is prepared; needs room for about twice a ledger
    #[arg(long, value_name = "DIR", default_value = ".")]
    work_dir: PathBuf,
    /// Remove erased values from the archives under this location, if they have moved since they were recorded
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,
    /// Ignore erasures in the ledgers that were rotated before this time, such as 2557d, because their archives were deleted
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,
    #[command(flatten)]
    recipients: RecipientArgs,
    #[command(flatten)]
    identities: IdentityArgs,
    /// Show what is due, but change nothing
    #[arg(long)]
    dry_run: bool,
}

/// The document `trail_maintenance`.
#[derive(Serialize)]
struct Document {
    #[serde(flatten)]
    done: Maintained,
    failures: Vec<Failure>,
}

#[derive(Debug, Serialize)]
struct Failure {
    step: &'static str,
    ledger: Option<String>,
    error: String,
    next: Option<String>,
    #[serde(skip)]
    exit: Exit,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let schedule = args.schedule()?;
    with_archives(global, schedule.access.clone(), async |session| {
        let mut trail = Box::pin(trail::open(&session.client, &args.name)).await?;
        let announce = |ledger: &str| {
            session.output.hint(&format!(
                "archiving {ledger}; its drop waits until its last write can no longer be retried"
            ));
        };
        let mut done = Box::pin(trail::maintain(&mut trail, &schedule, announce)).await?;
        let has_erased_values = done.archives.as_ref().is_some_and(|erasures| !erasures.is_complete());
        let failures = done.failures.drain(..).map(|(step, error)| Failure::of(step, error)).collect();
        let document = Document { done, failures };
        session.output.result("trail_maintenance", &document, table)?;
        if has_erased_values && args.archive_to.is_none() {
            session.output.hint(
                "erased values leave the nodes when their ledger is dropped, which requires --archive-to",
            );
        }
        // A failed verification must not be hidden by a lesser failure.
        let exits = document.failures.iter().map(|failure| failure.exit);
        Ok(exits
            .chain(has_erased_values.then_some(Exit::Error))
            .max_by_key(|exit| exit.code())
            .unwrap_or(Exit::Done))
    })
}

impl Args {
    fn schedule(&self) -> Result<Schedule, CliError> {
        let recipients = self.recipients.read()?;
        if recipients.is_some() != self.identities.is_given() {
            return Err(CliError::usage(
                "encrypted archives need both --recipient and --identity",
                "give both: an archive is read back before its ledger is dropped, and encrypted again after an erasure",
            ));
        }
        let archiving = |to| Archiving { to, keep: self.keep, work_dir: self.work_dir.clone() };
        Ok(Schedule {
            every: self.every,
            archiving: self.archive_to.clone().map(archiving),
            access: Archives { recipients, ..self.identities.archives(self.archive.as_ref())? },
            since: self.since,
            dry_run: self.dry_run,
        })
    }
}

impl Failure {
    fn of(step: Step, error: TrailError) -> Self {
        let (step, ledger) = match step {
            Step::Rotate(ledger) => ("rotate", Some(ledger)),
            Step::Archive(ledger) => ("archive", Some(ledger)),
            Step::Erase => ("erase", None),
        };
        let error = CliError::from(error);
        let (exit, next) = error.exit();
        // The command line was valid, whatever `ledger archive` would make of the same error.
        let exit = if exit == Exit::Usage { Exit::Error } else { exit };
        Self { step, ledger, error: error.full_message(), next, exit }
    }
}

fn table(Document { done, failures }: &Document) -> String {
    let mut lines =
        if done.dry_run { rotate::planned(&done.rotation) } else { rotate::lines(&done.rotation) };
    let verb = if done.dry_run { "would archive and drop" } else { "archived and dropped" };
    for Dropped { ledger, archive } in &done.dropped {
        lines.push_str(&format!("{verb} {ledger}: {}\n", text::line(archive)));
    }
    if done.busy {
        lines.push_str("nothing was archived, because another run is archiving this trail\n");
    }
    lines.extend(done.archives.as_ref().map(archives::lines));
    for Failure { step, ledger, error, next, .. } in failures {
        let object = ledger.as_deref().unwrap_or("values in archives");
        lines.push_str(&format!("failed to {step} {object}: {}\n", text::line(error)));
        lines.extend(next.iter().map(|next| format!("  {}\n", text::line(next))));
    }
    if lines.is_empty() {
        let what = if done.dry_run { "nothing to rotate or archive" } else { "nothing to do" };
        return format!("{what}; the next rotation is due at {}\n", time::rfc3339(done.next_rotation));
    }
    lines
}
