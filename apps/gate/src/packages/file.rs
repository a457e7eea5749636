//! A package file that is about to be installed.

use std::path::PathBuf;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::files::FileError;
use quorate_notary::{Artifacts, Error, Identity, Package, Source, SourceError};
use serde::Deserialize;

use super::source;

/// How many files are asked for their source package at once. For a Debian package, that starts a process.
const CONCURRENT_READS: usize = 8;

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

/// Hashes package files. Each also gets its package URL and that of its source package as identities, so an untrust of either stops
/// a file that has no record. Debian packages need `dpkg-deb`.
pub async fn hash(files: &[&PackageFile]) -> Result<Artifacts, Error> {
    // A directory would yield several artifacts, and the names would no longer line up.
    if let Some(file) = files.iter().find(|file| file.path.is_dir()) {
        return Err(SourceError::NotSingle(file.path.display().to_string()).into());
    }
    let sources: Vec<_> = files.iter().map(|file| Source::Path(file.path.clone())).collect();
    let mut artifacts = Artifacts::hash(sources).await?.all().to_vec();
    let reads: Vec<_> = files.iter().map(|file| read_source(file.path.clone())).collect();
    let stated: Vec<_> = futures::stream::iter(reads).buffered(CONCURRENT_READS).try_collect().await?;
    for ((artifact, PackageFile { kind, name, version, .. }), stated) in
        artifacts.iter_mut().zip(files).zip(stated)
    {
        let package = Package::of_distribution(kind, name, version)
            .ok_or_else(|| SourceError::InvalidPackage(format!("pkg:{kind}/{name}@{version}")))?;
        let source = package.source(&stated);
        artifact.aliases.extend([package].into_iter().chain(source).map(Identity::Package));
    }
    Ok(artifacts.into())
}

async fn read_source(path: PathBuf) -> Result<String, FileError> {
    let failed = FileError::io("find the source package of", path.clone());
    tokio::task::spawn_blocking(move || source::read(&path))
        .await
        .unwrap_or_else(|error| Err(error.into()))
        .map_err(failed)
}
