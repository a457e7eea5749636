//! A package file that is about to be installed.

use std::path::PathBuf;

use quorate_notary::{Artifacts, Error, Identity, Package, Source, SourceError};
use serde::Deserialize;

/// Stands for the repository of a file that was named directly.
pub(super) const LOCAL: &str = "local";
/// Stands for a repository that could be any.
pub(super) const UNKNOWN: &str = "*";

/// A package file, as its package manager describes it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PackageFile {
    /// Where the file is.
    pub path: PathBuf,
    /// The type of its package URL: `deb` or `rpm`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The name of the package.
    pub name: String,
    /// Its version, with the epoch and the release.
    pub version: String,
    /// The repositories that offer it. It is empty for a file that was named directly. If the origin is uncertain, it lists all
    /// that are possible, where `local` is such a file and `*` is any repository.
    pub repositories: Vec<String>,
}

/// Hashes package files. Besides the packages that its own metadata names, each is the package that its package manager takes it
/// for, so an untrust of any of them stops a file that has no record.
pub async fn hash(files: &[&PackageFile]) -> Result<Artifacts, Error> {
    // A directory would yield several artifacts, and the names would no longer line up.
    if let Some(file) = files.iter().find(|file| file.path.is_dir()) {
        return Err(SourceError::NotSingle(file.path.display().to_string()).into());
    }
    let sources: Vec<_> = files.iter().map(|file| Source::Path(file.path.clone())).collect();
    let mut artifacts = Artifacts::hash(sources).await?.all().to_vec();
    for (artifact, PackageFile { kind, name, version, .. }) in artifacts.iter_mut().zip(files) {
        let package = Package::of_distribution(kind, name, version)
            .ok_or_else(|| SourceError::InvalidPackage(format!("pkg:{kind}/{name}@{version}")))?;
        let package = Identity::Package(package);
        if !artifact.aliases.contains(&package) {
            artifact.aliases.push(package);
        }
    }
    Ok(artifacts.into())
}
