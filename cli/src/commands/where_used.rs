//! `quorate where-used`: the artifacts that contain a package.

use quorate_mirror::{PackageQuery, Subject, Usage};
use quorate_notary::Package;
use quorate_notary::rule::Concern;
use serde::Serialize;

use crate::args::Global;
use crate::copy::LocalCopy;
use crate::error::{CliError, Exit};
use crate::output::impact::AWAITS_ACCEPTANCE;
use crate::output::{Table, json, text};
use crate::session::online;

/// List the artifacts that contain a package, and the files of that package
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Searches every SBOM that was attached with `notarize --sbom` or stored with `attest`, unless it is
retracted, through a verified copy of the records of artifacts. It follows components that have SBOMs
of their own. A package URL matches the spellings of other tools too, and every version if it has
none. STATUS is the verdict of `quorate authenticate` for the artifact. Exits with code 4 if no
artifact contains the package, or 1 if none was found but an SBOM could not be searched.

  quorate where-used pkg:maven/org.apache.logging.log4j/log4j-core@2.14.1
  quorate where-used 'pkg:npm/left-pad@<1.2.0'
  quorate where-used openssl")]
pub(crate) struct Args {
    /// A package URL, which may have a version range; NAME, NAME@VERSION or hash:HEX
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
    status: &'static str,
    component: String,
    path: Vec<String>,
    document: Option<String>,
    index: Option<String>,
    /// The verdict, under the name that it has in the documents of `list` and `inspect`.
    status_now: &'static str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    concerns: Vec<Concern>,
}

impl Artifact {
    fn new(Usage { name, artifact, status, component, path, document, index, concerns }: Usage) -> Self {
        Self {
            name,
            digest: artifact,
            status,
            component,
            path,
            document,
            index: index.map(|index| index.to_string()),
            status_now: status,
            concerns,
        }
    }
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    Package::parse_with_range(&args.package).map_err(|error| {
        CliError::usage(
            error,
            "correct the range and keep it in quotes; docs/version-ranges.md lists the forms",
        )
    })?;
    let subject = PackageQuery::parse(&args.package).map(Subject::from).ok_or_else(|| {
        let next =
            "write pkg:TYPE/NAME@VERSION, a name, or hash: and 64 hex digits; a range needs a package URL";
        CliError::usage(format!("{:?} does not name a package", args.package), next)
    })?;
    online(global, async |session| {
        let mut snapshot = args.copy.artifacts(session).await?;
        let uses = snapshot.uses(subject).await?;
        let checkpoint = &snapshot.updated.checkpoint;
        for document in &uses.unreadable {
            session.output.warn(&format!(
                "{} was not searched: it is changed, erased or unreadable",
                text::line(document)
            ));
        }
        if uses.awaits_acceptance {
            session.output.warn(AWAITS_ACCEPTANCE);
        }
        let document = Document {
            ledger: session.ledger_name.clone(),
            artifacts: uses.found.into_iter().map(Artifact::new).collect(),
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
    for Artifact { name, digest, status, component, path, index, .. } in &document.artifacts {
        let route = path.iter().chain([component]).map(String::as_str).collect::<Vec<_>>().join(" > ");
        let route = if index.is_some() { route } else { format!("(the artifact itself) as {route}") };
        table.row([name.as_deref().unwrap_or("-"), status, &route, index.as_deref().unwrap_or("-"), digest]);
    }
    table.to_string()
}
