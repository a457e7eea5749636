//! An SBOM as a whole: the components of all the documents in a file, each listed once.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::hash::Hash;

use super::component::Component;
use super::error::SbomError;
use super::listing::Listing;
use super::{aliases, detect};
use crate::allowance::{self, Heap, Limit};
use crate::artifact::Artifact;
use crate::identity::{Identity, deduplicate};
use crate::package::Package;

/// A map with one entry takes a whole node.
const METADATA_SIZE: usize = 560;
/// What an entry of [`Collector::places`] takes, without the text of its name.
const PLACE_SIZE: usize = 144;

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
        allowance::within(bytes.len(), || {
            let listings = allowance::keep(|| detect::read(&allowance::read_text::<SbomError>(bytes)?))?;
            Collector::collect(listings, is_for_verdict)
        })?
    }
}

/// Turns components into artifacts, and frees each one that it has read.
struct Collector {
    sbom: Sbom,
    is_for_verdict: bool,
    /// The position of each artifact, by key and name.
    places: BTreeMap<(Hash, String), usize>,
    /// The positions of the artifacts that are listed more than once.
    repeated: BTreeSet<usize>,
    /// The bytes that `sbom` holds.
    size: usize,
}

impl Collector {
    fn collect(listings: Vec<Listing>, is_for_verdict: bool) -> Result<Sbom, SbomError> {
        let format = listings.first().ok_or(SbomError::NoAttestedSbom)?.format;
        let count: usize = listings.iter().map(|it| it.components.len()).sum();
        if count > Limit::COMPONENTS {
            return Err(Limit::Components.into());
        }
        listings
            .iter()
            .flat_map(|it| it.components.iter().chain(&it.subjects))
            .try_for_each(Component::check_limits)?;
        let components = Vec::with_capacity(count);
        let sbom = Sbom { format, components, subject: Vec::new(), unnamed: Vec::new(), listed: Vec::new() };
        let mut collector =
            Self { sbom, is_for_verdict, places: BTreeMap::new(), repeated: BTreeSet::new(), size: 0 };
        collector.charge(count * size_of::<Artifact>())?;
        let mut position = 0;
        for listing in listings {
            let system = listing.system()?;
            for subject in &listing.subjects {
                let (_, identities) = collector.identify(subject, None)?;
                collector.charge(growth(&identities))?;
                collector.sbom.subject.extend(identities);
            }
            for component in listing.components {
                position += 1;
                collector.add(&component, position, system.as_deref())?;
                allowance::release(component.heap());
                if listing.format == "purls" {
                    collector.charge(2 * size_of::<String>() + component.purl.heap())?;
                    collector.sbom.listed.push(component.purl);
                }
            }
        }
        let Self { mut sbom, repeated, .. } = collector;
        repeated.into_iter().for_each(|place| tidy(&mut sbom.components[place]));
        deduplicate(&mut sbom.subject);
        sbom.subject.shrink_to_fit();
        sbom.components.shrink_to_fit();
        Ok(sbom)
    }

    fn add(&mut self, component: &Component, position: usize, system: Option<&str>) -> Result<(), SbomError> {
        let (package, aliases) = self.identify(component, system)?;
        let mut artifact = match component.artifact(package)? {
            Some(artifact) => artifact,
            None => {
                let Some(artifact) = component.unnamed_artifact(&aliases) else {
                    return self.describe(format!("component {position} (no id; left out)"));
                };
                let id = Some(component.label()).filter(|id| !id.is_empty()).unwrap_or("no id");
                self.describe(format!("component {position} ({id}; identified as {})", artifact.name))?;
                artifact
            }
        };
        let size = match self.places.entry((artifact.sha256, artifact.name.clone())) {
            Entry::Occupied(entry) => {
                let size = growth(&aliases);
                self.repeated.insert(*entry.get());
                self.sbom.components[*entry.get()].aliases.extend(aliases);
                size
            }
            Entry::Vacant(entry) => {
                allowance::spend(PLACE_SIZE + artifact.name.len())?;
                entry.insert(self.sbom.components.len());
                artifact.aliases.extend(aliases);
                tidy(&mut artifact);
                let metadata =
                    artifact.metadata.iter().map(|(name, value)| METADATA_SIZE + name.heap() + value.heap());
                let size = metadata.sum::<usize>() + artifact.name.heap() + artifact.aliases.heap();
                self.sbom.components.push(artifact);
                size
            }
        };
        Ok(self.charge(size)?)
    }

    /// The package that the component states as its own, and all its identities.
    fn identify(
        &self,
        component: &Component,
        system: Option<&str>,
    ) -> Result<(Option<Package>, Vec<Identity>), Limit> {
        let cost = component.cost(system);
        allowance::work(cost)?;
        // A URL can give both a package and its source package.
        let _reserved = allowance::lend(|| allowance::spend(cost.saturating_mul(2)))?;
        let qualify = |it: Package| {
            if self.is_for_verdict { component.qualify(it, system) } else { it.with_epoch_only() }
        };
        let package = component.package(&component.purl).map(qualify);
        let aliases =
            if self.is_for_verdict { aliases::of } else { aliases::stated }(component, package.clone());
        if aliases.len() > Limit::IDENTITIES {
            return Err(Limit::Identities);
        }
        let aliases = aliases.into_iter().map(|alias| match alias {
            Identity::Package(package) => Identity::Package(qualify(package)),
            other => other,
        });
        Ok((package, aliases.collect()))
    }

    fn describe(&mut self, unnamed: String) -> Result<(), SbomError> {
        self.charge(2 * size_of::<String>() + unnamed.heap())?;
        self.sbom.unnamed.push(unnamed);
        Ok(())
    }

    fn charge(&mut self, bytes: usize) -> Result<(), Limit> {
        self.size += bytes;
        if self.size > Limit::PARSED { Err(Limit::Parsed) } else { allowance::spend(bytes) }
    }
}

/// What these identities take in a list that grows by doubling.
fn growth(identities: &[Identity]) -> usize {
    identities.iter().map(|identity| 2 * size_of::<Identity>() + identity.heap()).sum()
}

/// Removes the aliases that say nothing new.
fn tidy(Artifact { aliases, sha256, .. }: &mut Artifact) {
    aliases.retain(|alias| *alias != Identity::Digest(*sha256));
    deduplicate(aliases);
    aliases.shrink_to_fit();
}
