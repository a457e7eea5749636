//! `quorate notarize`: records artifacts as trusted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_client::Precondition;
use serde::Serialize;

use crate::args::{ArtifactArgs, Global, Hashed, RecordArgs};
use crate::artifact::{Attachment, Kind, NewRecord, Record, Sbom, Status, read_records, write_records};
use crate::clock::Stopwatch;
use crate::error::{CliError, Exit};
use crate::files::read_list;
use crate::output::json::{Artifact, Checkpoint};
use crate::output::{Table, text, time};
use crate::session::{Session, online};

/// Up to this many artifacts are listed one by one for people; documents always list all.
pub(super) const LISTED: usize = 20;

/// Record artifacts as trusted: files, directories, commits, images, packages
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Artifacts are hashed on this machine. Only their hash, name and size are recorded, and what you say
about them. All are hashed before anything is written. Components of an SBOM that have a record keep
it, so sbom://FILE never makes one trusted again.

  quorate notarize release.tar.gz --attr build=4711 --signer build@example.org
  quorate notarize dist/ --receipt-dir receipts/
  quorate notarize . --exclude .git/ --exclude '*.log'
  quorate notarize git://.@v1.0
  quorate notarize --git v1.0..v1.1
  quorate notarize docker://app:1.0 --sbom app.cdx.json
  quorate notarize sbom://app.cdx.json
  sha256sum app | quorate notarize --hashes -")]
pub(crate) struct Args {
    #[command(flatten)]
    artifacts: ArtifactArgs,

    #[command(flatten)]
    record: RecordArgs,

    /// Keep this SBOM (CycloneDX, SPDX) in the ledger with the artifacts, for `authenticate --components`
    #[arg(long, value_name = "FILE")]
    sbom: Option<PathBuf>,

    /// Save a receipt for each artifact here, as SHA256.tlog-proof
    #[arg(long, value_name = "DIR")]
    receipt_dir: Option<PathBuf>,
}

/// The documents `notarization` and `retraction`.
#[derive(Debug, Serialize)]
struct Document {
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
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let watch = Stopwatch::start();
        let mut hashed = args.artifacts.hash(session.output).await?;
        leave_recorded_components(session, &mut hashed).await?;
        let mut with_sbom = args.record.attr.clone();
        if let Some(path) = &args.sbom {
            with_sbom.extend(attach(session, path, &mut hashed).await?);
        }
        let record = |artifact: &crate::artifact::Artifact| {
            let (attributes, precondition) = match artifact.kind {
                Kind::Component => {
                    (&args.record.attr, Some(Precondition::RevisionEquals(artifact.key().into(), None)))
                }
                _ => (&with_sbom, None),
            };
            let record = Record::new(artifact, Status::Trusted, args.record.signer(), attributes);
            NewRecord::new(artifact.clone(), &record, precondition)
        };
        let records = hashed.distinct.iter().map(record).collect::<Result<Vec<_>, _>>()?;
        let update = StatusUpdate {
            kind: "notarization",
            doing: "notarizing",
            done: "notarized",
            status: Status::Trusted,
        };
        update.run(session, &hashed, records, &args.record, args.receipt_dir.as_deref(), watch).await
    })
}

/// Takes out the components that have a record. A build that notarizes all of its SBOM must not undo an `untrust`, nor replace
/// what the maker of a component recorded.
async fn leave_recorded_components(session: &Session, hashed: &mut Hashed) -> Result<(), CliError> {
    let components: Vec<_> =
        hashed.distinct.iter().filter(|it| it.kind == Kind::Component).cloned().collect();
    let reads = read_records(session, &components).await?;
    let mut recorded = BTreeSet::new();
    for (component, read) in components.iter().zip(&reads).filter(|(_, read)| read.written.is_some()) {
        recorded.insert(component.sha256);
        let status = Record::of_read(component.sha256, read).map(|record| record.status);
        if status != Some(Status::Trusted) {
            let (name, status) =
                (text::line(&component.name), status.map_or("without a valid record", Status::word));
            let warning =
                format!("{name} stays {status}; `quorate notarize hash:{}` trusts it again", component.key());
            hashed.warn(session.output, warning);
        }
    }
    if !recorded.is_empty() {
        session
            .output
            .hint(&format!("recorded before, and left so: {}", text::count(recorded.len(), "component")));
    }
    for artifacts in [&mut hashed.all, &mut hashed.distinct] {
        artifacts.retain(|artifact| !recorded.contains(&artifact.sha256));
    }
    Ok(())
}

/// Writes an SBOM to the ledger, and gives the metadata by which a record names it.
async fn attach(
    session: &Session,
    path: &Path,
    hashed: &mut Hashed,
) -> Result<Vec<(String, String)>, CliError> {
    if hashed.distinct.iter().all(|artifact| artifact.kind == Kind::Component) {
        return Err(CliError::usage(
            "--sbom has nothing to be attached to",
            "also name the artifact that it describes",
        ));
    }
    let bytes = read_list(path)?;
    let sbom = Sbom::parse(path.display(), &bytes)?;
    if sbom.components.is_empty() {
        hashed.warn(session.output, format!("the SBOM {} lists no component", path.display()));
    }
    let mut attributes = Attachment::store(session, &bytes).await?.attributes().to_vec();
    attributes.push(("sbom.format".to_owned(), sbom.format.to_owned()));
    attributes.push(("sbom.components".to_owned(), sbom.components.len().to_string()));
    Ok(attributes)
}

/// A status that is recorded, and how it is reported.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StatusUpdate {
    pub(super) kind: &'static str,
    pub(super) doing: &'static str,
    pub(super) done: &'static str,
    pub(super) status: Status,
}

impl StatusUpdate {
    /// Writes the records and reports them.
    pub(super) async fn run(
        self,
        session: &Session,
        hashed: &Hashed,
        records: Vec<NewRecord>,
        args: &RecordArgs,
        receipt_dir: Option<&Path>,
        watch: Stopwatch,
    ) -> Result<Exit, CliError> {
        let recorded = write_records(session, records, receipt_dir, self.doing).await?;
        let elapsed = watch.elapsed();
        let checkpoint = recorded.checkpoint.as_deref();
        let document = Document {
            ledger: session.ledger_name.clone(),
            status: self.status.word(),
            artifacts: recorded.documents(&hashed.all, self.status, args.signer(), receipt_dir),
            distinct: hashed.distinct.len().to_string(),
            transactions: recorded.transactions.to_string(),
            size: recorded.size.to_string(),
            seconds: time::seconds_exact(elapsed),
            checkpoint: checkpoint.map(Checkpoint::of),
            warnings: hashed.warnings.clone(),
        };
        session.output.result(self.kind, &document, |document| {
            let all = text::count(hashed.all.len(), "artifact");
            let same = match hashed.all.len() - hashed.distinct.len() {
                0 => String::new(),
                same => format!(" ({} with the same bytes)", text::thousands(same)),
            };
            let transactions = text::count(recorded.transactions, "transaction");
            let proof = checkpoint.map_or_else(|| "nothing was written".to_owned(), text::certified_by);
            format!(
                "{}{} {all}{same} in {}, {transactions}; {proof}\n",
                table(document),
                self.done,
                time::seconds(elapsed)
            )
        })
    }
}

fn table(document: &Document) -> String {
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
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "notarization","ledger": "default","status": "trusted","artifacts": [{ARTIFACT}],"distinct": "1","transactions": "1","size": "26","seconds": "0.213","checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(compact("notarization", &document), expected);
    }
}
