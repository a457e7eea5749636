//! `quorate where-used`: the artifacts that contain a package.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::Hash;
use quorate_mirror::{Mirror, PackageQuery, Subject, Usage};
use quorate_notary::rule::Profile;
use quorate_notary::{PackageRange, Verdict};
use serde::Serialize;

use crate::args::Global;
use crate::copy::{self, LocalCopy};
use crate::error::{CliError, Exit};
use crate::output::profile::Concern;
use crate::output::{Table, json, text};
use crate::session::{Session, online};

/// List the artifacts whose SBOMs contain a package
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Searches every SBOM that was attached with `notarize --sbom` or stored with `attest`, unless it is
retracted, through the verified copy that `quorate sql` keeps. A package URL matches the spellings
of other tools too, and every version if it has none. Exits with code 4 if no artifact contains the
package, or 1 if none was found but an SBOM could not be searched. `quorate impact` also shows the
path to each component.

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
    status: Option<String>,
    component: String,
    document: String,
    index: String,
    /// The verdict over all identities; `None` if the digest is not a SHA-256.
    status_now: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    concerns: Vec<Concern>,
}

impl Artifact {
    fn new(usage: Usage, profiles: &BTreeMap<String, Profile>) -> Self {
        let Usage { name, artifact, status, component, document, index } = usage;
        let profile = profiles.get(&artifact);
        let concerns = profile.map(Profile::concerns).unwrap_or_default();
        Self {
            name,
            digest: artifact,
            status,
            component,
            document,
            index: index.to_string(),
            status_now: profile.map(|it| it.review.decisive().verdict.word()),
            concerns: concerns.iter().map(Concern::of).collect(),
        }
    }

    fn shown_status(&self) -> String {
        // The digest of a manifest has no record of its own, so it takes the status of its image.
        let verdict = self.status_now.filter(|word| *word != Verdict::Unknown.word());
        let status = verdict.or(self.status.as_deref()).unwrap_or("-");
        let concern = self.concerns.iter().max_by_key(|it| it.component.is_some());
        match concern {
            Some(concern) if status == Verdict::Trusted.word() => {
                format!("trusted, but has {}", concern.kind())
            }
            Some(concern) if status == "-" => format!("has {}", concern.kind()),
            _ => status.to_owned(),
        }
    }
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let range = PackageRange::parse(&args.package).map_err(|error| {
        CliError::usage(
            error,
            "correct the range and keep it in quotes; docs/version-ranges.md lists the forms",
        )
    })?;
    let subject = range
        .map(Subject::Range)
        .or_else(|| PackageQuery::parse(&args.package).map(Subject::from))
        .ok_or_else(|| {
            let next = "write pkg:TYPE/NAME@VERSION, a name, or hash: and 64 hex digits";
            CliError::usage(format!("{:?} does not name a package", args.package), next)
        })?;
    online(global, async |session| {
        let mirror = Mirror::open(&args.copy.target(session).await?).await?;
        let mut snapshot = copy::snapshot(session, mirror).await?;
        let uses = snapshot.uses(subject).await?;
        let checkpoint = &snapshot.updated.checkpoint;
        for document in &uses.unreadable {
            session.output.warn(&format!(
                "{} was not searched: it is changed, erased or unreadable",
                text::line(document)
            ));
        }
        let profiles = profiles(session, &uses.found).await?;
        let document = Document {
            ledger: session.ledger_name.clone(),
            artifacts: uses.found.into_iter().map(|usage| Artifact::new(usage, &profiles)).collect(),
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

async fn profiles(session: &Session, found: &[Usage]) -> Result<BTreeMap<String, Profile>, CliError> {
    let digests: BTreeSet<_> = found.iter().filter_map(|it| Hash::from_hex(&it.artifact).ok()).collect();
    if digests.is_empty() {
        return Ok(BTreeMap::new());
    }
    let artifacts: Vec<_> = digests.into_iter().map(quorate_notary::Artifact::from_hash).collect();
    let profiles = session.notary().examine(&artifacts).await?;
    Ok(profiles.into_iter().map(|profile| (profile.review.artifact.key(), profile)).collect())
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["ARTIFACT", "STATUS", "COMPONENT", "INDEX", "DIGEST"]);
    for artifact in &document.artifacts {
        let Artifact { name, digest, component, index, .. } = artifact;
        table.row([name.as_deref().unwrap_or("-"), &artifact.shown_status(), component, index, digest]);
    }
    table.to_string()
}
