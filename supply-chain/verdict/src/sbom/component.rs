//! A component in any format of SBOM, and the key of the artifact that stands for it.
//!
//! Contract: the key depends only on `group`, `name`, `version`, `purl` and `hashes`, by rules that never change, because
//! records are stored under it. The other fields only give aliases, or identify a component that has none of these.

use std::collections::BTreeSet;

use quorate_core::hash::Hash;

use super::error::SbomError;
use crate::allowance::{self, Heap, Limit};
use crate::artifact::{Artifact, Kind, PURL};
use crate::identity::Identity;
use crate::package::Package;

/// How the names of Trivy's properties for a source package begin.
pub(super) const TRIVY_PROPERTY: &str = "aquasecurity:trivy:Src";
/// The properties in which Syft and Trivy give the module stream of an RPM.
pub(super) const STREAM_PROPERTIES: [&str; 2] =
    ["syft:metadata:modularityLabel", "aquasecurity:trivy:Modularitylabel"];

/// What an SBOM does not give is empty.
#[derive(Debug, Default)]
pub(super) struct Component {
    /// By which an SPDX document refers to it.
    pub(super) id: String,
    /// By which another format refers to it, such as the `bom-ref` of CycloneDX.
    pub(super) other_id: String,
    pub(super) group: String,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) purl: String,
    /// Algorithm and value.
    pub(super) hashes: Vec<(String, String)>,

    /// Further identifiers of any type, such as package URLs and gitoids.
    pub(super) references: Vec<String>,
    /// The URLs from which it was obtained.
    pub(super) downloads: Vec<String>,
    /// Algorithm and value for the files in which it is distributed.
    pub(super) download_hashes: Vec<(String, String)>,
    /// The URLs of its source repositories.
    pub(super) repositories: Vec<String>,
    /// Whether the SBOM gives it the type of a container image.
    pub(super) is_container: bool,
    /// Whether the SBOM gives it the type of an operating system.
    pub(super) is_system: bool,
    /// As `name: value`. Parsers may skip them unless it is an image, or they have [one that counts](has_package_property).
    pub(super) properties: Vec<String>,
    /// What SPDX says in prose about its origin.
    pub(super) source_info: Vec<String>,
}

/// An external reference of CycloneDX.
#[derive(Debug, Default)]
pub(super) struct ExternalReference {
    pub(super) kind: String,
    pub(super) url: String,
    pub(super) hashes: Vec<(String, String)>,
}

impl Heap for Component {
    fn heap(&self) -> usize {
        let lists =
            [&self.references, &self.downloads, &self.repositories, &self.properties, &self.source_info];
        let texts: usize = self.fields().into_iter().map(Heap::heap).sum();
        texts
            + lists.into_iter().map(Heap::heap).sum::<usize>()
            + self.hashes.heap()
            + self.download_hashes.heap()
    }
}

impl Component {
    fn fields(&self) -> [&String; 6] {
        [&self.id, &self.other_id, &self.group, &self.name, &self.version, &self.purl]
    }

    /// Fails if a field or a list exceeds its limit. No identity may be derived before this has passed.
    pub(super) fn check_limits(&self) -> Result<(), Limit> {
        let lists = [&self.references, &self.downloads, &self.repositories, &self.source_info];
        let hashes = self.hashes.len() + self.download_hashes.len();
        if lists.into_iter().map(Vec::len).sum::<usize>() + hashes > Limit::IDENTITIES {
            return Err(allowance::exceed(Limit::Identities));
        }
        let hashes = self.hashes.iter().flat_map(|(algorithm, value)| [algorithm, value]);
        let streams =
            self.properties.iter().filter(|it| STREAM_PROPERTIES.iter().any(|name| it.starts_with(name)));
        let mut texts = self.fields().into_iter().chain(&self.references).chain(hashes).chain(streams);
        if texts.any(|text| text.len() > Limit::FIELD) {
            Err(allowance::exceed(Limit::Field))
        } else {
            Ok(())
        }
    }

    /// An upper estimate of the bytes that are read or copied to find its identities, each of which can repeat the other fields.
    pub(super) fn cost(&self, system: Option<&str>) -> usize {
        let fields: usize = self.fields().into_iter().chain(&self.properties).map(|it| it.len() + 1).sum();
        let urls = self.references.iter().chain(&self.source_info);
        let longest = urls.clone().map(String::len).max().unwrap_or_default();
        (urls.count() + 3).saturating_mul(fields + longest + system.map_or(0, str::len))
    }

    /// Frees what cannot give an identity.
    pub(super) fn compact(&mut self) {
        self.references.retain(|reference| !is_cpe(reference));
        self.downloads.retain(|url| !url.is_empty());
        // Only a SHA-256 of a download is an alias.
        self.download_hashes.retain(|(_, hex)| hex.len() >= 64);
        [&mut self.references, &mut self.downloads, &mut self.repositories]
            .into_iter()
            .for_each(Vec::shrink_to_fit);
        [&mut self.hashes, &mut self.download_hashes].into_iter().for_each(Vec::shrink_to_fit);
    }

    /// Returns `None` if the component has no name, no package URL and no SHA-256. `package` is the parsed `purl`.
    pub(super) fn artifact(&self, package: Option<Package>) -> Result<Option<Artifact>, SbomError> {
        let version = self.version.trim();
        // A URL with an uppercase scheme has never been the key, so it is only an alias.
        let package = package.filter(|_| self.purl.trim_start().starts_with("pkg:"));
        let hashes = self.hashes();
        if let Some(hex) = hashes.iter().find_map(|hash| hash.strip_prefix("sha256:")) {
            let sha256 = Hash::from_hex(hex)
                .map_err(|_| SbomError::InvalidDigest { name: self.full_name(), hex: hex.to_owned() })?;
            let purl = package.map(|package| package.to_string());
            let name =
                purl.clone().unwrap_or_else(|| format!("{} {version}", self.full_name()).trim().to_owned());
            let metadata = purl.map(|purl| (PURL.to_owned(), purl)).into_iter().collect();
            return Ok(Some(Artifact { metadata, ..Artifact::new(name, Kind::Component, sha256) }));
        }
        // A file has no version. Without its checksum, any file of that name would be the same.
        let version = hashes.last().filter(|_| version.is_empty()).map_or(version, String::as_str);
        let package = package.or_else(|| {
            let name = self.full_name();
            (!name.is_empty()).then(|| Package::generic(&name, version))
        });
        Ok(package.map(|package| Artifact::from_package(package, Kind::Component)))
    }

    /// The artifact for a component for which [`Component::artifact`] has none. Returns `None` if nothing identifies it.
    pub(super) fn unnamed_artifact(&self, aliases: &[Identity]) -> Option<Artifact> {
        let id = || Some(self.label().to_owned()).filter(|id| !id.is_empty());
        let version = self.hashes().pop_last().or_else(id).or_else(|| Some(aliases.first()?.to_string()))?;
        Some(Artifact::from_package(Package::generic("unnamed", &version), Kind::Component))
    }

    /// Its id in the document.
    pub(super) fn label(&self) -> &str {
        if self.id.is_empty() { self.other_id.trim() } else { self.id.trim() }
    }

    /// The name with its group.
    pub(super) fn full_name(&self) -> String {
        let group = self.group.trim();
        format!("{group}{}{}", if group.is_empty() { "" } else { "/" }, self.name.trim())
    }

    /// Parses one of its package URLs. A URL without a version gets that of the component.
    pub(super) fn package(&self, url: &str) -> Option<Package> {
        let mut package = Package::parse(url)?;
        if package.version.is_empty() {
            self.version.trim().clone_into(&mut package.version);
        }
        Some(package)
    }

    /// Adds what the rest of the SBOM says about one of its packages. `system` is the release of the only operating system.
    pub(super) fn qualify(&self, package: Package, system: Option<&str>) -> Package {
        let is_stream = |(name, _): &(&str, &str)| STREAM_PROPERTIES.contains(name);
        let stream = self.properties.iter().filter_map(|it| it.split_once(": ")).find(is_stream);
        let package = stream.into_iter().fold(package, |package, (_, label)| package.in_stream(label));
        let package = system.into_iter().fold(package, Package::in_release);
        // cyclonedx-gomod gives a package its import path as its name too.
        if self.purl.contains("type=package") { package } else { package.with_module_name(self.name.trim()) }
    }

    /// Reads a CycloneDX type or an SPDX purpose.
    pub(super) fn add_type(&mut self, kind: &str) {
        let letters = kind.bytes().filter(u8::is_ascii_alphabetic).map(|letter| letter.to_ascii_lowercase());
        self.is_container |= kind.eq_ignore_ascii_case("container");
        self.is_system |= letters.eq(*b"operatingsystem");
    }

    pub(super) fn is_image(&self) -> bool {
        self.is_container || self.purl.starts_with("pkg:oci/") || self.purl.starts_with("pkg:docker/")
    }

    /// Keeps a reference to the component itself. The hashes of a website or a licence do not identify it.
    pub(super) fn add_external_reference(
        &mut self,
        ExternalReference { kind, url, hashes }: ExternalReference,
    ) {
        // Syft writes the digests of a jar as build metadata without a URL.
        if kind.contains("distribution") || (kind == "build-meta" && url.is_empty()) {
            self.downloads.push(url);
            self.download_hashes.extend(hashes);
        } else if kind == "vcs" {
            self.repositories.push(url);
        }
    }

    /// As `sha256:HEX`. Tools write zeros where a format demands a checksum that they have not computed.
    fn hashes(&self) -> BTreeSet<String> {
        let given = self.hashes.iter().filter(|(_, value)| value.trim().bytes().any(|digit| digit != b'0'));
        given
            .map(|(name, value)| format!("{}:{}", name.trim().replace('-', ""), value.trim()).to_lowercase())
            .collect()
    }
}

/// Whether a text has the name of a property that gives a source package or a module stream.
pub(super) fn has_package_property(text: &str) -> bool {
    text.contains(TRIVY_PROPERTY) || STREAM_PROPERTIES.iter().any(|name| text.contains(name))
}

/// Syft lists many CPEs for each package. One is needed only if it has a qualifier, which could name a source package.
pub(super) fn is_cpe(reference: &str) -> bool {
    reference.starts_with("cpe:") && !reference.contains('?')
}

/// Fails if one list has too many components. In SPDX, one of them may turn out to be the subject.
pub(super) fn admit(count: usize) -> Result<(), Limit> {
    if count > Limit::COMPONENTS + 1 { Err(allowance::exceed(Limit::Components)) } else { Ok(()) }
}

/// Adds a component whose fields have been charged.
pub(super) fn add(components: &mut Vec<Component>, component: Component) -> Result<(), Limit> {
    admit(components.len() + 1)?;
    allowance::push(components, component)
}

/// Concatenates two lists of components.
pub(super) fn join(mut first: Vec<Component>, second: Vec<Component>) -> Result<Vec<Component>, Limit> {
    if first.is_empty() || second.is_empty() {
        return Ok(if first.is_empty() { second } else { first });
    }
    admit(first.len() + second.len())?;
    // Unlike adding one at a time, this leaves no spare capacity while both lists exist.
    allowance::spend((first.len() + second.len()) * size_of::<Component>())?;
    first.reserve_exact(second.len());
    first.extend(second);
    Ok(first)
}
