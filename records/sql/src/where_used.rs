//! Finds the artifacts that are or contain a package. It is a plainer view of an [impact query](crate::impact).

use std::collections::BTreeSet;

use quorate_client::LogIndex;
use quorate_core::report::{optional_text, text};
use quorate_notary::rule::Concern;
use serde::Serialize;

use crate::error::Error;
use crate::impact::{Affected, Finding, Subject, is_package};
use crate::snapshot::Snapshot;

/// An artifact that contains the component at any depth, or is a file of that package.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Usage {
    /// The name in the artifact's record; `None` if it has only an attestation.
    pub name: Option<String>,
    /// The artifact's digest in hex.
    #[serde(rename = "digest")]
    pub artifact: String,
    /// The artifact's verdict under the default policy.
    pub status: &'static str,
    /// The same, under the name that it has in the documents of `list` and `inspect`.
    pub status_now: &'static str,
    /// The package URL of the component, or else its name.
    pub component: String,
    /// As [`Finding::path`].
    pub path: Vec<String>,
    /// The SBOM or attestation that lists the component; `None` for a file of the package.
    pub document: Option<String>,
    /// The transaction that first linked that document to an artifact or a component.
    #[serde(serialize_with = "optional_text")]
    pub index: Option<LogIndex>,
    /// As [`Affected::concerns`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub concerns: Vec<Concern>,
}

impl Usage {
    fn new(artifact: &Affected, finding: &Finding) -> Option<Self> {
        let listed_in = finding.listed_in.as_ref();
        let is_built = listed_in.is_none() && !artifact.kind.as_deref().is_some_and(is_package);
        let own_package = finding.matched_as.as_ref().filter(|it| is_built && it.starts_with("pkg:"));
        // An attestation names an image by the digest with which it is deployed.
        let manifest = listed_in.map(|it| &it.subject).filter(|it| artifact.other_digests.contains(it));
        Some(Self {
            component: finding.component.as_ref().or(own_package)?.clone(),
            name: artifact.name.clone(),
            artifact: manifest.unwrap_or(&artifact.digest).clone(),
            status: artifact.status,
            status_now: artifact.status,
            path: finding.path.clone(),
            document: listed_in.map(|it| it.document.clone()),
            index: listed_in.map(|it| LogIndex::new(it.index)),
            concerns: artifact.concerns.clone(),
        })
    }

    const fn order(&self) -> impl Ord {
        (&self.name, &self.artifact, &self.component, &self.document, self.index, &self.path)
    }
}

/// The result of a search.
#[derive(Debug, Clone, Serialize)]
pub struct Uses {
    /// The matches, sorted by the artifact's name.
    #[serde(rename = "artifacts")]
    pub found: Vec<Usage>,
    /// The number of SBOMs that were searched.
    #[serde(serialize_with = "text")]
    pub searched: u64,
    /// The documents that could not be searched, because they are incomplete, changed, erased or unreadable.
    pub unreadable: Vec<String>,
    /// As [`Impact::awaits_acceptance`](crate::Impact::awaits_acceptance).
    #[serde(skip)]
    pub awaits_acceptance: bool,
}

impl Snapshot {
    /// Lists the artifacts that contain a component, according to every SBOM and attestation that is not retracted, and the
    /// files of that package.
    pub async fn where_used(&mut self, subject: Subject) -> Result<Uses, Error> {
        let impact = self.impact(&[subject]).await?;
        let findings =
            impact.artifacts.iter().flat_map(|it| it.findings.iter().map(move |finding| (it, finding)));
        let mut found: Vec<_> =
            findings.filter_map(|(artifact, finding)| Usage::new(artifact, finding)).collect();
        found.sort_by(|one, other| one.order().cmp(&other.order()));
        found.dedup();
        let unreadable = impact.unreadable.iter().filter_map(|it| it.document.clone());
        Ok(Uses {
            found,
            awaits_acceptance: impact.awaits_acceptance,
            searched: impact.searched as u64,
            unreadable: Vec::from_iter(unreadable.collect::<BTreeSet<_>>()),
        })
    }
}
