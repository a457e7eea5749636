//! `quorate notarize`: records artifacts as trusted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_notary::{Claim, NotarizeOptions, Recorded, Status, receipt_file};
use serde::Serialize;

use crate::args::{ArtifactArgs, Global, RecordArgs};
use crate::error::{CliError, Exit};
use crate::membership;
use crate::output::json::{Artifact, Checkpoint};
use crate::output::notary::warnings;
use crate::output::{Table, text, time};
use crate::session::{Session, online};

/// Up to this many artifacts are listed one by one for people; documents always list all.
pub(super) const LISTED: usize = 20;

/// Record artifacts as trusted: files, directories, commits, images, packages
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Artifacts are hashed locally, and all of them are hashed before anything is written. Only their
hashes, name, size and package URL are recorded, along with any metadata that you supply.

SBOM components that already have a record keep it, so sbom://FILE never restores trust in a
component. If any other artifact is untrusted or unsupported, the command fails. To lift that
status, a notary or an administrator adds --retrust.

An SBOM adds to those that were attached earlier. `quorate retract` removes a wrong one.

  quorate notarize release.tar.gz --attr build=4711 --signer build@example.org
  quorate notarize dist/ --receipt-dir receipts/
  quorate notarize . --exclude .git/ --exclude '*.log'
  quorate notarize git://.@v1.0
  quorate notarize --git v1.0..v1.1
  quorate notarize docker://app:1.0 --sbom app.cdx.json
  quorate notarize sbom://app.cdx.json
  quorate notarize apt:///srv/debian/dists/stable --keyring archive-key.asc
  sha256sum app | quorate notarize --hashes -")]
pub(crate) struct Args {
    #[command(flatten)]
    artifacts: ArtifactArgs,

    #[command(flatten)]
    record: RecordArgs,

    /// Attach this SBOM (CycloneDX, SPDX) to the artifacts in the ledger, for gates and `authenticate --components`; may be
    /// repeated
    #[arg(long, value_name = "FILE")]
    sbom: Vec<PathBuf>,

    /// Save a receipt for each artifact in this directory, as SHA256.tlog-proof
    #[arg(long, value_name = "DIR")]
    receipt_dir: Option<PathBuf>,

    /// Trust the artifacts again if they are currently untrusted; the role builder cannot do this
    #[arg(long)]
    retrust: bool,
}

/// The documents `notarization` and `retraction`.
#[derive(Debug, Serialize)]
struct Document<T> {
    ledger: String,
    /// The status that was recorded.
    status: &'static str,
    artifacts: Vec<Artifact>,
    distinct: String,
    transactions: String,
    size: String,
    seconds: String,
    checkpoint: Option<Checkpoint>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    #[serde(flatten)]
    additions: T,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let watch = Stopwatch::start();
        let artifacts = args.artifacts.hash(session.output).await?;
        // To check or refuse such a path too does no harm, whereas to trust it may.
        if artifacts.notices().iter().any(|notice| matches!(notice, quorate_notary::Notice::NotExcluded(_))) {
            return Err(CliError::usage(
                "nothing was notarized, because an argument also matches --exclude",
                "name the directory instead of its files, or leave out that argument",
            ));
        }
        let options = NotarizeOptions {
            idempotency_key: None,
            claim: args.record.claim(),
            sbom: None,
            receipt_dir: args.receipt_dir.clone(),
            retrust: args.retrust,
        };
        let recorded = session.notary().notarize_with_sboms(&artifacts, &options, &args.sbom).await?;
        if let Some(directory) = &args.receipt_dir {
            membership::save_in(session, directory).await;
        }
        report(session, &recorded, &options.claim, args.receipt_dir.as_deref(), watch.elapsed(), ())
    })
}

/// Prints the result of `notarize`, `untrust` or `unsupport`. The fields of `additions` become part of the document.
pub(super) fn report(
    session: &Session,
    recorded: &Recorded,
    claim: &Claim,
    receipt_dir: Option<&Path>,
    elapsed: Duration,
    additions: impl Serialize,
) -> Result<Exit, CliError> {
    let Recorded { artifacts, status, .. } = recorded;
    let (kind, done) = match status {
        Status::Trusted => ("notarization", "notarized"),
        Status::Untrusted | Status::Unsupported => ("retraction", status.word()),
    };
    let entry = |artifact: &quorate_notary::Artifact| {
        let position = recorded.position(artifact);
        Artifact {
            name: artifact.name.clone(),
            artifact: artifact.kind.word(),
            sha256: artifact.key(),
            status: status.word(),
            claimed_signer: Some(claim.signer.clone()).filter(|signer| !signer.is_empty()),
            index: position.map(|(index, _)| index.to_string()),
            revision: position.map(|(_, revision)| revision.to_string()),
            receipt: receipt_dir.map(|dir| receipt_file(dir, &artifact.key()).display().to_string()),
        }
    };
    let checkpoint = recorded.checkpoint.as_deref();
    let document = Document {
        ledger: session.ledger_name.clone(),
        status: status.word(),
        artifacts: artifacts.all().iter().map(entry).collect(),
        distinct: artifacts.distinct().len().to_string(),
        transactions: recorded.transactions.to_string(),
        size: recorded.size.to_string(),
        seconds: time::seconds_exact(elapsed),
        checkpoint: checkpoint.map(Checkpoint::of),
        warnings: warnings(artifacts),
        additions,
    };
    session.output.result(kind, &document, |document| {
        let all = text::count(artifacts.all().len(), "artifact");
        let same = match artifacts.all().len() - artifacts.distinct().len() {
            0 => String::new(),
            same => format!(" ({} with the same bytes)", text::thousands(same)),
        };
        let transactions = text::count(recorded.transactions, "transaction");
        let proof = checkpoint.map_or_else(|| "nothing was written".to_owned(), text::certified_by);
        format!(
            "{}{done} {all}{same} in {}, {transactions}; {proof}\n",
            table(document),
            time::seconds(elapsed)
        )
    })
}

fn table<T>(document: &Document<T>) -> String {
    if document.artifacts.len() > LISTED {
        return String::new();
    }
    let mut table = Table::new(["SHA-256", "NAME", "INDEX", "REVISION"]);
    for artifact in &document.artifacts {
        let (index, revision) = (artifact.index.as_deref(), artifact.revision.as_deref());
        table.row([
            &artifact.sha256,
            &artifact.name,
            index.unwrap_or_default(),
            revision.unwrap_or_default(),
        ]);
    }
    table.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{ARTIFACT, CHECKPOINT, artifact, checkpoint, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            ledger: "default".into(),
            status: "trusted",
            artifacts: vec![artifact()],
            distinct: "1".into(),
            transactions: "1".into(),
            size: "26".into(),
            seconds: "0.213".into(),
            checkpoint: Some(checkpoint()),
            warnings: Vec::new(),
            additions: (),
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "notarization","ledger": "default","status": "trusted","artifacts": [{ARTIFACT}],"distinct": "1","transactions": "1","size": "26","seconds": "0.213","checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(compact("notarization", &document), expected);
    }
}
