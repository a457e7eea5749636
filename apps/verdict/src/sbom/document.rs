//! An SBOM as a whole: the components of all the documents in a file, each listed once.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::text;

use super::component::Component;
use super::error::SbomError;
use super::{aliases, detect};
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::package::Package;

type AliasesOf = fn(&Component, Option<Package>) -> Vec<Identity>;

/// The components of a software bill of materials.
#[derive(Debug)]
pub struct Sbom {
    /// `CycloneDX`, `SPDX`, `Syft`, `Trivy`, `GitHub` or `purls`. If the file holds several documents, that of the first.
    pub format: &'static str,
    /// In the order of the document, each once.
    pub components: Vec<Artifact>,
    /// The identities of what the SBOM describes, which is not one of its components. They never confer trust.
    pub subject: Vec<Identity>,
    /// Describes each component that has no name, package URL or SHA-256, and says how it was identified.
    pub unnamed: Vec<String>,
}

impl Sbom {
    /// Parses CycloneDX, SPDX or the package list of a scanner, also inside attestations. Signatures are not verified.
    pub fn parse(bytes: &[u8]) -> Result<Self, SbomError> {
        Self::read(bytes, aliases::of)
    }

    /// Like [`Sbom::parse`], but a source package is not an alias of its binary packages. A verdict must not use this.
    pub fn parse_without_sources(bytes: &[u8]) -> Result<Self, SbomError> {
        Self::read(bytes, aliases::without_sources)
    }

    fn read(bytes: &[u8], aliases_of: AliasesOf) -> Result<Self, SbomError> {
        let listings = detect::read(&text::read(bytes)?)?;
        let format = listings.first().ok_or(SbomError::NoAttestedSbom)?.format;
        let mut subject: Vec<_> = listings
            .iter()
            .flat_map(|it| &it.subjects)
            .flat_map(|it| aliases_of(it, it.package(&it.purl)))
            .collect();
        deduplicate(&mut subject);
        let (mut components, mut unnamed, mut places) = (Vec::<Artifact>::new(), Vec::new(), BTreeMap::new());
        for (position, component) in (1_usize..).zip(listings.iter().flat_map(|it| &it.components)) {
            let package = component.package(&component.purl);
            let aliases = aliases_of(component, package.clone());
            let artifact = match component.artifact(package)? {
                Some(artifact) => artifact,
                None => {
                    let Some(artifact) = component.unnamed_artifact(&aliases) else {
                        unnamed.push(format!("component {position} (no id; left out)"));
                        continue;
                    };
                    let id = Some(component.label()).filter(|id| !id.is_empty()).unwrap_or("no id");
                    unnamed.push(format!("component {position} ({id}; identified as {})", artifact.name));
                    artifact
                }
            };
            let place = match places.entry((artifact.sha256, artifact.name.clone())) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    components.push(artifact);
                    *entry.insert(components.len() - 1)
                }
            };
            components[place].aliases.extend(aliases);
        }
        for Artifact { aliases, sha256, .. } in &mut components {
            aliases.retain(|alias| *alias != Identity::Digest(*sha256));
            deduplicate(aliases);
        }
        Ok(Self { format, components, subject, unnamed })
    }
}

/// Keeps the first of equal identities.
fn deduplicate(identities: &mut Vec<Identity>) {
    identities.dedup();
    if identities.len() > 2 {
        let mut seen = BTreeSet::new();
        identities.retain(|identity| seen.insert(identity.clone()));
    }
}
