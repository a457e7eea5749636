//! `quorate trail`: creates, rotates, archives and verifies a sequence of ledgers that has one name.

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use quorate_admin::backup::Archives;
use quorate_admin::trail::{
    self, Archiving, Created, Dropped, Granted, Listed, Maintained, NotaryRecords, Overview, Period, Problem,
    Rotation, Schedule, Step, Tenure, TrailError, Verification, VerifiedLedger,
};
use quorate_archive_s3::Location;
use quorate_client::Micros;
use serde::Serialize;

use crate::args::{Global, IdentityArgs, IfNotExists, RecipientArgs, parse_duration, parse_since};
use crate::commands::erase;
use crate::error::{CliError, Exit};
use crate::output::{Table, text, time};
use crate::session::{Session, online, with_archives};

/// Keep events under one name, in ledgers that are rotated and archived on a schedule
#[derive(Debug, Subcommand)]
#[command(after_help = "\
A trail is one name for a sequence of ledgers. append, events, sql, mirror, export, erase and the
gateway take that name as --ledger, and follow every rotation. See docs/trails.md.

  quorate trail create audit
  quorate trail rotate audit
  quorate trail maintain audit --every month --keep 90d --archive-to /archive
  quorate trail show audit
  quorate trail verify audit")]
pub(crate) enum Command {
    /// Make a new or existing ledger the start of a trail (requires the administrator role)
    #[command(after_help = "\
Creates the ledger NAME and the control ledger NAME.trail where they are missing, and extends the
roles and the signature requirement of NAME to the later ledgers, NAME.trail.000002 and so on. The
command lists what it changed, and can be repeated with or without --if-not-exists. It completes
a trail that lacks any of this.")]
    Create {
        #[command(flatten)]
        trail: Name,
        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// Freeze the current ledger and continue in the next one (requires the administrator role)
    #[command(after_help = "\
Writers move to the next ledger by themselves. A rotation cannot be undone. If the command is
interrupted, run it again: it then completes that rotation, and does not start another.")]
    Rotate(RotateArgs),
    /// List the ledgers of a trail with their periods and archives
    Show(Name),
    /// Rotate, archive and drop whatever is due; run it from a timer (requires the administrator role)
    #[command(after_help = "\
Completes an interrupted rotation, and rotates the current ledger if its period has ended. Then it
archives and drops each ledger that was rotated longer ago than --keep or that has erasures, and
removes erased values from archives. A drop cannot be undone, and the archive becomes the only copy.

The command can be killed at any point, or run twice at once. If one step fails, the others are still
carried out, and the exit code is not 0.

  quorate trail maintain audit --every month
  quorate trail maintain audit --every month --keep 90d --archive-to s3://archives/audit --dry-run")]
    Maintain(MaintainArgs),
    /// Verify that no ledger of a trail is missing or altered
    #[command(after_help = "\
Takes the list of ledgers from _system, recomputes every archive, and checks that each ledger commits
to the final checkpoint of its predecessor. The exit code is 10 if a ledger is missing or altered, and
1 if one could not be verified.

  quorate trail verify audit
  quorate trail verify audit --since 2557d --identity archive.key")]
    Verify(VerifyArgs),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Name {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        // Creating a trail can always be repeated, and says if it changed nothing.
        Command::Create { trail: Name { name }, if_not_exists: _ } => {
            online(global, async |session| create(session, name).await)
        }
        Command::Rotate(args) => online(global, async |session| rotate(session, args).await),
        Command::Maintain(args) => maintain(global, args),
        Command::Verify(args) => verify(global, args),
        Command::Show(Name { name }) => online(global, async |session| show(session, name).await),
    }
}

async fn create(session: &Session, name: &str) -> Result<Exit, CliError> {
    let created = Box::pin(trail::create(&session.client, name)).await?;
    session.output.result("trail_creation", &created, creation_table)?;
    session.output.hint(&format!(
        "write to it with --ledger {name}, and run `quorate trail maintain {name} --every month` from a timer"
    ));
    Ok(Exit::Done)
}

fn creation_table(created: &Created) -> String {
    if !created.changed {
        return format!("nothing was changed: the trail {} is already set up\n", created.trail);
    }
    let ledgers = created.created_ledgers.iter().map(|ledger| format!("created ledger {ledger}\n"));
    let signed = created.signed_ledgers.iter().map(|ledgers| format!("required signatures on {ledgers}\n"));
    let grants = created.grants.iter().map(|Granted { principal, role, ledger, prefix }| {
        let keys = if prefix.is_empty() {
            String::new()
        } else {
            format!(", for keys under {}", text::line(prefix))
        };
        format!("granted {principal} the role {role} on {ledger}{keys}\n")
    });
    ledgers.chain(signed).chain(grants).collect()
}

#[derive(Debug, clap::Args)]
pub(crate) struct RotateArgs {
    /// Name of the trail
    #[arg(value_name = "NAME")]
    name: String,
    /// Rotate even if the current ledger holds records of the notary, which then stay behind in the frozen ledger
    #[arg(long)]
    ignore_notary_records: bool,
}

async fn rotate(session: &Session, args: &RotateArgs) -> Result<Exit, CliError> {
    let mut trail = Box::pin(trail::open(&session.client, &args.name)).await?;
    let records = if args.ignore_notary_records { NotaryRecords::Ignore } else { NotaryRecords::Refuse };
    let rotation = Box::pin(trail::rotate(&mut trail, records)).await?;
    session.output.result("trail_rotation", &rotation, lines)
}

/// The lines of a dry run.
fn planned(rotation: &Rotation) -> String {
    let refrozen =
        rotation.refrozen.iter().map(|ledger| format!("would freeze {ledger} again, which is thawed\n"));
    let completed = rotation
        .completed
        .iter()
        .map(|ledger| format!("would complete the interrupted rotation of {ledger}\n"));
    refrozen
        .chain(completed)
        .chain(rotation.rotated.iter().map(|ledger| format!("would rotate {ledger}\n")))
        .collect()
}

fn lines(rotation: &Rotation) -> String {
    let Rotation { trail, current, .. } = rotation;
    let refrozen = rotation.refrozen.iter().map(|ledger| {
            format!("froze {ledger} again, which had been thawed; `quorate trail verify {trail}` shows whether it grew\n")
        });
    let completed =
        rotation.completed.iter().map(|ledger| format!("completed the interrupted rotation of {ledger}\n"));
    let rotated =
        rotation.rotated.iter().map(|ledger| format!("rotated {ledger}; writes now go to {current}\n"));
    refrozen.chain(completed).chain(rotated).collect()
}

async fn show(session: &Session, name: &str) -> Result<Exit, CliError> {
    let trail = Box::pin(trail::open(&session.client, name)).await?;
    session.output.result("trail", &trail::show(&trail).await?, ledger_table)
}

fn ledger_table(overview: &Overview) -> String {
    let mut table = Table::new(["LEDGER", "UNTIL", "SIZE", "STATE", "ARCHIVE"]);
    for Listed { tenure, size, state, archive } in &overview.ledgers {
        let until = tenure.until.map(time::rfc3339).unwrap_or_default();
        let size = size.map(|size| size.to_string()).unwrap_or_default();
        table.row([&tenure.name, &until, &size, state, &text::line(archive.as_deref().unwrap_or_default())]);
    }
    table.to_string()
}

#[derive(Debug, clap::Args)]
pub(crate) struct MaintainArgs {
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
struct Maintenance {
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

fn maintain(global: &Global, args: &MaintainArgs) -> Result<Exit, CliError> {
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
        let document = Maintenance { done, failures };
        session.output.result("trail_maintenance", &document, maintenance_table)?;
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

impl MaintainArgs {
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

fn maintenance_table(Maintenance { done, failures }: &Maintenance) -> String {
    let mut lines = if done.dry_run { planned(&done.rotation) } else { lines(&done.rotation) };
    let verb = if done.dry_run { "would archive and drop" } else { "archived and dropped" };
    for Dropped { ledger, archive } in &done.dropped {
        lines.push_str(&format!("{verb} {ledger}: {}\n", text::line(archive)));
    }
    if done.busy {
        lines.push_str("nothing was archived, because another run is archiving this trail\n");
    }
    lines.extend(done.archives.as_ref().map(erase::archive_lines));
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

#[derive(Debug, clap::Args)]
pub(crate) struct VerifyArgs {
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

fn verify(global: &Global, args: &VerifyArgs) -> Result<Exit, CliError> {
    let access = args.identities.archives(args.archive.as_ref())?;
    online(global, async |session| {
        let trail = Box::pin(trail::open(&session.client, &args.name)).await?;
        let spinner = session.output.spinner();
        let announce = |ledger: &str| spinner.set_message(format!("verifying {ledger}"));
        let verification = Box::pin(trail::verify(&trail, args.since, &access, announce)).await;
        spinner.finish_and_clear();
        let verification = verification?;
        let problems = || verification.ledgers.iter().flat_map(|ledger| &ledger.problems);
        session.output.result("trail_verification", &verification, verification_table)?;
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

fn verification_table(Verification { trail, verified, skipped, ledgers }: &Verification) -> String {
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
