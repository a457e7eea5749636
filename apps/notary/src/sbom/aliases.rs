//! Finds every identity that an SBOM gives for a component.
//!
//! Contract: an alias can only make a component fail, so a value that is not a valid identity is ignored, not an error.

use quorate_core::hash::Hash;

use super::component::Component;
use crate::identity::Identity;
use crate::package::Package;

/// How the properties end that hold a digest of an image, in lowercase letters. Layers are shared with other images.
const IMAGE_PROPERTIES: [&str; 7] =
    ["imageid", "imagedigest", "repodigest", "repodigests", "manifestdigest", "indexdigest", "configdigest"];

/// The length to which git abbreviates a commit id by default.
const SHORT_COMMIT_DIGITS: usize = 7;

/// The identities of the component, including its key. The list may contain duplicates.
pub(super) fn of(component: &Component) -> Vec<Identity> {
    let mut found = Vec::new();
    // Many tools use the package URL as the `bom-ref`.
    let url = if component.purl.is_empty() { &component.other_id } else { &component.purl };
    add_package(component, url, &mut found);
    let has_url = !component.purl.is_empty() && !found.is_empty();
    for reference in component.references.iter().filter(|reference| *reference != url) {
        add_package(component, reference, &mut found);
        found.extend(content_identifier(reference.trim()));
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
fn add_package(component: &Component, url: &str, found: &mut Vec<Identity>) {
    let Some(package) = component.package(url) else { return };
    let (image, commit) = (package.digest(), package.commit_id().and_then(Identity::commit));
    found.push(Identity::Package(package));
    found.extend(image.map(Identity::Digest).into_iter().chain(commit));
    for list in ["checksum", "checksums"].into_iter().filter_map(|key| Package::qualifier(url, key)) {
        let checksums = list.split(',').filter_map(|checksum| checksum.split_once(':'));
        found.extend(checksums.filter_map(|(algorithm, hex)| checksum(algorithm, hex)));
    }
    found.extend(Package::qualifier(url, "vcs_url").and_then(|url| pinned_commit(&url)));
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
