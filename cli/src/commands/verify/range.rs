//! `quorate verify --range`: checks an exported range with a policy, offline.

use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_client::{EventStream, Micros};
use quorate_context::membership::Found;
use quorate_range::{PROVE_ROTATION, Scope, Summary, VerifyError};

use crate::args::{Global, parse_since, parse_until};
use crate::commands::export::streams;
use crate::error::{CliError, Exit};
use crate::membership::{explain, unknown_signers};
use crate::output::range::{proof_beside, refused, show};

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

    /// Require a range that is limited to exactly these streams; can be repeated. Without it, the range must have all keys
    #[arg(long = "stream", value_name = "NAME", value_parser = EventStream::new, requires = "range")]
    streams: Vec<EventStream>,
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
    let scope = Scope {
        ledger: global.ledger.is_some().then(|| global.ledger_name()).transpose()?,
        single_ledger: global.single_ledger,
        streams: streams(&args.streams)?,
    };
    let summary = verify(rows, proof, found, &scope)?;
    // Either option alone must lie within the range too.
    if let Some(difference) =
        args.since.into_iter().chain(args.until).find_map(|time| summary.shortfall(time))
    {
        let message = format!("{} is genuine, but {difference}", rows.display());
        let ends_early = args.until.is_some_and(|until| until > summary.complete_until);
        let next = match summary.is_rotation_unknown && ends_early {
            true => PROVE_ROTATION,
            false => "ask for an export of the range that you need",
        };
        return Err(CliError::unverified(message, next));
    }
    let output = global.output();
    show(output, (rows, proof), &summary, "verified", &explain(found.signers(), summary.checkpoint.note()))?;
    if args.since.is_none() || args.until.is_none() {
        output
            .hint("check that this is the range that you asked for, or require it with --since and --until");
    }
    Ok(Exit::Done)
}

fn verify(rows: &Path, proof: &Path, found: &Found, scope: &Scope) -> Result<Summary, CliError> {
    let open = |path: &Path| File::open(path).map_err(CliError::io("read", path));
    let verified = quorate_range::verify_scope(found.signers(), scope, open(rows)?, open(proof)?);
    // A pipe cannot be read a second time.
    if matches!(verified, Err(VerifyError::Policy(_))) && rows.is_file() && proof.is_file() {
        let unknown = quorate_range::unknown_signers(found.signers(), scope, open(rows)?, open(proof)?);
        if let Some(unknown) = unknown.map_err(refused(rows, proof))? {
            return Err(unknown_signers(found, proof.display(), &unknown));
        }
    }
    verified.map_err(refused(rows, proof))
}
