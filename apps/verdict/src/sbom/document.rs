//! An SBOM as a whole: the components of all the documents in a file, each listed once.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::text;

use super::component::Component;
use super::error::SbomError;
use super::listing::Listing;
use super::{aliases, detect};
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::package::Package;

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
    /// The lines of a list of package URLs, as they were written. People write ranges in these too.
    pub listed: Vec<String>,
}

impl Sbom {
    /// Parses CycloneDX, SPDX or the package list of a scanner, also inside attestations. Signatures are not verified.
    pub fn parse(bytes: &[u8]) -> Result<Self, SbomError> {
        Self::read(bytes, true)
    }

    /// Like [`Sbom::parse`], with only the URLs that a component states for itself, and no qualifier but the epoch. The format of
    /// an SQL copy depends on this. A verdict must not use it.
    pub fn parse_without_sources(bytes: &[u8]) -> Result<Self, SbomError> {
        Self::read(bytes, false)
    }

    fn read(bytes: &[u8], is_for_verdict: bool) -> Result<Self, SbomError> {
        let listings = detect::read(&text::read(bytes)?)?;
        let format = listings.first().ok_or(SbomError::NoAttestedSbom)?.format;
        let systems: Vec<_> = listings.iter().map(Listing::system).collect();
        let identify = |component: &Component, system: Option<&str>| {
            let qualify = |it: Package| {
                if is_for_verdict { component.qualify(it, system) } else { it.with_epoch_only() }
            };
            let package = component.package(&component.purl).map(qualify);
            let aliases =
                if is_for_verdict { aliases::of } else { aliases::stated }(component, package.clone());
            let aliases = aliases.into_iter().map(|alias| match alias {
                Identity::Package(package) => Identity::Package(qualify(package)),
                other => other,
            });
            (package, Vec::from_iter(aliases))
        };
        let mut subject: Vec<_> =
            listings.iter().flat_map(|it| &it.subjects).flat_map(|it| identify(it, None).1).collect();
        deduplicate(&mut subject);
        let (mut components, mut unnamed, mut places) = (Vec::<Artifact>::new(), Vec::new(), BTreeMap::new());
        let all = listings.iter().zip(&systems);
        let all = all.flat_map(|(it, system)| it.components.iter().zip(std::iter::repeat(system.as_deref())));
        for (position, (component, system)) in (1_usize..).zip(all) {
            let (package, aliases) = identify(component, system);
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
        let lists = listings.into_iter().filter(|it| it.format == "purls");
        let listed = lists.flat_map(|it| it.components).map(|it| it.purl).collect();
        Ok(Self { format, components, subject, unnamed, listed })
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
