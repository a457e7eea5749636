//! The hashes of snapshot files, cached so that a transfer reads only the files that are new since the previous one.
//!
//! Successive snapshots are hard links to mostly the same immutable files. A cached hash is used only while name, inode, size and
//! modification time are unchanged. That does not detect silent corruption, so sender and receiver both clear their cache when a
//! snapshot fails verification. The cache is in memory only, and holds the files of one snapshot.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt,
    path::Path,
    time::SystemTime,
};

use bytes::Bytes;
use quorate_proto::peer::v1 as pb;
use ring::digest::{Context, SHA256};

use crate::store::uncached::UncachedFile;

/// Bytes hashed at once.
const PIECE: usize = 1 << 20;

/// Identifies the content of a file. Linking and renaming do not change it.
#[derive(PartialEq, Eq)]
struct Version {
    inode: u64,
    size: u64,
    modified: SystemTime,
}

impl Version {
    fn of(path: &Path) -> io::Result<Self> {
        let metadata = fs::metadata(path)?;
        Ok(Self { inode: metadata.ino(), size: metadata.len(), modified: metadata.modified()? })
    }
}

/// SHA-256 hashes by file name.
#[derive(Default)]
pub(super) struct HashCache(BTreeMap<String, (Version, Bytes)>);

impl HashCache {
    /// Returns the size and hash of a file. If the file has to be read, `read` is called with the length of each piece.
    pub(super) fn describe(
        &mut self,
        dir: &Path,
        name: &str,
        read: impl FnMut(u64),
    ) -> io::Result<pb::SnapshotFile> {
        let path = dir.join(name);
        let version = Version::of(&path)?;
        let sha256 = match self.0.get(name) {
            Some((cached, sha256)) if *cached == version => sha256.clone(),
            _ => Bytes::copy_from_slice(digest(&path, read)?.1.finish().as_ref()),
        };
        let size = version.size;
        self.0.insert(name.to_owned(), (version, sha256.clone()));
        Ok(pb::SnapshotFile { name: name.to_owned(), size, sha256 })
    }

    /// Records the hash of a file that was verified while it was written.
    pub(super) fn insert(&mut self, dir: &Path, file: &pb::SnapshotFile) -> io::Result<()> {
        // A copy, because a slice would keep the whole offer in memory.
        let sha256 = Bytes::copy_from_slice(&file.sha256);
        self.0.insert(file.name.clone(), (Version::of(&dir.join(&file.name))?, sha256));
        Ok(())
    }

    /// Drops the hashes of all other files.
    pub(super) fn retain(&mut self, files: &[pb::SnapshotFile]) {
        let names: BTreeSet<_> = files.iter().map(|file| &file.name).collect();
        self.0.retain(|name, _| names.contains(name));
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

/// Returns the length of a file and the unfinished hash of its bytes. `read` is called with the length of each piece.
pub(super) fn digest(path: &Path, mut read: impl FnMut(u64)) -> io::Result<(u64, Context)> {
    let (file, size) = (UncachedFile::open(path)?, path.metadata()?.len());
    let mut hash = Context::new(&SHA256);
    for offset in (0..size).step_by(PIECE) {
        let len = usize::try_from(size - offset).unwrap_or(PIECE).min(PIECE);
        hash.update(&file.read_at(offset, len)?);
        read(len as u64);
    }
    Ok((size, hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_linked_file_is_hashed_once_and_another_file_of_that_name_again() {
        let [first, linked, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        fs::write(first.path().join("a"), "one").unwrap();
        fs::hard_link(first.path().join("a"), linked.path().join("a")).unwrap();
        fs::write(other.path().join("a"), "two").unwrap();
        let mut cache = HashCache::default();
        let file = cache.describe(first.path(), "a", |_| ()).unwrap();
        cache.retain(std::slice::from_ref(&file));
        assert_eq!(cache.describe(linked.path(), "a", |_| panic!("it is read again")).unwrap(), file);
        assert_ne!(cache.describe(other.path(), "a", |_| ()).unwrap(), file);
        cache.retain(&[]);
        assert!(cache.0.is_empty());
    }
}
