//! The packages of an index, and the downloads of those whose SHA-256 it does not state.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{io, panic, thread};

use quorate_core::hash::Hash;
use quorate_verdict::{Artifact, Identity, Kind, PURL, Package};
use sha2::{Digest as _, Sha256, Sha512};

use super::checksum::{Checksum, mismatch};
use super::location::Location;
use crate::error::Error;

const CONCURRENT_DOWNLOADS: usize = 4;
/// The limit for a package whose size is not listed.
const MAX_PACKAGE_BYTES: u64 = 16 << 30;

/// The fields as the index states them. A missing field is empty.
#[derive(Default)]
pub(super) struct Fields {
    pub(super) name: String,
    /// With the epoch and the release.
    pub(super) version: String,
    /// The `Source` field, or the name of the source RPM.
    pub(super) source: String,
    pub(super) file: String,
    pub(super) size: String,
    pub(super) sha256: String,
    pub(super) sha512: String,
}

/// A package whose fields are valid.
#[derive(Debug)]
pub(super) struct Listed {
    pub(super) package: Package,
    source: Option<Package>,
    /// The last component of its path, or the name of the package.
    name: String,
    path: String,
    size: Option<u64>,
    pub(super) checksum: Checksum,
}

impl Fields {
    /// `kind` is the type of the package URL.
    pub(super) fn validate(self, kind: &str) -> io::Result<Listed> {
        let Self { name, version, source, file, size, sha256, sha512 } = self;
        let Some(package) = Package::of_distribution(kind, &name, &version) else {
            return Err(io::Error::other("an entry has no package name or no version"));
        };
        let Some(checksum) = Checksum::parse(&sha256, &sha512) else {
            return Err(io::Error::other(format!("{name} {version} is listed without a SHA-256 or SHA-512")));
        };
        let name = file.rsplit('/').next().filter(|file| !file.is_empty()).unwrap_or(&name).to_owned();
        Ok(Listed {
            source: package.source(&source),
            package,
            name,
            path: file,
            size: size.parse().ok(),
            checksum,
        })
    }
}

impl Listed {
    fn into_artifact(self, sha256: Hash) -> Artifact {
        let artifact = Artifact {
            size: self.size.unwrap_or_default(),
            metadata: [(PURL.to_owned(), self.package.to_string())].into(),
            aliases: vec![Identity::Package(self.package)],
            ..Artifact::new(self.name, Kind::Component, sha256)
        };
        artifact.built_from(self.source)
    }

    /// Downloads the package and returns its SHA-256.
    fn download(&self, file: &Location, expected: &[u8; 64]) -> Result<Hash, Error> {
        let (mut sha256, mut sha512) = (Sha256::new(), Sha512::new());
        let mut allowed = self.size.unwrap_or(MAX_PACKAGE_BYTES);
        let exists = file.stream(&mut |piece| {
            allowed =
                allowed.checked_sub(piece.len() as u64).ok_or("it is larger than the repository lists")?;
            sha256.update(piece);
            sha512.update(piece);
            Ok(())
        })?;
        if !exists {
            return Err(file.error(
                "it does not exist or may not be read, and the index has only its SHA-512, but a record needs its SHA-256",
            ));
        }
        if sha512.finalize()[..] != expected[..] {
            return Err(file.error(mismatch("SHA-512")));
        }
        Ok(Hash::new(sha256.finalize().into()))
    }
}

/// `locate` turns the path that an index states into the location of that file.
pub(super) fn artifacts(
    listed: Vec<Listed>,
    locate: impl Fn(&str) -> Result<Location, Error> + Sync,
) -> Result<Vec<Artifact>, Error> {
    // The index of each architecture repeats the packages that suit all of them.
    let unknown: BTreeMap<_, _> = listed
        .iter()
        .filter_map(|it| if let Checksum::Sha512(sha512) = it.checksum { Some((sha512, it)) } else { None })
        .collect();
    let unknown = Vec::from_iter(unknown);
    let has_failed = AtomicBool::new(false);
    let download = |share: &[([u8; 64], &Listed)]| {
        let wanted = share.iter().take_while(|_| !has_failed.load(Ordering::Relaxed));
        let digests = wanted.map(|(sha512, it)| Ok((*sha512, it.download(&locate(&it.path)?, sha512)?)));
        digests.collect::<Result<Vec<_>, Error>>().inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
    };
    let shares = thread::scope(|scope| {
        let shares = unknown.chunks(unknown.len().div_ceil(CONCURRENT_DOWNLOADS).max(1));
        let workers: Vec<_> = shares.map(|share| scope.spawn(|| download(share))).collect();
        let results =
            workers.into_iter().map(|it| it.join().unwrap_or_else(|cause| panic::resume_unwind(cause)));
        results.collect::<Result<Vec<_>, _>>()
    })?;
    let learned: BTreeMap<_, _> = shares.into_iter().flatten().collect();
    let artifact = |it: Listed| match it.checksum {
        Checksum::Sha256(sha256) => it.into_artifact(sha256),
        Checksum::Sha512(sha512) => it.into_artifact(learned[&sha512]),
    };
    Ok(listed.into_iter().map(artifact).collect())
}
