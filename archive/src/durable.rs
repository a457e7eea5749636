//! File operations that survive a crash, directories that are made as a whole, and what may be in a directory that counts as empty.
//!
//! Contract: a directory that was not there appears at its place when it is complete. One that was there may be the
//! root of a disk, which nothing can replace: it is filled at the end, one entry after the other.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Read as _, Write},
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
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

/// What the names of unfinished work in a directory begin with.
const WORK: &str = ".quorate-";

/// Places whose directories must not be finished any more. Locked while one is finished.
static ABANDONED: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// A directory that is being made.
#[derive(Debug)]
pub struct NewDirectory {
    place: PathBuf,
    making: PathBuf,
}

impl NewDirectory {
    /// Begins one, and removes what an interrupted run left. Look with [`first_in`] whether the place is free.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn begin(place: &Path) -> Result<Self, ArchiveError> {
        let making = work_for(place, "incomplete");
        if making.exists() {
            fs::remove_dir_all(&making).map_err(ArchiveError::io("remove", &making))?;
        }
        Ok(Self { place: place.to_owned(), making })
    }

    /// Removes the unfinished work for `place`, because this process is about to exit. Another thread may still be making
    /// the directory, and can no longer finish it. What cannot be removed is left to the next run.
    pub fn abandon(place: &Path) {
        ABANDONED.lock().unwrap_or_else(PoisonError::into_inner).push(place.to_owned());
        for work in ["incomplete", "recovering"].map(|what| work_for(place, what)) {
            // A removal fails if the other thread adds a file meanwhile.
            (0..3).find(|_| fs::remove_dir_all(&work).is_ok());
        }
    }

    /// One that is complete already, on the same disk as its place.
    #[must_use]
    pub fn complete(place: &Path, making: PathBuf) -> Self {
        Self { place: place.to_owned(), making }
    }

    /// Where to put everything. It does not exist yet.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.making
    }

    /// Puts everything to its place, durably.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn finish(self) -> Result<(), ArchiveError> {
        let Self { place, making } = self;
        let abandoned = ABANDONED.lock().unwrap_or_else(PoisonError::into_inner);
        if abandoned.contains(&place) {
            return Err(ArchiveError::io("finish", place)(io::ErrorKind::Interrupted.into()));
        }
        if !place.exists() {
            return quorate_base::files::rename(&making, &place).map_err(ArchiveError::io("rename", &making));
        }
        for item in list(&making)? {
            let from = making.join(&item.name);
            quorate_base::files::rename(&from, &place.join(&item.name))
                .map_err(ArchiveError::io("move", &from))?;
        }
        fs::remove_dir(&making).map_err(ArchiveError::io("remove", &making))?;
        sync(&place)
    }
}

/// Where to work on what will be at `place`, on the same disk: beside it, or in it if it is there.
#[must_use]
pub fn work_for(place: &Path, what: &str) -> PathBuf {
    if place.exists() {
        return place.join(format!("{WORK}{what}"));
    }
    let mut name = place.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{what}"));
    place.with_file_name(name)
}

/// The first thing in a directory, but for unfinished work and what systems put into every directory; `None` if there is
/// nothing, or no directory.
///
/// # Errors
/// [`ArchiveError::Io`].
pub fn first_in(directory: &Path) -> Result<Option<String>, ArchiveError> {
    let names = list(directory)?.into_iter().map(|item| item.name);
    Ok(names.into_iter().find(|name| !name.starts_with(WORK)))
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

    #[test]
    fn an_abandoned_directory_is_removed_and_never_finished() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("out");
        let new = NewDirectory::begin(&place).unwrap();
        fs::create_dir_all(new.path().join("node-1")).unwrap();
        NewDirectory::abandon(&place);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        fs::create_dir_all(new.path().join("node-2")).unwrap();
        assert!(new.finish().is_err() && !place.exists());
    }

    #[test]
    fn a_directory_is_made_where_there_was_none_and_in_the_root_of_a_disk() {
        let dir = tempfile::tempdir().unwrap();
        let (missing, disk) = (dir.path().join("a.b"), dir.path().join("disk"));
        fs::create_dir_all(disk.join("lost+found")).unwrap();
        for place in [&missing, &disk] {
            for interrupted in [true, false] {
                assert_eq!(first_in(place).unwrap(), None);
                let new = NewDirectory::begin(place).unwrap();
                fs::create_dir_all(new.path().join("node-1")).unwrap();
                if !interrupted {
                    new.finish().unwrap();
                }
            }
            assert_eq!(first_in(place).unwrap().as_deref(), Some("node-1"));
        }
        let names = |path: &Path| fs::read_dir(path).unwrap().count();
        assert_eq!((names(dir.path()), names(&missing), names(&disk)), (2, 1, 2), "nothing is left over");
    }
}
