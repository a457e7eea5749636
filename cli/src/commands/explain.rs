//! `quorate explain`: why a gate refuses or allows an artifact, and what would lift a refusal.

use std::ffi::OsString;
use std::path::PathBuf;

use quorate_gate::Gate;
use quorate_notary::rule::Profile;
use quorate_notary::{Artifact, Notary, PackageRange, Requirements};

use crate::args::{Global, hash_named};
use crate::error::{CliError, Exit};
use crate::gate::{check_settings, policy};
use crate::output::json::Checkpoint;
use crate::output::text;
use crate::session::online;

mod authors;
mod chain;
mod layout;
mod ranges;

use authors::Authors;
use chain::{Context, Document};

/// Show why a gate refuses or allows an artifact, and how to lift a refusal
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows the artifact's identities, who notarized it, its SBOMs and attestations, and every untrust that
applies to it or to one of its components: who recorded it, when and why. It then names the rules
that refuse the artifact, and the commands with which a notary or an administrator can lift them.
Advisories are shown with their ranges, also if the artifact is exempt from them. A package URL with
a version range stands for the versions in it that the ledger knows.

The command writes nothing, and exits with code 0 even if the artifact is refused. To stop a script,
use `quorate authenticate`.

  quorate explain release.tar.gz
  quorate explain registry://registry.example/app:1.0 --gate gate.toml
  quorate explain pkg:pypi/six@1.16.0")]
pub(crate) struct Args {
    /// An artifact in any form that `notarize` accepts, or a SHA-256 hash (64 hex digits)
    #[arg(value_name = "ARTIFACT")]
    artifact: OsString,

    /// Apply this gate policy (docs/gates.md) [default: require a trusted record, and refuse withdrawn components]
    #[arg(long, value_name = "FILE")]
    gate: Option<PathBuf>,

    /// Exclude files and subdirectories, as when the directory was notarized; may be repeated
    #[arg(long, value_name = "NAME")]
    exclude: Vec<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let policy = policy(global, args.gate.as_deref(), &Requirements::default())?;
    check_settings(global, &policy)?;
    online(global, async |session| {
        let enforcement = policy.enforcement(false);
        // Without a directory, the gate neither saves nor reuses results for an outage.
        let gate = Gate::new(&session.client, policy, &session.ledger_name, None);
        session.client.ledger(gate.ledger()).require_unrotated().await?;
        // `hash_named` reports an invalid range.
        let artifacts = match PackageRange::parse(&args.artifact.to_string_lossy()) {
            Ok(Some(range)) => ranges::known_versions(&session.for_ledger(gate.ledger()), &range).await?,
            _ => hash_named(&args.artifact, &args.exclude, session.output).await?,
        };
        let report = gate.check(&artifacts).await;
        if let Some(failure) = report.failure {
            return Err(failure.into());
        }
        let ledger = session.client.ledger(gate.ledger());
        let notary = Notary::new(ledger.clone()).with_max_memory(gate.policy().max_memory);
        let all = [artifacts.all(), artifacts.subjects()].concat();
        let mut lookup = notary.lookup(&all).with_signers();
        let reviews = lookup.review(&all).await?;
        let profiles = lookup.examine(&reviews).await?;
        let authors = Authors::read(&ledger, &lookup, &profiles).await?;
        drop(lookup);
        let context = Context {
            authors,
            by_hash: examine_by_hash(&notary, &profiles).await?,
            argument: &args.artifact.to_string_lossy(),
            ledger: gate.ledger(),
            enforcement,
        };
        let mut explanations = Vec::new();
        for (profile, decision) in profiles.iter().zip(&report.decisions) {
            // What an SBOM describes needs no record, and matters only if it is withdrawn.
            if !profile.review.artifact.is_sbom_subject() || !decision.refusals.is_empty() {
                explanations.push(context.explain(profile, decision));
            }
        }
        for refusal in report.decisions.iter().skip(profiles.len()).flat_map(|it| &it.refusals) {
            session.output.warn(&refusal.to_string());
        }
        let document = Document {
            ledger: gate.ledger().to_owned(),
            gate: args.gate.as_ref().map(|path| path.display().to_string()),
            allowed: report.decisions.iter().all(|decision| decision.passes(enforcement)),
            artifacts: explanations,
            checkpoint: report.checkpoint.as_deref().map(Checkpoint::of),
        };
        session.output.result("explanation", &document, layout::text)?;
        session.output.hint(&text::proof(report.checkpoint.as_deref()));
        Ok(Exit::Done)
    })
}

/// What the bare hashes of these artifacts lead to. One lookup for both would attribute a file's other digests to its hash too.
async fn examine_by_hash(notary: &Notary, profiles: &[Profile]) -> Result<Vec<Profile>, CliError> {
    let with_documents = profiles.iter().filter(|profile| !profile.documents.is_empty());
    let hashes: Vec<_> = with_documents.map(|it| Artifact::from_hash(it.review.artifact.sha256)).collect();
    Ok(notary.examine(&hashes).await?)
}
