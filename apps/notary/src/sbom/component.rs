//! A component in any format of SBOM, and the artifact that stands for it.

use std::collections::BTreeSet;

use quorate_core::hash::Hash;

use super::error::SbomError;
use crate::artifact::{Artifact, Kind, PURL};
use crate::package::Package;

/// What an SBOM does not give is empty.
#[derive(Debug, Default)]
pub(super) struct Component {
    /// By which an SPDX document refers to it.
    pub(super) id: String,
    pub(super) group: String,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) purl: String,
    /// Algorithm and value.
    pub(super) hashes: Vec<(String, String)>,
}

impl Component {
    pub(super) fn artifact(&self) -> Result<Artifact, SbomError> {
        let (group, version) = (self.group.trim(), self.version.trim());
        let name = format!("{group}{}{}", if group.is_empty() { "" } else { "/" }, self.name.trim());
        let mut package = Package::parse(&self.purl);
        if let Some(package) = package.as_mut().filter(|package| package.version.is_empty()) {
            version.clone_into(&mut package.version);
        }
        let package = package.map(|package| Artifact::from_package(package, Kind::Component));
        let hashes = self.hashes();
        if let Some(hex) = hashes.iter().find_map(|hash| hash.strip_prefix("sha256:")) {
            let sha256 = Hash::from_hex(hex)
                .map_err(|_| SbomError::InvalidDigest { name: name.clone(), hex: hex.to_owned() })?;
            let purl = package.map(|package| package.name);
            let name = purl.clone().unwrap_or_else(|| format!("{name} {version}").trim().to_owned());
            let metadata = purl.map(|purl| (PURL.to_owned(), purl)).into_iter().collect();
            return Ok(Artifact { metadata, ..Artifact::new(name, Kind::Component, sha256) });
        }
        if package.is_none() && name.is_empty() {
            return Err(SbomError::UnidentifiedComponent);
        }
        // A file has no version. Without its checksum, any file of that name would be the same.
        let version = hashes.last().filter(|_| version.is_empty()).map_or(version, String::as_str);
        Ok(package
            .unwrap_or_else(|| Artifact::from_package(Package::generic(&name, version), Kind::Component)))
    }

    /// As `sha256:HEX`. Tools write zeros where a format demands a checksum that they have not computed.
    fn hashes(&self) -> BTreeSet<String> {
        let given = self.hashes.iter().filter(|(_, value)| value.trim().bytes().any(|digit| digit != b'0'));
        given
            .map(|(name, value)| format!("{}:{}", name.trim().replace('-', ""), value.trim()).to_lowercase())
            .collect()
    }
}

/// SPDX lists what it describes among the components. A document that describes several is a plain list of them.
pub(super) fn without_subject(
    mut components: Vec<Component>,
    described: &BTreeSet<String>,
) -> Vec<Component> {
    let is_described = |component: &Component| described.contains(&component.id);
    if components.len() > 1 && components.iter().filter(|component| is_described(component)).count() == 1 {
        components.retain(|component| !is_described(component));
    }
    components
}

/// What a relationship of SPDX 2 says that the document describes.
pub(super) fn described_in(from: &str, relationship: &str, to: &str) -> Option<String> {
    match (from, relationship, to) {
        ("SPDXRef-DOCUMENT", "DESCRIBES", id) | (id, "DESCRIBED_BY", "SPDXRef-DOCUMENT") => {
            Some(id.to_owned())
        }
        _ => None,
    }
}
