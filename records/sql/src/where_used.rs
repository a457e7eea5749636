//! Finds the artifacts that are or contain a package. It is a plainer view of an [impact query](crate::impact).

use std::collections::BTreeSet;

use quorate_client::{Hash, LogIndex};
use quorate_notary::rule::Concern;
use quorate_notary::{Identity, Package};

use crate::error::Error;
use crate::impact::{Affected, Finding, Subject, is_package};
use crate::snapshot::Snapshot;

/// The component to look for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PackageQuery {
    /// Every spelling of a package URL that an untrust would apply to. The version may be a range; without one, every version.
    Url(Package),
    /// A component with this SHA-256.
    Digest(Hash),
    /// A component of any ecosystem with this name, ignoring ASCII case.
    Name {
        /// The name, without its namespace.
        name: String,
        /// The exact version, or `None` for every version.
        version: Option<String>,
    },
}

/// An artifact that contains the component at any depth, or is a file of that package.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Usage {
    /// The name in the artifact's record; `None` if it has only an attestation.
    pub name: Option<String>,
    /// The artifact's digest in hex.
    pub artifact: String,
    /// The artifact's verdict under the default policy.
    pub status: &'static str,
    /// The package URL of the component, or else its name.
    pub component: String,
    /// As [`Finding::path`].
    pub path: Vec<String>,
    /// The SBOM or attestation that lists the component; `None` for a file of the package.
    pub document: Option<String>,
    /// The transaction that first linked that document to an artifact or a component.
    pub index: Option<LogIndex>,
    /// As [`Affected::concerns`].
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
#[derive(Debug, Clone)]
pub struct Uses {
    /// The matches, sorted by the artifact's name.
    pub found: Vec<Usage>,
    /// The number of SBOMs that were searched.
    pub searched: u64,
    /// The documents that could not be searched, because they are incomplete, changed, erased or unreadable.
    pub unreadable: Vec<String>,
    /// As [`Impact::awaits_acceptance`](crate::Impact::awaits_acceptance).
    pub awaits_acceptance: bool,
}

impl PackageQuery {
    /// Reads `pkg:…`, `hash:HEX`, `sha256:HEX`, `NAME` or `NAME@VERSION`. Returns `None` for an invalid URL or digest, and for a
    /// name with a range, which has no order without an ecosystem.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        match text.split_once(':') {
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("pkg") => {
                return Package::parse_with_range(text).ok()?.map(Self::Url);
            }
            Some(("hash" | "sha256", hex)) => {
                return Hash::from_hex(&hex.to_ascii_lowercase()).ok().map(Self::Digest);
            }
            _ => {}
        }
        // A leading @ begins a scope of npm.
        let (path, version) = text.rsplit_once('@').filter(|(path, _)| !path.is_empty()).unzip();
        let name = path.unwrap_or(text).rsplit(['/', ':']).next().filter(|name| !name.is_empty())?;
        let has_range = version.is_some_and(|version| Package::generic(name, version).range() != Ok(None));
        (!has_range).then(|| Self::Name { name: name.to_owned(), version: version.map(str::to_owned) })
    }
}

impl From<PackageQuery> for Subject {
    fn from(query: PackageQuery) -> Self {
        match query {
            PackageQuery::Url(package) => {
                package.range().ok().flatten().map_or(Self::Package(package), Self::Range)
            }
            PackageQuery::Digest(digest) => Self::Identity(Identity::Digest(digest)),
            PackageQuery::Name { name, version } => Self::Name { name, version },
        }
    }
}

impl Snapshot {
    /// Lists the artifacts that contain a component, according to every SBOM and attestation that is not retracted, and the
    /// files of that package.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn where_used(&mut self, query: &PackageQuery) -> Result<Uses, Error> {
        self.uses(query.clone().into()).await
    }

    /// Like [`Snapshot::where_used`], for any subject.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn uses(&mut self, subject: Subject) -> Result<Uses, Error> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_without_its_namespace() {
        for (text, name, version) in [
            ("org.apache.logging.log4j:log4j-core@2.14.1", "log4j-core", Some("2.14.1")),
            ("@angular/core", "core", None),
            ("@angular/core@1:2", "core", Some("1:2")),
        ] {
            let expected = PackageQuery::Name { name: name.into(), version: version.map(Into::into) };
            assert_eq!(PackageQuery::parse(text), Some(expected));
        }
        for invalid in ["", "pkg:npm", "hash:12", "lodash@<4.17.21", "lodash@*", "pkg:npm/a@<x"] {
            assert_eq!(PackageQuery::parse(invalid), None);
        }
    }
}
