//! Finds the source package that an SBOM gives for a package of a distribution.
//!
//! Syft writes it into the package URL in every format. Trivy uses properties in CycloneDX and in its own JSON, and `sourceInfo`
//! in SPDX.

use super::component::{Component, TRIVY_PROPERTY};
use crate::package::Package;

/// The source packages of a component whose own package is `binary`. The list may contain duplicates.
pub(super) fn of(component: &Component, binary: &Package) -> Vec<Package> {
    let urls = [&component.purl, &component.other_id].into_iter().chain(&component.references);
    let described =
        component.source_info.iter().filter_map(|it| it.trim().strip_prefix("built package from:"));
    let properties = from_properties(&component.properties);
    let stated = described.chain(properties.as_deref()).filter_map(|statement| binary.source(statement));
    urls.filter_map(|url| binary.source_in(url)).chain(stated).collect()
}

fn from_properties(properties: &[String]) -> Option<String> {
    let value = |field: &str| {
        let values = properties.iter().filter_map(|it| it.strip_prefix(TRIVY_PROPERTY)?.strip_prefix(field));
        values.filter_map(|rest| rest.strip_prefix(':')).map(str::trim).find(|value| !value.is_empty())
    };
    let name = value("Name")?;
    let Some(version) = value("Version") else { return Some(name.to_owned()) };
    let epoch = value("Epoch").map(|epoch| format!("{epoch}:")).unwrap_or_default();
    let release = value("Release").map(|release| format!("-{release}")).unwrap_or_default();
    Some(format!("{name} {epoch}{version}{release}"))
}
