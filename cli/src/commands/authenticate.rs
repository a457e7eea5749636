//! `quorate authenticate`: whether artifacts may be used.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_client::Hash;
use quorate_client::files::{check_room, write_atomically};
use quorate_gate::offline;
use quorate_notary::{Authentication, Finding, Kind, Outcome, Refusal, Requirements, report};
use quorate_sigstore::{Bundle, CheckedBundle};

use super::notarize::LISTED;
use crate::args::{ArtifactArgs, Global, LogArgs, in_file, parse_key_id, read_file};
use crate::error::{CliError, Exit};
use crate::gate::{BreakGlassArgs, Checks, exit, policy, with_session};
use crate::output::notary::Timed;
use crate::output::{Table, text, time};
use crate::session::{Session, online};
use crate::{attached, membership, saved_verdict};

/// The most refusals whose next step is printed. The JSON output has all of them.
const NEXT_STEPS: usize = 5;

/// Check that artifacts may be used
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Exits with code 0 only if every artifact is trusted. Otherwise, it lists the failing artifacts with
the reason and exits with code 4.

Artifacts are identified by their content, so a modified artifact is reported as unknown. Files with
identical content share one record, and the result names the file for which it was created. An
artifact fails if any of its identities is untrusted. A directory fails if it contains a special
file, or a symbolic link whose target is not also checked.

This is the default gate: an artifact also fails if a component of its SBOMs, at any depth, is
untrusted or unsupported, or if an SBOM cannot be read. The other options are a short way to write
a gate policy. `quorate explain` shows the details.

  quorate authenticate release.tar.gz --author ci
  quorate authenticate release.tar.gz --max-age 1m
  quorate authenticate release.tar.gz --gate gate.toml
  quorate authenticate release.tar.gz --bundle release.sigstore.json --bundle-signer release
  quorate authenticate dist/ --receipt-dir receipts/
  quorate authenticate release.tar.gz --save-verdict release.verdict
  quorate authenticate docker://app:1.0 --components
  quorate authenticate sbom://app.cdx.json --allow unknown
  quorate authenticate git://.@HEAD && make")]
pub(crate) struct Args {
    #[command(flatten)]
    artifacts: ArtifactArgs,

    /// Apply this gate policy (docs/gates.md), instead of requirements given as options
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["signer", "author", "signed_by", "bundle", "log", "components", "allow", "receipt_dir"]
    )]
    gate: Option<PathBuf>,

    #[command(flatten)]
    break_glass: BreakGlassArgs,

    /// Require an approval by this principal (see `quorate access list`)
    #[arg(long, value_name = "NAME")]
    author: Option<String>,

    /// Like --author. The signer that a record claims proves nothing, so it is not compared
    #[arg(long, value_name = "NAME")]
    signer: Option<String>,

    /// Require an approval that is signed by the key with this ID; may be repeated to accept any of several keys
    #[arg(long, value_name = "KEY_ID", value_delimiter = ',', value_parser = parse_key_id)]
    signed_by: Vec<Hash>,

    /// Require a signature in this Sigstore bundle instead of a record. It must be in the log or be proven by its signer's trusted
    /// root, and neither the artifact nor the signer may be untrusted. registry://IMAGE takes the bundles that are
    /// attached to an image; may be repeated
    #[arg(long, value_name = "FILE")]
    bundle: Vec<PathBuf>,

    /// Require that the bundle's signer has this registered name or identity; may be repeated [default: any registered signer]
    #[arg(long, value_name = "NAME", requires = "bundle")]
    bundle_signer: Vec<String>,

    #[command(flatten)]
    log: LogArgs,

    /// Require an SBOM and a record of each of its components, and list the components
    #[arg(long)]
    components: bool,

    /// Accept SBOM components that have this status; may be repeated
    #[arg(long, value_name = "STATUS", value_delimiter = ',')]
    allow: Vec<Allow>,

    /// Instead of exit code 4, exit with 20 if any artifact is untrusted, otherwise 21 if any is unknown, otherwise 22
    /// (unsupported)
    #[arg(long)]
    detailed_exit_codes: bool,

    /// Save a receipt for each recorded artifact in this directory, as SHA256.tlog-proof
    #[arg(long, value_name = "DIR")]
    receipt_dir: Option<PathBuf>,

    /// Save the facts and their proofs in this file, which `quorate verify --verdict` checks offline (docs/offline-verdicts.md).
    /// Requirements must be given with --gate
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["signer", "author", "signed_by", "bundle", "log", "components", "allow", "receipt_dir"]
    )]
    save_verdict: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Allow {
    Unsupported,
    Unknown,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let mut checks = Checks::new(&args.break_glass);
    if let Some(path) = &args.save_verdict {
        if checks.summary.break_glass.is_some() || global.single_ledger {
            return Err(CliError::usage(
                "--save-verdict cannot be combined with --break-glass (or QUORATE_BREAK_GLASS) or --single-ledger",
                "omit those options",
            ));
        }
        return save_verdict(global, args, path);
    }
    let requirements = Requirements {
        signer: args.signer.clone(),
        author: args.author.clone(),
        signed_by: args.signed_by.clone(),
        components: args.components,
        allow_unknown_components: args.allow.contains(&Allow::Unknown),
        allow_unsupported_components: args.allow.contains(&Allow::Unsupported),
    };
    if args.gate.is_some() || checks.summary.break_glass.is_some() {
        if !args.bundle.is_empty() || args.receipt_dir.is_some() || global.single_ledger {
            return Err(CliError::usage(
                "--break-glass (or QUORATE_BREAK_GLASS) cannot be combined with --bundle, --receipt-dir or --single-ledger",
                "omit those options",
            ));
        }
        let policy = policy(global, args.gate.as_deref(), &requirements)?;
        with_session(global, async |session| {
            checks.check(global, session, policy, &args.artifacts.hash(session.output).await?).await
        })?;
        return checks.finish(global, args.detailed_exit_codes);
    }
    online(global, async |session| {
        let watch = Stopwatch::start();
        let artifacts = args.artifacts.hash(session.output).await?;
        let notary = session.notary();
        let authentication = if args.bundle.is_empty() {
            notary.authenticate(&artifacts, &requirements).await?
        } else {
            let bundles = verify_bundles(session, args).await?;
            quorate_sigstore::authenticate(&notary, &artifacts, &requirements, &bundles, &args.bundle_signer)
                .await?
        };
        if let Some(directory) = &args.receipt_dir {
            notary.save_receipts(&authentication, directory).await?;
            membership::save_in(session, directory).await;
        }
        let receipt_dir = args.receipt_dir.as_deref();
        let report = report::Authentication::new(
            &session.ledger_name,
            &authentication,
            &artifacts,
            &requirements,
            receipt_dir,
        );
        show(session, &authentication, report, watch.elapsed())?;
        Ok(exit(authentication.outcome(), args.detailed_exit_codes))
    })
}

fn save_verdict(global: &Global, args: &Args, path: &Path) -> Result<Exit, CliError> {
    let gate = saved_verdict::policy(global, args.gate.as_deref())?;
    check_room(path)?;
    let verdict = online(global, async |session| {
        let artifacts = args.artifacts.hash(session.output).await?;
        // Without a gate, such a component needs a record. The default policy of a gate would let it pass.
        if args.gate.is_none() && artifacts.all().iter().any(|it| it.kind == Kind::Component) {
            return Err(CliError::usage(
                "a saved verdict on the components of an SBOM needs a gate policy",
                "give --gate with a policy that sets unknown_components",
            ));
        }
        let (file, verdict) = offline::save(&session.client, &gate, &session.ledger_name, &artifacts).await?;
        write_atomically(path, &file)?;
        membership::save_beside(session, path).await;
        session.output.hint(&text::line(&format!(
            "saved the verdict in {}; docs/offline-verdicts.md says what it discloses",
            path.display()
        )));
        Ok(verdict)
    })?;
    saved_verdict::show(global, &verdict, args.detailed_exit_codes)
}

async fn verify_bundles(session: &Session, args: &Args) -> Result<Vec<CheckedBundle>, CliError> {
    let registry = args.log.registry(&session.client).await?;
    let mut verified = Vec::new();
    for path in &args.bundle {
        if let Some(image) = attached::image_in(path)? {
            // Anyone who can push to the repository can attach something, so a bad attachment must not stop the good ones.
            for layer in attached::fetch(session, &image).await?.documents {
                let bundle = Bundle::from_layer(&layer.media_type, &layer.bytes, &layer.annotations);
                match async { registry.verify_bundle(&bundle?).await }.await {
                    Ok(bundle) => verified.push(bundle),
                    Err(quorate_sigstore::Error::Client(error)) => return Err(error.into()),
                    Err(error) => attached::warn_skipped(session, &image, &layer.origin, &error.to_string()),
                }
            }
            continue;
        }
        for bundle in read_file(path, |file| Bundle::parse_all(&file))? {
            match registry.verify_bundle(&bundle).await {
                // An image can also carry the signatures of parties that are not registered. They count for nothing here.
                Err(error @ quorate_sigstore::Error::SignerRefused(_)) => {
                    session.output.warn(&text::line(&format!("{}: {error}", path.display())))
                }
                Err(error @ quorate_sigstore::Error::Lost(_)) => {
                    session.output.warn(&format!("{}: {error}; sign the artifact again", path.display()))
                }
                result => verified.push(result.map_err(in_file(path))?),
            }
        }
    }
    Ok(verified)
}

fn show(
    session: &Session,
    authentication: &Authentication,
    report: report::Authentication,
    elapsed: Duration,
) -> Result<(), CliError> {
    let Authentication { findings: rows, unchecked, checkpoint, .. } = authentication;
    let refused = rows.iter().filter(|row| row.outcome != Outcome::Passed).count() + unchecked.len();
    let allowed = report.not_trusted.saturating_sub(refused);
    let document = Timed { report, seconds: time::seconds_exact(elapsed) };
    session.output.result("authentication", &document, |_| {
        let summary = summary(rows.len() + unchecked.len(), refused, allowed);
        let proof = session.output.proof(checkpoint.as_deref());
        format!("{}{summary}, in {}; {proof}\n", table(authentication), time::seconds(elapsed))
    })?;
    let mut steps = BTreeSet::new();
    let firsts = rows.iter().filter_map(|row| row.refusals.first());
    for refusal in firsts.filter(|it| steps.insert(&it.next)).take(NEXT_STEPS) {
        session.output.hint(&text::line(&format!("next, for {}: {}", refusal.artifact, refusal.next)));
    }
    if !unchecked.is_empty() {
        session.output.hint("name a link itself to check its target, or leave it out with --exclude");
    }
    Ok(())
}

fn summary(total: usize, refused: usize, allowed: usize) -> String {
    let count = text::count(total, "artifact");
    match (refused, allowed) {
        (0, 0) => format!("authenticated {count}: all trusted"),
        (0, _) => format!("authenticated {count}: {} not trusted but allowed", text::thousands(allowed)),
        (_, 0) => format!("{} of {count} NOT trusted", text::thousands(refused)),
        _ => format!(
            "{} of {count} NOT trusted, besides {} allowed",
            text::thousands(refused),
            text::thousands(allowed)
        ),
    }
}

/// The artifacts that do not pass, with each further reason in a row of its own. If there are few, the others too.
fn table(authentication: &Authentication) -> String {
    let rows = &authentication.findings;
    let mut table = Table::new(["STATUS", "NAME", "SIGNER (CLAIMED)", "WHY", "SHA-256"]);
    for Finding { artifact, assessment, component_of, outcome, refusals, .. } in rows {
        if rows.len() > LISTED && *outcome == Outcome::Passed {
            continue;
        }
        table.row([
            &assessment.verdict.word().replace('_', " "),
            &component_of
                .as_ref()
                .map_or_else(|| artifact.name.clone(), |of| format!("{} in {of}", artifact.name)),
            assessment.claimed_signer.as_deref().unwrap_or_default(),
            &assessment.reason,
            &artifact.key(),
        ]);
        for Refusal { reason, .. } in refusals.iter().skip(1).take(LISTED) {
            table.row(["", "", "", reason, ""]);
        }
        if let Some(more) = refusals.len().checked_sub(LISTED + 1).filter(|more| *more > 0) {
            table.row(["", "", "", &format!("and {}", text::count(more, "more reason")), ""]);
        }
    }
    for entry in &authentication.unchecked {
        table.row(["unchecked", &entry.path.display().to_string(), "", &entry.reason, ""]);
    }
    table.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{self, ARTIFACT, CHECKPOINT, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let report = report::Authentication {
            ledger: "default".into(),
            passed: true,
            trusted: true,
            verdict: Outcome::Passed,
            demanded_signer: None,
            demanded_author: None,
            artifacts: vec![report::Finding {
                artifact: golden::artifact(),
                reason: "r".into(),
                recorded_as: None,
                withdrawn_as: None,
                component_of: None,
                advisory: None,
                concerns: Vec::new(),
                refusals: Vec::new(),
            }],
            unchecked: Vec::new(),
            not_trusted: 0,
            verified: true,
            checkpoint: Some(golden::checkpoint()),
            warnings: Vec::new(),
        };
        let document = Timed { report, seconds: "0.213".into() };
        let artifact = ARTIFACT.trim_end_matches('}');
        let expected = format!(
            r#"{{"schema": 1,"kind": "authentication","ledger": "default","passed": true,"trusted": true,"verdict": "passed","demanded_signer": null,"demanded_author": null,"artifacts": [{artifact},"reason": "r","component_of": null,"advisory": null,"concerns": [],"refusals": []}}],"not_trusted": "0","verified": true,"checkpoint": {{{CHECKPOINT}}},"seconds": "0.213"}}"#
        );
        assert_eq!(compact("authentication", &document), expected);
    }
}
