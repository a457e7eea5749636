//! Finds the artifacts whose SBOMs list a package.

use std::collections::{BTreeMap, BTreeSet};

use quorate_client::{Hash, LogIndex};
use quorate_keys::registry::SBOM;
use quorate_notary::Package;

use crate::cell::Cell;
use crate::documents::index_name;
use crate::error::Error;
use crate::links::Links;
use crate::snapshot::Snapshot;

/// The component to look for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PackageQuery {
    /// Every spelling of a package URL that an untrust would apply to. Without a version, every version.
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

    fn matches(&self, purl: Option<&str>, version: Option<&str>) -> bool {
        match self {
            Self::Url(wanted) => purl.and_then(Package::parse).is_some_and(|package| {
                // A component without a version may be the one in question.
                let any_version = wanted.version().is_empty() || package.version().is_empty();
                if any_version { package.matches_any_version(wanted) } else { package.matches(wanted) }
            }),
            Self::Name { version: Some(wanted), .. } => version.is_none_or(|version| version == wanted),
            Self::Name { version: None, .. } | Self::Digest(_) => true,
        }
    }
}

impl Snapshot {
    /// Lists the artifacts that contain a component, according to every SBOM and attestation that is not retracted.
    ///
    /// # Errors
    /// [`Error`] if the database fails.
    pub async fn where_used(&mut self, query: &PackageQuery) -> Result<Uses, Error> {
        let links = Links::read(&mut self.database).await?;
        let mut found = Vec::new();
        for (document, component) in self.components(query).await? {
            for (artifact, index) in links.artifacts_of(&document) {
                let (name, status) = self.record(artifact).await?;
                found.push(Usage {
                    name,
                    artifact: artifact.clone(),
                    status,
                    component: component.clone(),
                    document: document.clone(),
                    index: *index,
                });
            }
        }
        self.name_images(&mut found).await?;
        found.sort();

        let intact = "SELECT document, sbom_format FROM documents WHERE is_intact = 1";
        let intact = self.database.rows(intact, &[]).await?;
        let formats: BTreeMap<_, _> = intact.iter().map(|row| (row[0].as_str(), row[1].as_str())).collect();
        let mut uses = Uses { found, searched: 0, unreadable: Vec::new() };
        for document in links.documents() {
            match formats.get(&Some(document)) {
                Some(Some(_)) => uses.searched += 1,
                // Most attestations are not SBOMs.
                Some(None) if !document.starts_with(SBOM.prefix()) => {}
                _ => uses.unreadable.push(document.to_owned()),
            }
        }
        Ok(uses)
    }

    /// Each matching component, as its document and its package URL or name.
    async fn components(&mut self, query: &PackageQuery) -> Result<BTreeSet<(String, String)>, Error> {
        let (condition, parameter) = match query {
            PackageQuery::Url(package) => ("index_name = $1", index_name(package)),
            PackageQuery::Digest(digest) => ("sha256 = $1", digest.to_string()),
            PackageQuery::Name { name, .. } => ("lower(name) = lower($1)", name.clone()),
        };
        let select = format!("SELECT document, name, version, purl FROM sbom_components WHERE {condition}");
        let rows = self.database.rows(&select, &[Cell::text(&parameter)]).await?;
        Ok(rows.iter().filter_map(|row| matching_component(query, row)).collect())
    }

    /// The name and the status in an artifact's current record.
    async fn record(&mut self, artifact: &str) -> Result<(Option<String>, Option<String>), Error> {
        let select = "SELECT name, status FROM artifacts WHERE sha256 = $1";
        let rows = self.database.rows(select, &[Cell::text(artifact)]).await?;
        Ok(rows.first().map(|row| (owned(&row[0]), owned(&row[1]))).unwrap_or_default())
    }

    /// An attestation names an image by its manifest, whereas its record is stored under its configuration.
    async fn name_images(&mut self, found: &mut [Usage]) -> Result<(), Error> {
        if found.iter().all(|usage| usage.name.is_some()) {
            return Ok(());
        }
        let images = self
            .database
            .rows("SELECT manifest, name, status FROM artifacts WHERE manifest IS NOT NULL", &[])
            .await?;
        let images: BTreeMap<_, _> = images.iter().map(|row| (row[0].as_str(), row)).collect();
        for usage in found.iter_mut().filter(|usage| usage.name.is_none()) {
            let record =
                images.get(&Some(usage.artifact.as_str())).map(|row| (owned(&row[1]), owned(&row[2])));
            (usage.name, usage.status) = record.unwrap_or_default();
        }
        Ok(())
    }
}

fn owned(cell: &Cell) -> Option<String> {
    cell.as_str().map(str::to_owned)
}

fn matching_component(query: &PackageQuery, row: &[Cell]) -> Option<(String, String)> {
    let [document, name, version, purl] = row else { return None };
    let component = owned(purl).or_else(|| owned(name))?;
    query.matches(purl.as_str(), version.as_str()).then_some((owned(document)?, component))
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
