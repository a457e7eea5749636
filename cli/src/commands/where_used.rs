//! `quorate where-used`: the artifacts that contain a package.

use quorate_mirror::{Mirror, PackageQuery, Usage};
use serde::Serialize;

use crate::args::Global;
use crate::copy::{self, LocalCopy};
use crate::error::{CliError, Exit};

use crate::output::{Table, json, text};
use crate::session::online;

/// List the artifacts whose SBOMs contain a package
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Searches every SBOM that was attached with `notarize --sbom` or stored with `attest`, through the
verified copy that `quorate sql` keeps. A package URL matches the spellings of other tools too, and
every version if it has none. Exits with code 4 if no artifact contains the package, or 1 if none
was found but an SBOM could not be searched.

  quorate where-used pkg:maven/org.apache.logging.log4j/log4j-core@2.14.1
  quorate where-used pkg:npm/left-pad
  quorate where-used openssl")]
pub(crate) struct Args {
    /// A package URL, NAME, NAME@VERSION or hash:HEX
    package: String,

    #[command(flatten)]
    copy: LocalCopy,
}

/// The document `where_used`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    artifacts: Vec<Artifact>,
    searched: String,
    unreadable: Vec<String>,
    checkpoint: json::Checkpoint,
}

#[derive(Debug, Serialize)]
struct Artifact {
    name: Option<String>,
    digest: String,
    status: Option<String>,
    component: String,
    document: String,
    index: String,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let query = PackageQuery::parse(&args.package).ok_or_else(|| {
        let next = "write pkg:TYPE/NAME@VERSION, a name, or hash: and 64 hex digits";
        CliError::usage(format!("{:?} does not name a package", args.package), next)
    })?;
    online(global, async |session| {
        let mirror = Mirror::open(&args.copy.target(session).await?).await?;
        let mut snapshot = copy::snapshot(session, mirror).await?;
        let uses = snapshot.where_used(&query).await?;
        let checkpoint = &snapshot.updated.checkpoint;
        for document in &uses.unreadable {
            session.output.warn(&format!(
                "{} was not searched: it is changed, erased or unreadable",
                text::line(document)
            ));
        }
        let artifact = |Usage { name, artifact, status, component, document, index }| Artifact {
            name,
            digest: artifact,
            status,
            component,
            document,
            index: index.to_string(),
        };
        let document = Document {
            ledger: session.ledger_name.clone(),
            artifacts: uses.found.into_iter().map(artifact).collect(),
            searched: uses.searched.to_string(),
            unreadable: uses.unreadable,
            checkpoint: json::Checkpoint::of(checkpoint),
        };
        session.output.result("where_used", &document, table)?;
        let searched = text::count(usize::try_from(uses.searched).unwrap_or(usize::MAX), "SBOM");
        let found = text::count(document.artifacts.len(), "result");
        session.output.hint(&format!("{found} in {searched}, {}", text::certified_by(checkpoint)));
        Ok(match (document.artifacts.is_empty(), document.unreadable.is_empty()) {
            (false, _) => Exit::Done,
            (true, true) => Exit::NotFound,
            (true, false) => Exit::Error,
        })
    })
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["ARTIFACT", "STATUS", "COMPONENT", "INDEX", "DIGEST"]);
    for Artifact { name, digest, status, component, index, .. } in &document.artifacts {
        table.row([
            name.as_deref().unwrap_or("-"),
            status.as_deref().unwrap_or("-"),
            component,
            index,
            digest,
        ]);
    }
    table.to_string()
}
