//! Hashes files. They are read once, in pieces, several files at a time. The metadata of a package file is read afterwards.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::files::FileError;
use quorate_core::hash::Hash;
use quorate_verdict::{Artifact, Identity, Kind};
use rawzip::FileReader;
use sha1::Sha1;
use sha2::{Digest as _, Sha256, Sha384, Sha512};

use super::package_file;
use crate::error::{Error, SourceError};

/// How much of a file is in memory at a time, bytes.
const PIECE: usize = 256 * 1024;
/// The lengths in hex digits of SHA-1, SHA-384 and SHA-512, by which an attestation can name a file too.
pub(crate) const OTHER_DIGEST_LENGTHS: [usize; 3] = [40, 96, 128];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Found {
    /// A file that is still to be hashed.
    File(PathBuf),
    Ready(Artifact),
}

/// Hashes what is not hashed yet; calls `progress` after each. The order stays.
pub(crate) async fn digest_all(found: Vec<Found>, progress: impl Fn()) -> Result<Vec<Artifact>, Error> {
    let at_once = std::thread::available_parallelism().map_or(1, usize::from).clamp(1, 16);
    let hashed = futures::stream::iter(found).map(digest).buffered(at_once).inspect(|_| progress());
    hashed.try_collect().await
}

async fn digest(found: Found) -> Result<Artifact, Error> {
    let path = match found {
        Found::Ready(artifact) => return Ok(artifact),
        Found::File(path) => path,
    };
    blocking("hashing", move || file(&path)).await
}

/// Runs file system work outside of the async runtime's worker threads.
pub(crate) async fn blocking<T: Send + 'static>(
    task: &'static str,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|error| Error::Internal(format!("{task} failed: {error}")))?
}

/// Runs `work`, which starts a runtime, on a thread of its own: the caller may be within another runtime.
#[cfg(feature = "images")]
pub(super) fn outside_runtime<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Hashes a file. Its aliases are the packages that its own metadata names.
pub(super) fn file(path: &Path) -> Result<Artifact, Error> {
    let file = File::open(path).map_err(FileError::io("open", path))?;
    let (sha256, size) = Hashing::new(&file).finish().map_err(FileError::io("read", path))?;
    let artifact =
        Artifact { size, ..Artifact::new(path.to_string_lossy().into_owned(), Kind::File, sha256) };
    // A pipe cannot be read again. `identify` accepts one, but the sources of a check do not.
    if !file.metadata().map_err(FileError::io("read", path))?.is_file() {
        return Ok(artifact);
    }
    // The path is not opened again, because it may lead to another file by now.
    let packages = package_file::packages(path, &FileReader::from(file), size)
        .map_err(|source| SourceError::UnreadablePackage { path: path.to_owned(), sha256, source })?;
    Ok(Artifact { aliases: packages.into_iter().map(Identity::Package).collect(), ..artifact })
}

/// Those of the SHA-1, SHA-384 and SHA-512 of a file that have these lengths in hex. Other artifacts have none.
///
/// It reads the file once, and fails if its SHA-256 has changed.
pub fn other_digests(file: &Artifact, lengths: &[usize]) -> Result<Vec<String>, FileError> {
    if file.kind != Kind::File || lengths.is_empty() {
        return Ok(Vec::new());
    }
    let read = || {
        let mut sha1 = lengths.contains(&40).then(Sha1::default);
        let mut sha384 = lengths.contains(&96).then(Sha384::new);
        let mut sha512 = lengths.contains(&128).then(Sha512::new);
        let mut reader = Hashing::new(File::open(&file.name)?);
        let mut piece = vec![0; PIECE];
        while let length @ 1.. = reader.read(&mut piece)? {
            sha1.iter_mut().for_each(|hasher| sha1::Digest::update(hasher, &piece[..length]));
            sha384.iter_mut().for_each(|hasher| hasher.update(&piece[..length]));
            sha512.iter_mut().for_each(|hasher| hasher.update(&piece[..length]));
        }
        // Otherwise the attestations of one content would be combined with the records of another.
        if reader.finish()?.0 != file.sha256 {
            return Err(io::Error::other("it changed while it was being hashed"));
        }
        let sha1 = sha1.map(|hasher| hex::encode(sha1::Digest::finalize(hasher)));
        let sha384 = sha384.map(|hasher| hex::encode(hasher.finalize()));
        let sha512 = sha512.map(|hasher| hex::encode(hasher.finalize()));
        Ok([sha1, sha384, sha512].into_iter().flatten().collect())
    };
    read().map_err(FileError::io("read", &file.name))
}

/// Hashes what is read through it.
pub(super) struct Hashing<R> {
    from: R,
    hasher: Sha256,
    len: u64,
}

impl<R: Read> Hashing<R> {
    pub(super) fn new(from: R) -> Self {
        Self { from, hasher: Sha256::new(), len: 0 }
    }

    /// Reads the rest.
    pub(super) fn finish(mut self) -> io::Result<(Hash, u64)> {
        io::copy(&mut BufReader::with_capacity(PIECE, &mut self), &mut io::sink())?;
        Ok((Hash::new(self.hasher.finalize().into()), self.len))
    }
}

impl<R: Read> Read for Hashing<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        self.hasher.update(&into[..read]);
        self.len += read as u64;
        Ok(read)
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

    #[test]
    fn the_other_digests_are_those_of_the_bytes_that_have_the_sha256() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        std::fs::write(&path, "abc").unwrap();
        let artifact = file(&path).unwrap();
        let digests = other_digests(&artifact, &OTHER_DIGEST_LENGTHS).unwrap();
        let starts: Vec<_> = digests.iter().map(|digest| (&digest[..8], digest.len())).collect();
        assert_eq!(starts, [("a9993e36", 40), ("cb00753f", 96), ("ddaf35a1", 128)]);
        std::fs::write(&path, "abd").unwrap();
        let error = other_digests(&artifact, &OTHER_DIGEST_LENGTHS).unwrap_err();
        assert!(error.to_string().contains("it changed"), "{error}");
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
