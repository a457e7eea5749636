//! What is left of a node's files when its process or its machine ends.
//!
//! A power cut leaves of each file what was synced, and a random part of what was appended since. Names, and bytes that are
//! overwritten in place, count as durable at once.

use std::{
    collections::BTreeMap,
    fs, io,
    os::{fd::BorrowedFd, unix::fs::MetadataExt as _},
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The synced length of each file, by its inode. A file system in memory uses no inode twice.
fn synced() -> MutexGuard<'static, BTreeMap<u64, u64>> {
    static SYNCED: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());
    SYNCED.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) fn sync(file: BorrowedFd<'_>) {
    let file = rustix::fs::fstat(file).expect("an open file");
    synced().insert(file.st_ino, file.st_size.cast_unsigned());
}

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Killed,
    /// So many hundredths of what was not synced have reached the disk.
    PowerCut {
        kept: u64,
    },
}

/// Makes `to` what the next process finds in place of `from`. A copy, because RocksDB flushes when it is dropped.
pub(crate) fn remains(from: &Path, to: &Path, end: End) -> io::Result<()> {
    let found = fs::metadata(from)?;
    if found.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            match remains(&from.join(&name), &to.join(&name), end) {
                // RocksDB removes what it no longer needs on a thread of its own.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                copied => copied?,
            }
        }
        return fs::set_permissions(to, found.permissions());
    }
    let mut durable = synced().get(&found.ino()).map_or(0, |length| found.len().min(*length));
    if durable == found.len() && from.extension().is_some_and(|extension| extension == "sst") {
        return fs::hard_link(from, to);
    }
    fs::copy(from, to)?;
    let copy = fs::OpenOptions::new().write(true).open(to)?;
    if let End::PowerCut { kept } = end {
        durable += (found.len() - durable) * kept / 100;
        copy.set_len(durable)?;
    }
    synced().insert(copy.metadata()?.ino(), durable);
    Ok(())
}
