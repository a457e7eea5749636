//! `quorate verify --verdict`: evaluates a saved verdict again, without a cluster.

use std::ffi::OsStr;
use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_context::policy_files;
use quorate_gate::offline::{self, Expectation};

use crate::args::{Global, hash_named};
use crate::error::{CliError, Exit};
use crate::membership::MembershipArgs;
use crate::process::block_on;
use crate::saved_verdict::{policy, show};

#[derive(Debug, clap::Args)]
#[group(id = "of_verdict", conflicts_with_all = ["receipt", "range", "key", "signed_by", "old_policy"])]
pub(super) struct Args {
    /// Verdict that `quorate authenticate --save-verdict` wrote; needs --max-age or --any-age
    #[arg(long, value_name = "FILE", requires = "artifact")]
    pub(super) verdict: Option<PathBuf>,

    /// Gate policy under which the verdict must have been saved [default: the default policy]
    #[arg(long, value_name = "FILE", requires = "verdict", conflicts_with = "status")]
    gate: Option<PathBuf>,

    /// Accept a verdict of any age, although the artifact may have been untrusted since
    #[arg(long, requires = "verdict", conflicts_with = "status")]
    any_age: bool,
}

pub(super) fn run(
    global: &Global,
    args: &Args,
    membership: &MembershipArgs,
    artifact: &OsStr,
) -> Result<Exit, CliError> {
    // The flag takes precedence over QUORATE_MAX_AGE, as every flag does over a variable.
    let max_age = global.max_age.filter(|_| !args.any_age || global.has_flag("max-age"));
    if max_age.is_some() == args.any_age {
        return Err(CliError::usage(
            "a saved verdict does not show later untrusts, so it needs either --max-age or --any-age",
            "give --max-age 24h, for example, before you use the artifact; --any-age is for an audit of the past",
        ));
    }
    let path = args.verdict.as_deref().unwrap_or(Path::new(""));
    let policy_paths = global.settings()?.policy;
    let trust = policy_files::load(&policy_paths)?;
    let beside: Vec<&Path> = policy_paths.iter().map(PathBuf::as_path).chain([path]).collect();
    let found = membership.find(&trust, &beside)?;
    let (gate, ledger) = (policy(global, args.gate.as_deref())?, global.ledger_name()?);
    let expected = Expectation {
        trust: &trust,
        signers: found.signers(),
        gate: &gate,
        default_ledger: ledger.as_str(),
        max_age,
    };
    let file = File::open(path).map_err(CliError::io("read", path))?;
    let verdict = block_on(async {
        let artifacts = hash_named(artifact, &[], global.output()).await?;
        Ok(offline::verify(file, expected, &artifacts).await?)
    })?;
    show(global, &verdict, false)
}
