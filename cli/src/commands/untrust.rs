//! `quorate untrust` and `quorate unsupport`: record another status for artifacts, and show what that stops.
//!
//! If no ledger was chosen, a withdrawal may belong in another one than `default`.

use quorate_base::time::clock::Stopwatch;
use quorate_mirror::ImpactReport;
use quorate_mirror::withdrawal::{Choice, Destination, Withdrawal};
use quorate_notary::report::{Notarization, WrittenRange};
use quorate_notary::{Claim, Record, Recorded, Status};
use serde::Serialize;

use super::notarize::{LISTED, describe};
use crate::args::{ArtifactArgs, Global, RecordArgs};
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::impact::{component, coverage, release_table, short_digest, warn};
use crate::output::notary::Timed;
use crate::output::{Output, Table, text, time};
use crate::session::{Session, online};

/// `unsupport` has the same arguments.
pub(crate) const UNSUPPORT_HELP: &str = "\
Appends a record with the status unsupported. `quorate authenticate` then fails for the artifact,
until `quorate notarize --retrust` lifts the status. Artifacts are named as for `quorate untrust`,
and do not need to have been notarized. The role builder can neither record nor lift this status.

  quorate unsupport release-1.0.tar.gz --reason 'end of life'
  quorate unsupport pkg:npm/left-pad@1.1.0 --dry-run";

/// Record that artifacts must no longer be relied on
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Appends a record with the new status. The artifacts, their earlier records, their names and their
metadata are unchanged. The artifacts do not need to have been notarized.

The status applies however the artifact is identified later: as another file with the same content,
another spelling of a package URL, or another digest of an image. Deleting the record does not
restore trust; use `quorate notarize --retrust` for that. The role builder can neither record nor
lift this status.

A package URL may have a version range (docs/incidents.md), which also covers versions that are recorded
later. A range belongs to an advisory, and `quorate advisory withdraw ID` lifts it.
A package URL without a version is an error; NAME@* covers all versions.

If no ledger is chosen, and the artifacts are unknown in the ledger default, the command fails if
another ledger knows them or holds all the records. If it cannot find that out in a few seconds, it
writes to default and exits with code 1. --ledger default skips the search.

After the write, the command prints what it stops, if that takes at most a few seconds to find out.
It warns if nothing in the ledger matches. `quorate impact` prints the complete report.

  quorate untrust release.tar.gz --reason 'leaks the token'
  quorate untrust 'pkg:npm/left-pad@>=1.1.0,<1.2.0' --dry-run
  quorate untrust 'pkg:deb/debian/xz-utils@>=5.6.0,<5.6.2' --advisory CVE-2024-3094")]
pub(crate) struct Args {
    #[command(flatten)]
    artifacts: ArtifactArgs,

    #[command(flatten)]
    record: RecordArgs,

    /// Record the packages under this advisory, so that one command lifts them all and an artifact can be exempted [default for
    /// a range: an ID that is derived from it]
    #[arg(long, value_name = "ID")]
    advisory: Option<String>,

    /// Print what this would stop, and write nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    copy: LocalCopy,
}

/// The document `retraction`.
#[derive(Debug, Serialize)]
struct Retraction<'a> {
    #[serde(flatten)]
    recorded: Timed<Notarization>,
    /// `None` if it is not known.
    impact: Option<&'a ImpactReport>,
}

pub(crate) fn untrust(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| run(global, session, args, Status::Untrusted).await)
}

pub(crate) fn unsupport(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| run(global, session, args, Status::Unsupported).await)
}

async fn run(global: &Global, session: &Session, args: &Args, status: Status) -> Result<Exit, CliError> {
    let watch = Stopwatch::start();
    let artifacts = args.artifacts.hash(session.output).await?;
    let mut claim = args.record.claim();
    claim.attributes.extend(args.advisory.clone().map(|id| (Record::ADVISORY.to_owned(), id)));
    let withdrawal = Withdrawal::new(&artifacts, status, &claim)?;
    if args.advisory.is_some() && withdrawal.has_records() {
        session.output.warn(
            "--advisory applies only to package URLs; the other artifacts get a record that `quorate notarize --retrust` lifts",
        );
    }
    let has_metadata =
        claim.attributes.iter().any(|(name, _)| ![Record::REASON, Record::ADVISORY].contains(&name.as_str()));
    if !withdrawal.has_records() && (has_metadata || global.has_flag("signer")) {
        return Err(CliError::usage(
            "--attr and --signer would have no effect, because an advisory stores only a reason",
            "put that information in --reason",
        ));
    }
    let notary = session.notary();
    let write = async {
        match status {
            Status::Untrusted => notary.untrust(&artifacts, &claim).await,
            _ => notary.unsupport(&artifacts, &claim).await,
        }
    };
    carry_out(
        session,
        Request { withdrawal, claim: &claim, dry_run: args.dry_run, copy: &args.copy, watch },
        write,
    )
    .await
}

/// A withdrawal, as a command has asked for it.
pub(super) struct Request<'a> {
    pub(super) withdrawal: Withdrawal,
    pub(super) claim: &'a Claim,
    pub(super) dry_run: bool,
    pub(super) copy: &'a LocalCopy,
    pub(super) watch: Stopwatch,
}

/// Checks the ledger, runs `write` unless it is a dry run, and shows what it stops.
pub(super) async fn carry_out(
    session: &Session,
    Request { withdrawal, claim, dry_run, copy, watch }: Request<'_>,
    write: impl Future<Output = Result<Recorded, quorate_notary::Error>>,
) -> Result<Exit, CliError> {
    let to = copy.destination(session);
    let conclusion = require_right_ledger(session, withdrawal.check_ledger(&to)).await?;
    if dry_run {
        let report = withdrawal.before_write(&to, copy.artifacts(session).await?).await?;
        session
            .output
            .result("impact", &report, |report| stops(report, "would stop", usize::MAX, session.output))?;
        warn(&report, session.output);
        session.output.hint("nothing was written; to record it, leave out --dry-run");
        return conclusion;
    }
    let recorded = write.await?;
    let elapsed = watch.elapsed();
    let report = Notarization::new(&session.ledger_name, &recorded, claim, None);
    // People see at once that the write has succeeded, whereas a document has to wait for all of its fields.
    if !session.output.is_document() {
        session.output.text(&(describe(&recorded, elapsed, session.output) + &advisories(&report.ranges)))?;
    }
    let impact = after_write(session, withdrawal, &to).await;
    if session.output.is_document() {
        let recorded = Timed { report, seconds: time::seconds_exact(elapsed) };
        session
            .output
            .result("retraction", &Retraction { recorded, impact: impact.as_ref() }, |_| String::new())?;
    } else if let Some(document) = &impact {
        // The write has succeeded, so a reader that has left since is no failure.
        session.output.text(&stops(document, "stops", LISTED, session.output)).ok();
    }
    impact.iter().for_each(|report| warn(report, session.output));
    conclusion
}

/// The write has succeeded, so a failure to find out what it stops is only a warning.
async fn after_write(session: &Session, withdrawal: Withdrawal, to: &Destination) -> Option<ImpactReport> {
    let problem = match withdrawal.after_write(to).await {
        Ok(Some(report)) => return Some(report),
        Ok(None) => "that takes longer without a current local copy".to_owned(),
        Err(error) => CliError::from(error).full_message(),
    };
    let ledger = &session.ledger_name;
    session.output.warn(&format!(
        "the status is recorded in the ledger {ledger}, but what it stops is not listed: {}; run `quorate impact --ledger {ledger}`",
        text::line(&problem)
    ));
    None
}

/// One line for each advisory.
fn advisories(ranges: &[WrittenRange]) -> String {
    let line = |ranges: &[WrittenRange]| {
        let WrittenRange { advisory, range, lift } = &ranges[0];
        let covered = if ranges.len() == 1 { text::line(range) } else { text::count(ranges.len(), "range") };
        format!("the advisory {advisory} covers {covered}; `{lift}` lifts it\n")
    };
    ranges.chunk_by(|one, next| one.advisory == next.advisory).map(line).collect()
}

fn stops(document: &ImpactReport, verb: &str, limit: usize, output: Output) -> String {
    let artifacts = &document.impact.artifacts;
    // An artifact that is exempt from this withdrawal can be refused for another reason.
    let stopped: Vec<_> = artifacts.iter().filter(|it| it.findings.iter().any(|it| it.stopped)).collect();
    let mut table = Table::new(["ARTIFACT", "DIGEST", "COMPONENT"]);
    for artifact in stopped.iter().take(limit) {
        let mut components: Vec<_> =
            artifact.findings.iter().filter(|it| it.stopped).map(component).collect();
        components.sort();
        components.dedup();
        for component in components.iter().take(limit) {
            table.row([artifact.name.as_deref().unwrap_or("-"), short_digest(artifact), component]);
        }
    }
    let exempt = match artifacts.len() - stopped.len() {
        0 => String::new(),
        exempt => format!(", besides {} with an exception", text::thousands(exempt)),
    };
    let more = if stopped.len() > limit { "; `quorate impact` lists all of them" } else { "" };
    let (count, ledger) = (text::count(stopped.len(), "artifact"), &document.ledger);
    format!(
        "in the ledger {ledger}, this {verb} {count}{exempt}{more}\n{table}{}{}\n",
        release_table(&document.impact.releases[..limit.min(document.impact.releases.len())]),
        coverage(document, output)
    )
}

/// Fails if `check` finds a likelier ledger. Otherwise, the inner result is that of the command once it has succeeded: after a search
/// that did not finish, the command writes first, and then fails.
pub(crate) async fn require_right_ledger(
    session: &Session,
    check: impl Future<Output = Choice>,
) -> Result<Result<Exit, CliError>, CliError> {
    let choice = if session.is_ledger_chosen { Choice::Sound } else { check.await };
    let (finding, ledger) = match choice {
        Choice::Sound => return Ok(Ok(Exit::Done)),
        Choice::Unchecked => {
            return Ok(Err(CliError::failed(
                "the command was carried out in the ledger default, but no ledger was chosen, and the search for a likelier one \
                 did not finish",
                "if your gates use another ledger, repeat the command with --ledger NAME; --ledger default skips the search",
            )));
        }
        Choice::RecordsIn(ledger) => (
            format!("the ledger default has no records of artifacts, whereas the ledger {ledger} has"),
            ledger,
        ),
        Choice::MatchIn(ledger) => {
            (format!("the ledger {ledger} has a match that the ledger default lacks"), ledger)
        }
    };
    Err(CliError::usage(
        format!("nothing was written, because no ledger was chosen and {finding}"),
        format!(
            "repeat the command with --ledger {ledger}, or with --ledger default if your gates use that one; a context remembers \
             its ledger (`quorate context add --ledger`)"
        ),
    ))
}
