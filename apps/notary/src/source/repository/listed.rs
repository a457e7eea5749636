//! One package of an index.

use std::io;

use quorate_core::hash::Hash;

use crate::artifact::{Artifact, Kind, PURL};
use crate::identity::Identity;
use crate::package::Package;

/// The fields as the index states them. A missing field is empty.
#[derive(Default)]
pub(super) struct Listed {
    pub(super) name: String,
    /// With the epoch and the release.
    pub(super) version: String,
    /// The `Source` field, or the name of the source RPM.
    pub(super) source: String,
    pub(super) file: String,
    pub(super) size: String,
    pub(super) sha256: String,
}

impl Listed {
    /// `kind` is the type of the package URL.
    pub(super) fn into_artifact(self, kind: &str) -> io::Result<Artifact> {
        let Self { name, version, source, file, size, sha256 } = self;
        let Some(package) = Package::of_distribution(kind, &name, &version) else {
            return Err(io::Error::other("an entry has no package name or no version"));
        };
        let Ok(sha256) = Hash::from_hex(&sha256.to_ascii_lowercase()) else {
            return Err(io::Error::other(format!("{name} {version} is listed without a SHA-256")));
        };
        let file = file.rsplit('/').next().filter(|file| !file.is_empty()).unwrap_or(&name);
        let source = package.source(&source);
        let artifact = Artifact {
            size: size.parse().unwrap_or_default(),
            metadata: [(PURL.to_owned(), package.to_string())].into(),
            aliases: vec![Identity::Package(package)],
            ..Artifact::new(file.to_owned(), Kind::Component, sha256)
        };
        Ok(artifact.built_from(source))
    }
}
