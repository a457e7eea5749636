//! A component in any format of SBOM, and the key of the artifact that stands for it.
//!
//! Contract: the key depends only on `group`, `name`, `version`, `purl` and `hashes`, by rules that never change, because
//! records are stored under it. The other fields only give aliases, or identify a component that has none of these.

use std::collections::BTreeSet;

use quorate_core::hash::Hash;

use super::error::SbomError;
use crate::artifact::{Artifact, Kind, PURL};
use crate::identity::Identity;
use crate::package::Package;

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
    /// As `name: value`. Only those of an image and those that name a source package are used, so parsers may skip the others.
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

impl Component {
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

/// Whether a CycloneDX type or an SPDX purpose is that of a container image.
pub(super) fn is_container(kind: &str) -> bool {
    kind.eq_ignore_ascii_case("container")
}
