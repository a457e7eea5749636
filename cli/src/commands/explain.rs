//! `quorate explain`: why a gate refuses or allows an artifact, and what would lift a refusal.
//!
//! A version range is expanded to the versions that the ledger knows, because a verdict is always about one version.

mod layout;

use std::ffi::OsString;
use std::path::PathBuf;

use quorate_gate::Gate;
use quorate_notary::{Artifacts, PackageRange, Requirements, Source};

use crate::args::{Global, hash_named};
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::gate::{check_settings, policy};
use crate::output::text;
use crate::session::{Session, online};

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
        // Without a directory, the gate neither saves nor reuses results for an outage.
        let gate = Gate::new(&session.client, policy, &session.ledger_name, None);
        session.client.ledger(gate.ledger()).require_unrotated().await?;
        // `hash_named` reports an invalid range.
        let artifacts = match PackageRange::parse(&args.artifact.to_string_lossy()) {
            Ok(Some(range)) => known_versions(&session.for_ledger(gate.ledger()), &range).await?,
            _ => hash_named(&args.artifact, &args.exclude, session.output).await?,
        };
        let mut explanation = gate.explain(&artifacts, &args.artifact.to_string_lossy()).await?;
        explanation.gate = args.gate.as_ref().map(|path| path.display().to_string());
        explanation.unexplained.iter().for_each(|refusal| session.output.warn(&refusal.to_string()));
        session.output.result("explanation", &explanation, layout::text)?;
        session.output.hint_proof(explanation.certified.as_deref());
        Ok(Exit::Done)
    })
}

const MAX_VERSIONS: usize = 20;

/// The versions in the range that are notarized or listed in an SBOM.
async fn known_versions(session: &Session, range: &PackageRange) -> Result<Artifacts, CliError> {
    let mut packages =
        LocalCopy::default().artifacts(session).await?.similar(&[range.package().name()]).await?;
    packages.retain(|package| range.coverage(package).is_covered());
    if packages.is_empty() {
        let package = text::shell_word(&range.package().to_string());
        return Err(CliError::not_found(
            format!(
                "no version in {range} is notarized or listed in an SBOM of the ledger {}",
                session.ledger_name
            ),
            format!(
                "explain one version, or list the package's advisories with `quorate advisory list {package}`"
            ),
        ));
    }
    if packages.len() > MAX_VERSIONS {
        let total = text::count(packages.len(), "version");
        session.output.warn(&format!(
            "only {MAX_VERSIONS} of {total} are explained; `quorate impact` covers all of them"
        ));
    }
    Ok(Artifacts::hash(Vec::from_iter(packages.into_iter().take(MAX_VERSIONS).map(Source::Package))).await?)
}

#[cfg(test)]
mod tests {
    use quorate_gate::explanation::{Authorship, Explained, Explanation, StoredDocument, Withdrawal};
    use quorate_notary::{Outcome, report};

    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let authorship =
            Authorship { index: "5".into(), time: "t".into(), author: some("ci"), signed_by: None };
        let document = report::Document {
            origin: "attached",
            sha256: some("01"),
            key: "00".into(),
            index: "5".into(),
            components: some("1"),
            predicate_type: None,
            problem: None,
        };
        let withdrawal = Withdrawal {
            component: some("lib"),
            listed_in: vec!["01".into()],
            withdrawn_as: None,
            advisory: None,
            sha256: "02".into(),
            status: "untrusted",
            description: "d".into(),
            recorded: None,
            reason: some("why"),
            lift: some("l"),
            outcome: Outcome::Untrusted,
            is_stated: true,
        };
        let explanation = Explained {
            name: "a".into(),
            sha256: "00".into(),
            status: "trusted",
            allowed: false,
            identities: vec!["hash:00".into()],
            approvals: vec![authorship],
            documents: vec![StoredDocument { document, path: Vec::new(), stored: None, retract: "r".into() }],
            withdrawals: vec![withdrawal],
            advisories: Vec::new(),
            refusals: Vec::new(),
        };
        let artifacts = vec![explanation];
        let document = Explanation {
            ledger: "default".into(),
            gate: None,
            allowed: false,
            artifacts,
            checkpoint: None,
            certified: None,
            unexplained: Vec::new(),
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "explanation","ledger": "default","gate": null,"allowed": false,"artifacts": [{"name": "a","#,
            r#""sha256": "00","status": "trusted","allowed": false,"identities": ["hash:00"],"#,
            r#""approvals": [{"index": "5","time": "t","author": "ci","signed_by": null}],"#,
            r#""documents": [{"origin": "attached","sha256": "01","key": "00","index": "5","components": "1","#,
            r#""predicate_type": null,"problem": null,"stored": null,"retract": "r"}],"#,
            r#""withdrawals": [{"component": "lib","listed_in": ["01"],"withdrawn_as": null,"sha256": "02","#,
            r#""status": "untrusted","description": "d","recorded": null,"reason": "why","lift": "l"}],"#,
            r#""refusals": []}],"checkpoint": null}"#
        );
        assert_eq!(compact("explanation", &document), expected);
    }
}
