//! `quorate notarize`: records artifacts as trusted.

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_notary::report::Notarization;
use quorate_notary::{NotarizeOptions, Recorded, Release, Status};

use crate::args::{ArtifactArgs, Global, RecordArgs};
use crate::error::{CliError, Exit};
use crate::membership;
use crate::output::notary::Timed;
use crate::output::{Output, Table, text, time};
use crate::session::online;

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
  quorate notarize dist/ --release shop@2.4.1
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

    /// Add the artifacts to this release, which `quorate release` approves and withdraws as one
    #[arg(long, value_name = "PRODUCT@VERSION")]
    release: Option<Release>,

    /// Save a receipt for each artifact in this directory, as SHA256.tlog-proof
    #[arg(long, value_name = "DIR")]
    receipt_dir: Option<PathBuf>,

    /// Trust the artifacts again if they are currently untrusted; the role builder cannot do this
    #[arg(long)]
    retrust: bool,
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
            sboms: args.sbom.clone(),
            release: args.release.clone(),
            receipt_dir: args.receipt_dir.clone(),
            retrust: args.retrust,
        };
        let recorded = session.notary().notarize(&artifacts, &options).await?;
        if let Some(directory) = &args.receipt_dir {
            membership::save_in(session, directory).await;
        }
        let elapsed = watch.elapsed();
        let report =
            Notarization::new(&session.ledger_name, &recorded, &options.claim, args.receipt_dir.as_deref());
        let document = Timed { report, seconds: time::seconds_exact(elapsed) };
        session.output.result("notarization", &document, |_| describe(&recorded, elapsed, session.output))
    })
}

/// The result of `notarize`, `untrust` or `unsupport`, for people.
pub(super) fn describe(recorded: &Recorded, elapsed: Duration, output: Output) -> String {
    let Recorded { artifacts, status, .. } = recorded;
    let mut table = Table::new(["SHA-256", "NAME", "INDEX", "REVISION"]);
    for artifact in artifacts.all().iter().filter(|_| artifacts.all().len() <= LISTED) {
        let position =
            recorded.position(artifact).map(|(index, revision)| (index.to_string(), revision.to_string()));
        let (index, revision) = position.unwrap_or_default();
        table.row([&artifact.key(), &artifact.name, &index, &revision]);
    }
    let done = if *status == Status::Trusted { "notarized" } else { status.word() };
    let all = text::count(artifacts.all().len(), "artifact");
    let same = match artifacts.all().len() - artifacts.distinct().len() {
        0 => String::new(),
        same => format!(" ({} with the same bytes)", text::thousands(same)),
    };
    let transactions = text::count(recorded.transactions, "transaction");
    let proof = recorded
        .checkpoint
        .as_deref()
        .map_or_else(|| "nothing was written".to_owned(), |it| output.proof(Some(it)));
    format!("{table}{done} {all}{same} in {}, {transactions}; {proof}\n", time::seconds(elapsed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{ARTIFACT, CHECKPOINT, artifact, checkpoint, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let report = Notarization {
            ledger: "default".into(),
            status: "trusted",
            artifacts: vec![artifact()],
            ranges: Vec::new(),
            distinct: 1,
            transactions: 1,
            size: quorate_client::TreeSize::new(26),
            replayed: false,
            checkpoint: Some(checkpoint()),
            warnings: Vec::new(),
        };
        let document = Timed { report, seconds: "0.213".into() };
        let expected = format!(
            r#"{{"schema": 1,"kind": "notarization","ledger": "default","status": "trusted","artifacts": [{ARTIFACT}],"ranges": [],"distinct": "1","transactions": "1","size": "26","replayed": false,"checkpoint": {{{CHECKPOINT}}},"warnings": [],"seconds": "0.213"}}"#
        );
        assert_eq!(compact("notarization", &document), expected);
    }
}
