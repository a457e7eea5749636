//! Artifacts, and the SHA-256 by which they are known. Files are read once, in pieces, several files at a time.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_core::hash::Hash;
use sha2::{Digest as _, Sha256};

use crate::error::CliError;

/// How much of a file is in memory at a time, bytes.
const PIECE: usize = 256 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    File,
    /// A commit of a git repository.
    Git,
    /// Only the hash is known.
    Hash,
    /// A folder as a whole.
    Folder,
    /// A container image for one platform.
    Image,
    /// A package that was named by its URL.
    Package,
    /// A package or a file that an SBOM lists.
    Component,
}

impl Kind {
    pub(super) const ALL: [Self; 7] =
        [Self::File, Self::Git, Self::Hash, Self::Folder, Self::Image, Self::Package, Self::Component];

    /// The word in records and documents.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Git => "git",
            Self::Hash => "hash",
            Self::Folder => "folder",
            Self::Image => "image",
            Self::Package => "package",
            Self::Component => "component",
        }
    }
}

/// An artifact that was hashed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Artifact {
    /// A path as it was found, `git:` and the commit's id, or the hash.
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// Bytes; 0 for a bare hash.
    pub(crate) size: u64,
    pub(crate) sha256: Hash,
    /// What is recorded about it without being asked for: the id and the subject of a commit.
    pub(crate) metadata: BTreeMap<String, String>,
}

impl Artifact {
    /// Its key in a ledger: 64 lowercase hex digits.
    pub(crate) fn key(&self) -> String {
        self.sha256.to_string()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Found {
    /// A file that is still to be hashed.
    File(PathBuf),
    Ready(Artifact),
}

/// Hashes what is not hashed yet; calls `progress` after each. The order stays.
pub(crate) async fn digest_all(found: Vec<Found>, progress: impl Fn()) -> Result<Vec<Artifact>, CliError> {
    let at_once = std::thread::available_parallelism().map_or(1, usize::from).clamp(1, 16);
    let hashed = futures::stream::iter(found).map(digest).buffered(at_once).inspect(|_| progress());
    hashed.try_collect().await
}

async fn digest(found: Found) -> Result<Artifact, CliError> {
    let path = match found {
        Found::Ready(artifact) => return Ok(artifact),
        Found::File(path) => path,
    };
    let work = tokio::task::spawn_blocking(move || file(path));
    work.await.map_err(|error| CliError::other(format!("hashing failed: {error}")))?
}

fn file(path: PathBuf) -> Result<Artifact, CliError> {
    let (sha256, size) = sha256_of_file(&path)?;
    Ok(Artifact {
        name: path.to_string_lossy().into_owned(),
        kind: Kind::File,
        size,
        sha256,
        metadata: [].into(),
    })
}

/// SHA-256 and length of a file.
pub(crate) fn sha256_of_file(path: &Path) -> Result<(Hash, u64), CliError> {
    let mut file = File::open(path).map_err(CliError::io("open", path))?;
    let mut piece = vec![0; PIECE];
    let (mut hasher, mut size) = (Sha256::new(), 0_u64);
    loop {
        let read = match file.read(&mut piece) {
            Ok(0) => return Ok((Hash::new(hasher.finalize().into()), size)),
            Ok(read) => read,
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(CliError::io("read", path)(error)),
        };
        hasher.update(&piece[..read]);
        size += u64::try_from(read).unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    #[tokio::test]
    async fn files_of_any_length_have_the_digest_of_their_bytes() {
        let dir = tempfile::tempdir().unwrap();
        let mut found = Vec::new();
        let mut expected = Vec::new();
        for len in [0, 1, PIECE - 1, PIECE, PIECE + 1, 3 * PIECE] {
            let bytes: Vec<u8> = (0..len).map(|i| u8::try_from(i % 251).unwrap()).collect();
            let path = dir.path().join(len.to_string());
            std::fs::write(&path, &bytes).unwrap();
            found.push(Found::File(path));
            expected.push((sha256(&[&bytes]), u64::try_from(len).unwrap()));
        }
        let artifacts = digest_all(found, || ()).await.unwrap();
        let got: Vec<_> = artifacts.iter().map(|artifact| (artifact.sha256, artifact.size)).collect();
        assert_eq!(got, expected);
    }

    #[tokio::test]
    async fn one_unreadable_file_stops_it_all_and_is_named() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("a"), "a").unwrap();
        let found = vec![Found::File(dir.path().join("a")), Found::File(dir.path().join("gone"))];
        let error = digest_all(found, || ()).await.unwrap_err();
        assert!(error.to_string().contains("gone"), "{error}");
    }
}
