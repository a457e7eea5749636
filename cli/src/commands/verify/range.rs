//! `quorate verify --range`: checks an exported range with a policy, offline.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_client::Micros;
use quorate_context::membership::Found;
use quorate_core::name::Origin;
use quorate_range::{Summary, VerifyError};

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
    if let Some(difference) = difference(global, args, &summary)? {
        let message = format!("{} is genuine, but {difference}", rows.display());
        return Err(CliError::unverified(message, "ask for an export of the range that you need"));
    }
    let output = global.output();
    output.result("range", &Document::of(rows, proof, &summary), |document| {
        document.table("verified", &summary) + &explain(found.signers(), summary.checkpoint.note())
    })?;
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

/// How the range falls short of the one that the command line requires.
fn difference(global: &Global, args: &Args, summary: &Summary) -> Result<Option<String>, CliError> {
    let origin = Origin::parse(&summary.checkpoint.checkpoint().origin).map_err(CliError::other)?;
    if global.ledger.is_some() && *origin.ledger() != global.ledger_name()? {
        return Ok(Some(format!("it is a range of the ledger {}", origin.ledger())));
    }
    let (since, until) = (summary.since, summary.complete_until);
    // Either option alone must lie within the range too.
    let mut required = args.since.into_iter().chain(args.until);
    Ok(required.find(|time| !(since..=until).contains(time)).map(|time| {
        let (limit, own) =
            if time < since { ("begins at", since) } else { ("is complete only until", until) };
        format!("it {limit} {}, so it does not reach {}", rfc3339(own), rfc3339(time))
    }))
}
