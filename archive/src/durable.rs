//! File operations that survive a crash.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Read as _, Write},
    path::Path,
};

use quorate_base::files::{Draft, Readers};

use crate::{error::ArchiveError, storage::Item};

/// Bytes that are compared at a time.
const PIECE: usize = 64 << 10;

/// The ending of a file's name before it replaces another file.
pub(crate) const NEW: &str = ".new";

/// What file systems and file managers put into directories by themselves.
const OF_THE_SYSTEM: [&str; 8] = [
    "lost+found",
    ".snapshot",
    ".Trashes",
    ".DS_Store",
    "System Volume Information",
    "$RECYCLE.BIN",
    "Thumbs.db",
    "desktop.ini",
];

/// The entries of a directory, sorted by name, but for those that the system made; none if there is no such directory.
pub(crate) fn list(path: &Path) -> Result<Vec<Item>, ArchiveError> {
    let entries = match fs::read_dir(path) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(ArchiveError::io("list", path)(error)),
    };
    let is_ours = |entry: &io::Result<fs::DirEntry>| {
        let name = entry.as_ref().map(fs::DirEntry::file_name);
        !name.is_ok_and(|name| OF_THE_SYSTEM.iter().any(|other| name == *other))
    };
    let item = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        // Metadata of the target of a link, or of the link itself if the target is missing.
        let metadata = fs::metadata(entry.path()).or_else(|_| entry.metadata())?;
        let bytes = (!metadata.is_dir()).then_some(metadata.len());
        Ok(Item { name: entry.file_name().to_string_lossy().into_owned(), bytes })
    };
    let mut items = entries
        .filter(is_ours)
        .map(item)
        // A writer may remove a file while a reader lists it.
        .filter(|item: &io::Result<Item>| {
            !item.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
        })
        .collect::<io::Result<Vec<_>>>()
        .map_err(ArchiveError::io("list", path))?;
    items.sort();
    Ok(items)
}

pub(crate) fn read(path: &Path) -> Result<Option<Vec<u8>>, ArchiveError> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ArchiveError::io("read", path)(error)),
    }
}

/// Whether a file holds exactly these bytes. Reads in small pieces.
pub(crate) fn holds(path: &Path, bytes: &[u8]) -> Result<bool, ArchiveError> {
    let compare = || -> io::Result<bool> {
        let (mut file, mut rest, mut piece) = (File::open(path)?, bytes, [0; PIECE]);
        loop {
            let length = file.read(&mut piece)?;
            match (length, rest.split_at_checked(length)) {
                (0, _) => return Ok(rest.is_empty()),
                (_, Some((expected, behind))) if *expected == piece[..length] => rest = behind,
                _ => return Ok(false),
            }
        }
    };
    match compare() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        compared => compared.map_err(ArchiveError::io("read", path)),
    }
}

/// Creates a private directory and its parents, durably.
pub(crate) fn create_dir(path: &Path) -> Result<(), ArchiveError> {
    quorate_base::files::create_dir(path, Readers::Owner).map_err(ArchiveError::io("create", path))
}

/// Creates or truncates a private file. Nothing is synced.
pub(crate) fn create(path: &Path) -> Result<File, ArchiveError> {
    quorate_base::files::options(Readers::Owner)
        .truncate(true)
        .open(path)
        .map_err(ArchiveError::io("create", path))
}

/// Makes the name of a file or directory durable.
pub(crate) fn sync_parent(path: &Path) -> Result<(), ArchiveError> {
    quorate_base::files::sync_parent(path).map_err(ArchiveError::io("sync the directory of", path))
}

/// Makes a file, or the entries of a directory, durable.
pub(crate) fn sync(path: &Path) -> Result<(), ArchiveError> {
    quorate_base::files::sync(path).map_err(ArchiveError::io("sync", path))
}

/// Makes a directory durable, with its name and everything in it.
pub(crate) fn sync_tree(path: &Path) -> Result<(), ArchiveError> {
    let mut directories = vec![path.to_owned()];
    while let Some(directory) = directories.pop() {
        for item in list(&directory)? {
            match directory.join(&item.name) {
                inner if item.bytes.is_none() => directories.push(inner),
                file if file.is_file() => sync(&file)?,
                _ => {}
            }
        }
        sync(&directory)?;
    }
    sync_parent(path)
}

/// Writes a file. Its bytes are on disk when this returns, but its name may not be: sync the directory.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> Result<(), ArchiveError> {
    let mut file = create(path)?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(ArchiveError::io("write", path))
}

/// Replaces a file atomically: after a crash there is either the old one or the new one.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> Result<(), ArchiveError> {
    draft(path)?.with(bytes).and_then(Draft::replace).map_err(ArchiveError::io("write", path))
}

/// The same with contents that `fill` writes. The file keeps its permissions, because its owner may have shared the archive.
pub(crate) fn rewrite(
    path: &Path,
    fill: &mut dyn FnMut(&mut dyn Write) -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    let draft = draft(path)?;
    if let Ok(old) = fs::metadata(path) {
        draft.file().set_permissions(old.permissions()).map_err(ArchiveError::io("create", draft.path()))?;
    }
    let mut file = BufWriter::new(draft.file());
    fill(&mut file)?;
    file.flush().map_err(ArchiveError::io("write", draft.path()))?;
    drop(file);
    draft.replace().map_err(ArchiveError::io("replace", path))
}

/// The name is fixed, so that the next run finds what a crash has left, which may hold a value that was erased since.
fn draft(path: &Path) -> Result<Draft, ArchiveError> {
    let mut new = path.as_os_str().to_owned();
    new.push(NEW);
    Draft::at(new.as_ref(), path, Readers::Owner).map_err(ArchiveError::io("create", &new))
}

pub(crate) fn remove(path: &Path) -> Result<(), ArchiveError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(ArchiveError::io("remove", path)(error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_holds_its_bytes_and_no_others() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        assert!(!holds(&path, b"").unwrap(), "there is none");
        for length in [0, 1, PIECE, 2 * PIECE + 1] {
            let bytes = vec![7; length];
            write(&path, &bytes).unwrap();
            assert!(holds(&path, &bytes).unwrap(), "{length}");
            assert!(!holds(&path, &vec![7; length + 1]).unwrap(), "{length}: it is shorter");
            for at in [0, length / 2, length.saturating_sub(1)].into_iter().filter(|at| *at < length) {
                let mut altered = bytes.clone();
                altered[at] ^= 1;
                assert!(!holds(&path, &altered).unwrap(), "{length}: byte {at} is another");
                assert!(!holds(&path, &bytes[..at]).unwrap(), "{length}: it is longer");
            }
        }
    }
}
