//! Reading and writing whole files without filling the system's cache.
//!
//! A snapshot or a scrub passes over everything that a node stores, most of it history that nobody reads again. Through the
//! cache, that would push out what clients do read; and a check would see the kernel's copy of a file, not what the disk has.
//!
//! Contract: the bytes are the same as with the cache, which is used where a file system cannot do without.

use std::{fs::File, io, os::unix::fs::FileExt as _, path::Path};

use bytes::Bytes;

/// Offset, length and address of a direct read are multiples of this.
const BLOCK: usize = 4_096;

/// A file that is read past the cache. What the cache has of it stays there.
#[derive(Debug)]
pub struct UncachedFile(File);

impl UncachedFile {
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::direct(path)?.map_or_else(|| File::open(path).map(Self), Ok)
    }

    /// Whether this file, unless it is empty, can be read past the cache. Any other trouble is left for its reader to meet.
    pub(crate) fn is_supported(path: &Path) -> bool {
        !matches!(Self::direct(path), Ok(None))
    }

    /// `None` if the file system refuses, or the file is empty. No other error leads to the cache, whose copy would hide a failing disk.
    #[cfg(target_os = "linux")]
    fn direct(path: &Path) -> io::Result<Option<Self>> {
        use io::ErrorKind::{InvalidInput, UnexpectedEof, Unsupported};
        use rustix::fs::{Mode, OFlags, open};
        if quorate_runtime::host::is_simulated() {
            return Ok(None);
        }
        let opened = open(path, OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty());
        let opened = opened.map(|file| Self(file.into())).map_err(io::Error::from);
        // Some file systems take the flag, and refuse the reads.
        match opened.and_then(|file| file.read_at(0, 1).map(|_| file)) {
            Err(error) if matches!(error.kind(), InvalidInput | Unsupported | UnexpectedEof) => Ok(None),
            tried => tried.map(Some),
        }
    }

    #[cfg(not(target_os = "linux"))]
    fn direct(_: &Path) -> io::Result<Option<Self>> {
        Ok(None)
    }

    /// Exactly `len` bytes. Nothing is read ahead, so ask for many.
    pub fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let first = offset - offset % BLOCK as u64;
        let skipped = usize::try_from(offset - first).map_err(io::Error::other)?;
        let blocks = (skipped + len).next_multiple_of(BLOCK);
        let mut memory = vec![0; blocks + BLOCK];
        let start = memory.as_ptr().addr().wrapping_neg() % BLOCK;
        let mut read = 0;
        while read < skipped + len {
            match self.0.read_at(&mut memory[start + read..start + blocks], first + read as u64) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(more) => read += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Bytes::from(memory).slice(start + skipped..start + skipped + len))
    }
}

/// Asks the kernel to drop its copy of what is synced of a file.
pub fn evict(file: &File) {
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed).ok();
    #[cfg(not(target_os = "linux"))]
    let _ = file;
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::state::testing::cache::read_from_disk;

    #[test]
    fn any_range_of_a_file_is_read_and_nothing_beyond() {
        let edges = [0, 1, 511, BLOCK - 1, BLOCK, BLOCK + 1, 3 * BLOCK, 3 * BLOCK + 7];
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        for size in edges {
            let bytes: Vec<u8> = (0..251).cycle().take(size).collect();
            fs::write(&path, &bytes).unwrap();
            for file in [UncachedFile::open(&path).unwrap(), UncachedFile(File::open(&path).unwrap())] {
                for (from, to) in edges.into_iter().flat_map(|from| edges.map(|to| (from, to))) {
                    if from <= to.min(size) {
                        let read = file.read_at(from as u64, to - from).ok();
                        assert_eq!(read.as_deref(), bytes.get(from..to), "{from}..{to} of {size}");
                    }
                }
            }
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn only_a_refusal_leads_to_the_cache() {
        let refusing = Path::new("/proc/version");
        assert!(!UncachedFile::is_supported(refusing));
        assert_eq!(UncachedFile::open(refusing).unwrap().read_at(0, 5).unwrap(), "Linux");
        assert!(UncachedFile::direct(&tempfile::tempdir().unwrap().path().join("missing")).is_err());
    }

    #[test]
    fn a_file_that_is_in_the_cache_is_read_from_the_disk() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        fs::write(&path, vec![7; 1 << 20]).unwrap();
        let read = read_from_disk(|| drop(UncachedFile::open(&path).unwrap().read_at(0, 1 << 20).unwrap()));
        assert!(read.is_none_or(|read| read >= 1 << 20), "{read:?}");
    }
}
