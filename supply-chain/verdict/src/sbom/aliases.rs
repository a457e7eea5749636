//! Finds every identity that an SBOM gives for a component.
//!
//! Contract: an alias can only make a component fail, so a value that is not a valid identity is ignored, not an error.

use percent_encoding::percent_decode_str;
use quorate_core::hash::Hash;

use super::component::{Component, TRIVY_PROPERTY};
use super::coordinates;
use crate::identity::Identity;
use crate::package::Package;

/// How the properties end that hold a digest of an image, in lowercase letters. Layers are shared with other images.
const IMAGE_PROPERTIES: [&str; 7] =
    ["imageid", "imagedigest", "repodigest", "repodigests", "manifestdigest", "indexdigest", "configdigest"];

/// The length to which git abbreviates a commit id by default.
const SHORT_COMMIT_DIGITS: usize = 7;

/// The identities of the component, including its key. The list may contain duplicates. `package` is the parsed `purl`.
pub(super) fn of(component: &Component, package: Option<Package>) -> Vec<Identity> {
    let named = coordinates::of(component, package.as_ref());
    let mut found = stated(component, package);
    let binary = found.iter().find_map(|identity| match identity {
        Identity::Package(package) if package.distribution().is_some() => Some(package),
        _ => None,
    });
    let sources = binary.map(|binary| source_packages(component, binary)).unwrap_or_default();
    found.extend(sources.into_iter().chain(named).map(Identity::Package));
    found
}

/// Like [`of`], without the source packages and the packages that are inferred from names.
pub(super) fn stated(component: &Component, package: Option<Package>) -> Vec<Identity> {
    let (mut found, has_url) = (Vec::new(), package.is_some());
    match package {
        Some(package) => add_package(Some(package), &component.purl, &mut found),
        // Many tools use the package URL as the `bom-ref`.
        None => add_package(component.package(&component.other_id), &component.other_id, &mut found),
    }
    for reference in &component.references {
        // Syft lists many CPEs for each package, and none of them is an identity.
        if *reference != component.purl && !reference.starts_with("cpe:") {
            add_package(component.package(reference), reference, &mut found);
            found.extend(content_identifier(reference.trim()));
        }
    }
    let version = component.version.trim();
    if !has_url && !component.name.trim().is_empty() && !version.is_empty() {
        found.push(Identity::Package(Package::generic(&component.full_name(), version)));
    }
    let hashes = component.hashes.iter().chain(&component.download_hashes);
    found.extend(hashes.filter_map(|(algorithm, hex)| checksum(algorithm, hex)));
    found.extend(pinned_digest(version));
    found.extend(component.downloads.iter().filter_map(|url| pinned_commit(url)));
    // A repository reference may point at any commit, such as the one that a binary was built from. The component is that commit
    // only if its version says so.
    let is_version = |commit: &Identity| {
        matches!(commit, Identity::Commit(id)
            if version.len() >= SHORT_COMMIT_DIGITS && id.starts_with(&version.to_ascii_lowercase()))
    };
    let in_repository =
        |url: &String| pinned_commit(url).filter(is_version).or_else(|| Identity::commit(version));
    found.extend(component.repositories.iter().filter_map(in_repository));
    if component.is_image() {
        found.extend(digest(version));
        found.extend(
            [&component.name].into_iter().chain(&component.downloads).filter_map(|it| pinned_digest(it)),
        );
        found.extend(component.properties.iter().filter_map(|property| image_property(property)));
    }
    found
}

/// Adds a package URL and the identities in its version and qualifiers.
fn add_package(package: Option<Package>, url: &str, found: &mut Vec<Identity>) {
    let Some(package) = package else { return };
    let (image, commit) = (package.digest(), package.commit_id().and_then(Identity::commit));
    found.push(Identity::Package(package));
    found.extend(image.map(Identity::Digest).into_iter().chain(commit));
    for (key, value) in Package::qualifiers(url) {
        let value = || percent_decode_str(value).decode_utf8_lossy();
        if key.eq_ignore_ascii_case("checksum") || key.eq_ignore_ascii_case("checksums") {
            let checksum =
                |text: &str| text.split_once(':').and_then(|(algorithm, hex)| checksum(algorithm, hex));
            found.extend(value().split(',').filter_map(checksum));
        } else if key.eq_ignore_ascii_case("vcs_url") {
            found.extend(pinned_commit(&value()));
        }
    }
}

fn checksum(algorithm: &str, hex: &str) -> Option<Identity> {
    let letters =
        algorithm.bytes().filter(u8::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase());
    letters.eq(*b"sha256").then(|| digest(hex))?
}

/// Tools write zeros where a format demands a checksum that they have not computed.
fn digest(hex: &str) -> Option<Identity> {
    let hex = Some(hex.trim()).filter(|hex| hex.bytes().any(|digit| digit != b'0'))?;
    Hash::from_hex(hex).ok().map(Identity::Digest)
}

/// The digest in `sha256:HEX` or `REPOSITORY@sha256:HEX`.
fn pinned_digest(text: &str) -> Option<Identity> {
    digest(text.trim().rsplit('@').next()?.strip_prefix("sha256:")?)
}

/// The commit in `URL@COMMIT`, as SPDX and pip write it, or in `URL#COMMIT`, as npm and Cargo do.
fn pinned_commit(url: &str) -> Option<Identity> {
    let (url, fragment) = url.trim().split_once('#').unwrap_or((url.trim(), ""));
    // The fragment of an ordinary download is the checksum of the file.
    let is_git = url.starts_with("git") || url.contains(".git");
    let revision = url.rsplit_once('@').and_then(|(_, revision)| Identity::commit(revision));
    revision.or_else(|| Identity::commit(fragment).filter(|_| is_git))
}

/// Reads a gitoid, a Software Heritage id or a plain digest.
fn content_identifier(text: &str) -> Option<Identity> {
    match text.split(';').next()?.rsplit_once(':')? {
        ("gitoid:commit:sha1" | "gitoid:commit:sha256" | "swh:1:rev", id) => Identity::commit(id),
        ("gitoid:blob:sha256" | "sha256", hex) => digest(hex),
        _ => None,
    }
}

fn image_property(property: &str) -> Option<Identity> {
    let (name, value) = property.split_once(": ")?;
    let name: String = name.to_lowercase().chars().filter(char::is_ascii_alphabetic).collect();
    // Labels are inherited from the base image, so they may describe that.
    let is_own = !name.contains("label") && IMAGE_PROPERTIES.iter().any(|suffix| name.ends_with(suffix));
    is_own.then(|| pinned_digest(value).or_else(|| digest(value)))?
}

/// Finds the source package that an SBOM gives for a package of a distribution.
///
/// Syft writes it into the package URL in every format. Trivy uses properties in CycloneDX and in its own JSON, and `sourceInfo`
/// in SPDX.
///
/// The source packages of a component whose own package is `binary`. The list may contain duplicates.
fn source_packages(component: &Component, binary: &Package) -> Vec<Package> {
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
