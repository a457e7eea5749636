//! `quorate verify --range`: checks an exported range with a policy, offline.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_client::Micros;
use quorate_context::membership::Found;
use quorate_core::name::Origin;
use quorate_range::{End, Summary, VerifyError};
use quorate_trail::names;

use crate::args::{Global, parse_since, parse_until};
use crate::error::{CliError, Exit};
use crate::membership::{explain, unknown_signers};
use crate::output::range::{Document, proof_beside};
use crate::output::time::rfc3339;

#[derive(Debug, clap::Args)]
#[group(id = "of_range", conflicts_with_all = ["receipt", "artifact", "key", "signed_by", "old_policy"])]
pub(super) struct Args {
    /// Rows of a range that `quorate export` wrote
    #[arg(long, value_name = "FILE")]
    pub(super) range: Option<PathBuf>,

    /// Proof of the range [default: FILE.proof]
    #[arg(long, value_name = "FILE", requires = "range")]
    proof: Option<PathBuf>,

    /// Require that the range is complete from this time: 2026-12-01 or 2026-12-01T09:30:00+01:00; UTC unless a time zone is given
    #[arg(long, value_name = "TIME", value_parser = parse_since, requires = "range")]
    since: Option<Micros>,

    /// Require that the range is complete up to this time; a date without a time includes that whole day
    #[arg(long, value_name = "TIME", value_parser = parse_until, requires = "range")]
    until: Option<Micros>,

    /// Require a range of the ledger alone, and not of its trail
    #[arg(long, requires = "range")]
    single_ledger: bool,
}

impl Args {
    /// The proof file, if a range is to be verified.
    pub(super) fn proof(&self) -> Option<PathBuf> {
        self.proof.clone().or_else(|| self.range.as_deref().map(proof_beside))
    }
}

pub(super) fn run(
    global: &Global,
    args: &Args,
    rows: &Path,
    proof: &Path,
    found: &Found,
) -> Result<Exit, CliError> {
    let summary = verify(rows, proof, found)?;
    let origin = Origin::parse(&summary.checkpoint.checkpoint().origin).map_err(CliError::other)?;
    let ledger = origin.ledger().as_str();
    // A later ledger's name always means that ledger alone.
    let means_trail = !args.single_ledger && names::check(ledger).is_ok();
    if means_trail && lacks_its_trail(found, &origin, &summary) {
        return Err(CliError::unverified(
            format!(
                "{} is genuine, but it is a range of the ledger {ledger} alone, so the later ledgers of the trail {ledger} are missing",
                rows.display()
            ),
            "ask for an export of the whole trail, or add --single-ledger if you need only this ledger",
        ));
    }
    if let Some(difference) =
        other_ledger(global, args, ledger, &summary)?.or_else(|| other_times(args, &summary))
    {
        let message = format!("{} is genuine, but {difference}", rows.display());
        return Err(CliError::unverified(message, "ask for an export of the range that you need"));
    }
    let output = global.output();
    output.result("range", &Document::of(rows, proof, &summary), |document| {
        document.table("verified", &summary) + &explain(found.signers(), summary.checkpoint.note())
    })?;
    if means_trail
        && summary.may_omit_later_ledgers()
        && (args.until.is_some() || summary.end == End::Cosignatures)
    {
        output.warn(&format!(
            "this proves the range of the ledger {ledger} alone, which was idle at its end; if {ledger} is a trail that was rotated, \
             later ledgers may be missing, and the policy from `quorate policy export --ledger {ledger} --trail` refuses this export"
        ));
    }
    if args.since.is_none() || args.until.is_none() {
        output
            .hint("check that this is the range that you asked for, or require it with --since and --until");
    }
    Ok(Exit::Done)
}

fn verify(rows: &Path, proof: &Path, found: &Found) -> Result<Summary, CliError> {
    let open = |path: &Path| File::open(path).map_err(CliError::io("read", path));
    let verified = quorate_range::verify_with(found.signers(), open(rows)?, open(proof)?);
    // A pipe cannot be read a second time.
    if matches!(verified, Err(VerifyError::Policy(_))) && rows.is_file() && proof.is_file() {
        let notes = quorate_range::checkpoints(open(proof)?).map_err(CliError::in_range(rows, proof))?;
        if let Some(unknown) = notes.iter().find_map(|note| found.signers().unknown(note)) {
            // An altered range is reported as such, whoever signed it.
            quorate_range::verify(found.signers().logs_only(), open(rows)?, open(proof)?)
                .map_err(CliError::in_range(rows, proof))?;
            return Err(unknown_signers(found, proof.display(), &unknown));
        }
    }
    verified.map_err(CliError::in_range(rows, proof))
}

/// Whether the range is of one ledger, although the proof or the policy shows that the ledger's trail was rotated.
///
/// The proof of one ledger cannot say that, so an exporter could offer it in place of the trail's. The auditor's policy can say it, by
/// listing the control ledger.
fn lacks_its_trail(found: &Found, origin: &Origin, summary: &Summary) -> bool {
    match &summary.trail {
        Some(trail) => trail.is_single_ledger,
        None => found.signers().logs_only().log(&names::control(origin.as_str())).is_some(),
    }
}

/// How the range is of other ledgers than the command line requires. `ledger` is that of its checkpoint.
fn other_ledger(
    global: &Global,
    args: &Args,
    ledger: &str,
    summary: &Summary,
) -> Result<Option<String>, CliError> {
    let trail = summary.trail.as_ref().filter(|trail| !trail.is_single_ledger);
    let (kind, name) = trail.map_or(("ledger", ledger), |trail| ("trail", &trail.name));
    let is_other = global.ledger.is_some() && global.ledger_name()?.as_str() != name;
    Ok((is_other || (args.single_ledger && trail.is_some()))
        .then(|| format!("it is a range of the {kind} {name}")))
}

/// How the range falls short of the times that the command line requires.
fn other_times(args: &Args, summary: &Summary) -> Option<String> {
    let (since, until) = (summary.since, summary.complete_until);
    // Either option alone must lie within the range too.
    let time = args.since.into_iter().chain(args.until).find(|time| !(since..=until).contains(time))?;
    let trail = summary.trail.as_ref();
    let (limit, own, ledger) = match time < since {
        true => ("begins at", since, trail.and_then(|trail| trail.ledgers.first())),
        false => ("is complete only until", until, trail.map(|trail| &trail.complete_until_ledger)),
    };
    let ledger = ledger.map(|ledger| format!(" in ledger {ledger}")).unwrap_or_default();
    Some(format!("it {limit} {}{ledger}, so it does not reach {}", rfc3339(own), rfc3339(time)))
}
