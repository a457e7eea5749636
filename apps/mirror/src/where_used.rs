//! Finds the artifacts whose SBOMs list a package. It is a plainer view of an [impact query](crate::impact).

use std::collections::BTreeSet;

use quorate_client::{Hash, LogIndex};
use quorate_notary::{Identity, Package};

use crate::error::Error;
use crate::impact::{Affected, Finding, Scope, Subject};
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

/// An artifact that contains the component.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Usage {
    /// The name in the artifact's record; `None` if it has only an attestation.
    pub name: Option<String>,
    /// The artifact's digest in hex.
    pub artifact: String,
    /// The status in the artifact's record.
    pub status: Option<String>,
    /// The package URL of the component, or else its name.
    pub component: String,
    /// The SBOM or attestation that lists the component.
    pub document: String,
    /// The transaction that first linked the document to the artifact.
    pub index: LogIndex,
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
}

impl PackageQuery {
    /// Reads `pkg:…`, `hash:HEX`, `sha256:HEX`, `NAME` or `NAME@VERSION`. Returns `None` for an invalid URL or digest.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        match text.split_once(':') {
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("pkg") => {
                return Package::parse(text).map(Self::Url);
            }
            Some(("hash" | "sha256", hex)) => {
                return Hash::from_hex(&hex.to_ascii_lowercase()).ok().map(Self::Digest);
            }
            _ => {}
        }
        // A leading @ begins a scope of npm.
        let (path, version) = text.rsplit_once('@').filter(|(path, _)| !path.is_empty()).unzip();
        let name = path.unwrap_or(text).rsplit(['/', ':']).next().filter(|name| !name.is_empty())?;
        Some(Self::Name { name: name.to_owned(), version: version.map(str::to_owned) })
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
    /// Lists the artifacts that contain a component, according to every SBOM and attestation that is not retracted.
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
        let impact = self.search(&[subject], Scope::Listings).await?;
        let usage = |artifact: &Affected, finding: &Finding| {
            let listed_in = finding.listed_in.clone()?;
            Some(Usage {
                name: artifact.name.clone(),
                artifact: listed_in.subject,
                status: artifact.status.map(str::to_owned),
                component: finding.component.clone()?,
                document: listed_in.document,
                index: LogIndex::new(listed_in.index),
            })
        };
        let found = impact
            .artifacts
            .iter()
            .flat_map(|it| it.findings.iter().filter_map(|finding| usage(it, finding)));
        let unreadable = impact.unreadable.iter().filter_map(|it| it.document.clone());
        Ok(Uses {
            found: Vec::from_iter(found.collect::<BTreeSet<_>>()),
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
        for invalid in ["", "pkg:npm", "hash:12"] {
            assert_eq!(PackageQuery::parse(invalid), None);
        }
    }
}
